package acme

import (
	"encoding/base64"
	"testing"
)

// bindingTexts has the HMAC key of each text that is valid.
var bindingTexts = map[string]string{"id -_8": "-_8", "id\r\n+/8=\r\n": "-_8", "-_8": "", "id =": "", "id a*b": "", "id -_8 more": ""}

func TestParseBinding(t *testing.T) {
	for text, want := range bindingTexts {
		if got, err := parseBinding(text); got.MACKey != want || (err == nil) != (got.KeyID == "id") {
			t.Errorf("%q: got %+v and %v, want the key %q", text, got, err, want)
		}
	}
}

func FuzzParseBinding(f *testing.F) {
	for text := range bindingTexts {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		got, err := parseBinding(text)
		if key, _ := base64.RawURLEncoding.DecodeString(got.MACKey); (err == nil) != (len(key) > 0) {
			t.Errorf("%q: got %+v and %v", text, got, err)
		}
	})
}
