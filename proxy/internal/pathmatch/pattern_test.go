package pathmatch

import (
	"net/url"
	"path"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/text/unicode/norm"

	"pen/state"
)

func TestCovers(t *testing.T) {
	for _, c := range []struct{ pattern, covered, spared string }{
		{"", "/ /a //", ""},
		{
			"/admin",
			`/admin /admin/ /admin/a /ADMIN /%61dmin /%2561dmin /%%36%31dmin /%u0061dmin //admin /./admin /a/../admin /a/..;x/admin /a/%2e%2e%2fadmin
			/admin;x /;x/admin /;a%2fb/admin /\admin //host/admin /admin. /admin%20 /%20admin /admin%00x /admin::$DATA /admin.json /adm%c4%b1n
			/%ef%bd%81dmin /admin#x /a#/../admin /admin%3fx /admin%a0 /admin/../a`,
			"/ /adm /administrator /admin-x /admin_x /a/admin /A/admin;x /a//admin /a%2fadmin /a/../b /.admin",
		},
		{"/A/b", "/a/b /a//b /a/./b /a;x/b /a/x/../b /a;x%2fy/b /a%2Fb", "/a /b /a/x/b /a/bb /b/../a"},
		{"/api*", "/api /apiary /API/x", "/ap /x/api"},
		{"/api/*", "/api/ /api/x", "/apiary"},
		{"/.*", "/.git/config /%2eenv", "/ /a.b /a/.b"},
		{"/up/*.php", "/up/a.php /up/a/b.PHP/c /up/a.php.jpg /up/;a.php /up/%3fa.php /up/a.phpx/b.php", "/a.php /up/a.phpx /up/php"},
		{"/*/edit", "/a/edit /a/b/edit/", "/a/editor /a/credit"},
		{
			"/café",
			"/café /caf%C3%A9/a /CAF%c3%89 /caf%25c3%25a9 /cafe%CC%81 /CAFE%u0301 /caf%u00e9 /caf%E9 /caf%82 /a/../cafe%cc%81;x /café.html",
			"/caf /cafe /cafeteria /cafés /cafè /a/café /tea%E9",
		},
		{"/cafe\u0301", "/café /caf%e9", "/cafe"},
		{"/a%20b", "/a%20b /A%2520B/c /a+b /a%2Bb /a%u0020b", "/a /ab /a-b /a%20bc /a%ff"},
		{"/straße/*.é", "/STRASSE/a.É /straẞe/a.é /stra%dfe/a.%e9", "/strasse/a.e"},
		{"/Админ", "/админ /%e0%e4%ec%e8%ed", "/ /admin /адрес"},
		{"/İş", "/iş /I%cc%87s%cc%a7 /%dd%fe", "/is"},
		{"/éix", "/éI%cc%87x", "/éx"},
		{"/doc*.é", "/docs/a.%e9", "/do/a.%e9"},
		{"/v1", "/%c2%a0v1 /%e3%80%80v1", "/v10 /v19 /v1a /v1z"},
		{"/~a!", "/%ef%bd%9ea%ef%bc%81", "/a"},
		{"/admin", "/ªdmin /x/‥/admin /x/․․/admin /𝐀𝐃𝐌𝐈𝐍 /admin… /x﹨..﹨admin", "/x…/admin /ädmin /x/․/admin"},
		{"/a/c", "/℀", "/℁"},
		{"/m²", "/m² /m2 /m%B2", "/m /m³"},
		{"/カ", "/ｶ", "/ｷ"},
		{"/a﹡b*c", "/a﹡bxc", "/x﹡bxc"},
		{"/😀", "/%F0%9F%98%80 /%ud83d%ude00", "/😁"},
	} {
		p := Compile(state.Restriction{Path: c.pattern})
		for want, paths := range map[bool]string{true: c.covered, false: c.spared} {
			for text := range strings.FieldsSeq(paths) {
				if got := p.Covers(new(Read([]byte(text)))); got != want {
					t.Errorf("%q covers %s: got %t, want %t", c.pattern, text, got, want)
				}
			}
		}
	}
}

func TestExcepts(t *testing.T) {
	p := Compile(state.Restriction{Except: "/Open =/hook /.well-known /é%20a"})
	for want, paths := range map[bool]string{
		true: `/Open /Open/ /Open/a%20b.css /Open/%c3%a4 /hook /.well-known/a /%C3%A9%20a/b
			/Open/C%23/a /Open/%23room:a.test /Open/a%3F /Open/%3fa/b /Open/.%23a /Open/%2523 /Open/%EF%BC%83a /Open/a%EF%BC%9F /Open/wait… /Open/m²`,
		false: `/open /%4fpen /Opener /Open.php //Open /hook/ /hook/a /Open/.. /Open/../a /Open/%252e%252e/a /Open/..;/a /Open/a;b /Open/a%2fb
			/Open/a\b /Open//a /Open/./a /Open/%c0%ae%c0%ae/a /Open/.%09./a /Open/a%00 /Open/a#b /%E9%20a /%C3%A9+a
			/Open%23 /Open%3F/a /hook%23 /Open/#a /Open/..%23 /Open/..%3Fa /Open/%2e%2e%2523 /Open/..%EF%BC%83 /Open/..%EF%BC%9F /Open/%23/../../a
			/Open/;a /Open/%3Ba /Open/%EF%BC%9Ba /Open/%23;a /Open/%00a /Open/%23%2fa /Open/%23//a /Open/%23/./a /%23/Open /Open/‥/a /Open/․․/a /Open/℀`,
	} {
		for text := range strings.FieldsSeq(paths) {
			if got := p.Excepts(new(Read([]byte(text)))); got != want {
				t.Errorf("%s is open: got %t, want %t", text, got, want)
			}
		}
	}
}

// A URL parser takes the first name after "//" for a host, so the server would serve "/".
func TestAnExceptionBySuffixDoesNotOpenTheRoot(t *testing.T) {
	p := Compile(state.Restriction{Except: "/*.css"})
	for text, want := range map[string]bool{"/a.css": true, "//a.css": false} {
		if got := p.Excepts(new(Read([]byte(text)))); got != want {
			t.Errorf("%s is open: got %t, want %t", text, got, want)
		}
	}
}

// A name that an exception opens is still one that a server may drop.
func TestAnEscapedDelimiterKeepsAPathCovered(t *testing.T) {
	p := Compile(state.Restriction{Path: "/a/b"})
	for text, want := range map[string][2]bool{
		"/a/%23/b": {true, false}, "/a/.%3Fx/b": {true, false}, "/%EF%BC%83/a/b": {true, false}, "/a/x%23/b": {false, false}, "/a/x/..%23/b": {true, true},
	} {
		if path := Read([]byte(text)); [2]bool{p.Covers(&path), path.Climbs()} != want {
			t.Errorf("%s: covered, climbs = %t %t, want %v", text, p.Covers(&path), path.Climbs(), want)
		}
	}
}

var parameters = regexp.MustCompile(`;[^/]*`)

// serverSteps are what servers do to a path, in any order.
var serverSteps = []func(string) string{
	path.Clean,
	strings.ToLower,
	func(p string) string { return strings.ReplaceAll(p, `\`, "/") },
	func(p string) string { return parameters.ReplaceAllString(p, "") },
	func(p string) string { p, _, _ = strings.Cut(p, "\x00"); return p },
	func(p string) string {
		if decoded, err := url.PathUnescape(p); err == nil {
			return decoded
		}
		return p
	},
	func(p string) string {
		if u, err := (&url.URL{Path: "/"}).Parse(p); err == nil && u.Path != "" {
			return u.Path
		}
		return p
	},
	norm.NFKC.String,
}

func FuzzReadings(f *testing.F) {
	for _, seed := range []string{"a/b", "o/%2e%2e/A;x/b", "/h/a\\b", "a;%2fx/b", "o/x/..;/b", "x/y.c%00", "x/../%c3%89", "o/%23/a", "o/.%3f/b", "o/..%23", "o/‥/ª"} {
		f.Add(seed, []byte{3, 5, 7, 2, 6, 0, 1, 4})
	}
	f.Fuzz(func(t *testing.T, text string, steps []byte) {
		reading := "/" + text
		sent := Read([]byte(reading))
		for _, step := range steps[:min(len(steps), 12)] {
			reading = serverSteps[int(step)%len(serverSteps)](reading)
		}
		for _, pattern := range []string{"/a", "/a/b", "/a*", "/*.c", "/é"} {
			if p := Compile(state.Restriction{Path: pattern}); state.ParsePath(pattern).Matches([]byte(reading)) && !p.Covers(&sent) {
				t.Errorf("%s does not cover %q, which a server reads as %q", pattern, sent.sent, reading)
			}
		}
		if p := Compile(state.Restriction{Except: "/o"}); p.Excepts(&sent) && !strings.HasPrefix(reading+"/", "/o/") {
			t.Errorf("%q is open, but a server reads it as %q", sent.sent, reading)
		}
	})
}

func FuzzSpellings(f *testing.F) {
	for _, seed := range []string{"café", "a%20b/*.É", "İß/ǰ", "写真（１）", "한%E3%80%80글*", "ᾳς", "0 00$/", "a$/*", "İ\u065f ǫ", "I\u0323\u0307", "α\u0345\u0301 a", "\u0385"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		pattern, err := state.ParseRestrictedPath("/" + text)
		if err != nil {
			return
		}
		if again, err := state.ParseRestrictedPath(pattern); pattern != "" && (err != nil || again != pattern) {
			t.Fatalf("%q is read again as %q, %v", pattern, again, err)
		}
		p := Compile(state.Restriction{Path: pattern})
		plain, _ := url.PathUnescape(strings.Replace(pattern, "*", "0", 1))
		names := []string{
			plain, strings.ToUpper(plain), strings.ToLower(plain), norm.NFC.String(plain), norm.NFD.String(plain), strings.ReplaceAll(plain, " ", "+"),
		}
		// NFKC can make what is no name, such as a dot, or a blank before a lone accent.
		if _, err := state.ParseRestrictedPath(norm.NFKC.String(plain)); err == nil {
			names = append(names, norm.NFKC.String(plain))
		}
		for _, name := range names {
			escaped := (&url.URL{Path: name}).EscapedPath()
			for _, sent := range []string{name, escaped + "/a", "/a/.." + strings.ReplaceAll(escaped, "%", "%25")} {
				if !p.Covers(new(Read([]byte(sent)))) {
					t.Fatalf("%+q does not cover %+q", pattern, sent)
				}
			}
		}
	})
}
