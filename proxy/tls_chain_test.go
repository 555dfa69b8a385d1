package proxy

import (
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"

	"pen/proxy/internal/certs/certtest"
)

func TestAChainIsFoundInUTF16(t *testing.T) {
	one := string(certtest.NewAuthority(t, "root", nil).PEM())
	for count, want := range map[int]bool{1: false, 2: true} {
		text, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(strings.Repeat(one, count))
		if err != nil {
			t.Fatal(err)
		}
		if got := HasChain(nil, certtest.WriteFile(t, t.TempDir(), "site.pem", []byte(text))); got != want {
			t.Errorf("%d certificates: got %v, want %v", count, got, want)
		}
	}
}
