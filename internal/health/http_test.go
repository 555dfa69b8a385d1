package health

import "testing"

func TestHostOfACheck(t *testing.T) {
	for address, want := range map[string]string{
		"10.0.0.1:80":        "10.0.0.1",
		"[2001:db8::1]:81":   "[2001:db8::1]:81",
		"[fe80::12%eth0]:81": "[fe80::12]:81",
	} {
		if got := (httpRequest{}).host(&Server{Address: address}); got != want {
			t.Errorf("%s: got %q, want %q", address, got, want)
		}
	}
}
