package state

import (
	"net/http"
	"strings"
	"testing"
)

func TestCookieAttributes(t *testing.T) {
	for text, want := range map[string]string{
		"": "",
		"secure; max-age=60;path=/a DOMAIN=.Shop.test samesite=none": "SameSite=None Domain=shop.test Path=/a Max-Age=60 Secure",
		"SameSite=unset":   "SameSite=unset",
		"SameSite":         `"SameSite": SameSite is Lax, Strict, None or unset`,
		"Path=/a path=/b":  `"path=/b": the attribute is given twice`,
		"Path=a":           `"Path=a": a path begins with /, and has up to 1024 characters as in a URL`,
		"Domain=*.a.test":  `"Domain=*.a.test": a domain is a name such as example.com, without a port or a *`,
		"Max-Age=0":        `"Max-Age=0": write Max-Age in seconds, from 1 to 34560000 (400 days)`,
		"Secure=no":        `"Secure=no": write Secure without a value`,
		"Expires=tomorrow": `"Expires=tomorrow": unknown attribute; attributes: SameSite, Domain, Path, Max-Age, Secure`,
	} {
		a, err := ParseCookieAttributes(text)
		got := a.String()
		if err != nil {
			got += err.Error()
		}
		if got != want {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}

// What is accepted is stored without loss, and cannot end the header or add to it.
func FuzzCookieAttributes(f *testing.F) {
	f.Add("SameSite=None; Domain=a.test Path=/a=b Max-Age=1 Secure")
	f.Add("Path=/\r\nA:b")
	f.Fuzz(func(t *testing.T, text string) {
		a, err := ParseCookieAttributes(text)
		if err != nil {
			return
		}
		if again, err := ParseCookieAttributes(a.String()); err != nil || again != a {
			t.Errorf("%q is read again as %v, %v", a, again, err)
		}
		c, err := http.ParseSetCookie("a=b; " + strings.ReplaceAll(a.String(), " ", "; "))
		if err != nil || c.Domain != a.Domain || c.MaxAge != a.MaxAge || strings.ContainsAny(a.String(), "\r\n;") {
			t.Errorf("%q is %v, %v for net/http", a, c, err)
		}
	})
}
