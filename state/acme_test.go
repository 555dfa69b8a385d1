package state

import (
	"bytes"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestPutCertificate(t *testing.T) {
	have := Certificate{Name: "a.test", Version: 5, Chain: []byte("old"), Issued: 100}
	for _, c := range []struct {
		name string
		op   PutCertificate
		want Certificate
	}{
		{"the next version", PutCertificate{5, Certificate{Name: "a.test", Version: 6, Failures: 1}}, Certificate{Name: "a.test", Version: 6, Failures: 1}},
		{"a stale failure", PutCertificate{4, Certificate{Name: "a.test", Version: 5, Issued: 100, Failures: 1}}, have},
		{"a stale but newer certificate", PutCertificate{2, Certificate{Name: "a.test", Version: 3, Issued: 101}}, Certificate{Name: "a.test", Version: 6, Issued: 101}},
		{"a removal", PutCertificate{5, Certificate{Name: "a.test"}}, Certificate{Name: "a.test"}},
		{"a stale removal", PutCertificate{4, Certificate{Name: "a.test"}}, have},
	} {
		m := New()
		if r := m.Apply(Command{Ops: []Op{SetLevel{4}, PutCertificate{0, have}, c.op}}); r.Err != nil {
			t.Fatalf("%s: %v", c.name, r.Err)
		}
		if diff := cmp.Diff(c.want, m.View().Certificate("a.test")); diff != "" {
			t.Errorf("%s (-want +got):\n%s", c.name, diff)
		}
	}
}

func TestCertificatesAreInSnapshotsAndNotInSettings(t *testing.T) {
	want := []Certificate{{Name: ACMEAccount, Version: 1, Key: []byte("account")}, {
		Name: "a.test", Version: 2, Chain: []byte("chain"), Key: []byte("key"), Server: "server", Issued: 3, Expires: 4, Renew: 5,
		Order: "order", OrderKey: []byte("next"), Method: "method", Challenge: "challenge", Settings: "settings", Failures: 6, Retry: 7, Error: "error",
	}}
	m, restored := New(), New()
	m.Apply(Command{Ops: []Op{SetLevel{4}, PutCertificate{0, want[1]}, PutCertificate{0, want[0]}}})
	var b bytes.Buffer
	if _, err := m.View().WriteSettings(&b); err != nil {
		t.Fatal(err)
	}
	if err := restored.Restore(&b); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, restored.View().Certificates()); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
	if ops := Ops(m.View()); len(ops) > 0 {
		t.Errorf("got the settings %v, want none", ops)
	}
}

// Snapshots hold a provider as text.
func FuzzParseDNSProvider(f *testing.F) {
	for _, text := range []string{"", "exec /a b", "rfc2136 ns.test.", "rfc2136 10.0.0.1:5353", "rfc2136 ::1", "rfc2136 [fe80::1%eth0]:53", "rfc2136 a:0", "rfc2136 ."} {
		f.Add(text)
	}
	f.Add("rfc2136 fe80::1%a]b") // a zone that brackets cannot enclose
	f.Fuzz(func(t *testing.T, text string) {
		p, err := ParseDNSProvider(text)
		if again, _ := ParseDNSProvider(p.String()); err == nil && again != p {
			t.Errorf("%q: got %#v, and from its text %#v", text, p, again)
		}
	})
}
