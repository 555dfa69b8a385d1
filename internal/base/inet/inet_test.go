package inet

import (
	"net/netip"
	"testing"
)

func TestAtonAcceptsWhatCAccepts(t *testing.T) {
	for text, want := range map[string]string{
		"127.0.0.1": "127.0.0.1", "127.1": "127.0.0.1", "0x7f.1": "127.0.0.1", "010.1.2.3": "8.1.2.3", "1.2.515": "1.2.2.3",
		"16909060": "1.2.3.4", "255.255.255.255": "255.255.255.255",
		"1.2.3.4.5": "", "256.1.1.1": "", "1.2.3": "1.2.0.3", "1.2.65536": "", "a": "", "": "", "1..2": "", "-1.2": "", "0b1.1": "", "1_0.1": "", "08.1": "",
	} {
		got, ok := Aton(text)
		if (want == "") == ok || (ok && got != netip.MustParseAddr(want)) {
			t.Errorf("Aton(%q) = %v %v, want %q", text, got, ok, want)
		}
	}
}

func TestParseAddr(t *testing.T) {
	for text, want := range map[string]string{
		"127.1": "127.0.0.1", "0": "0.0.0.0", "2130706433": "127.0.0.1", "::1": "::1", "::ffff:10.0.0.1": "10.0.0.1", "fe80::1%eth0": "fe80::1%eth0",
		"80": "", "65535": "", "65536": "0.1.0.0", "www": "", "": "", "10.0.0.l": "",
	} {
		got, ok := ParseAddr(text)
		if (want == "") == ok || (ok && got != netip.MustParseAddr(want)) {
			t.Errorf("ParseAddr(%q) = %v %v, want %q", text, got, ok, want)
		}
	}
}

func FuzzParseAddr(f *testing.F) {
	for _, s := range []string{"127.1", "0x7f.1", "010.1.2.3", "0", "::1"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if a, ok := ParseAddr(text); ok {
			if again, ok := ParseAddr(a.String()); !ok || again != a {
				t.Errorf("%q is %v, which is %v", text, a, again)
			}
		}
	})
}
