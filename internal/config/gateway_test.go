package config

import (
	"strings"
	"testing"
)

func TestSeveralGateways(t *testing.T) {
	for words, want := range map[string]string{
		"none":                    "none",
		"10.0.0.1  fd00::1":       "10.0.0.1 fd00::1",
		"auto 10.0.0.1":           `"auto" for gateway, expected the address of a router: auto and none stand alone`,
		"10.0.0.1 router":         `"router" for gateway`,
		"10.0.0.1 10.0.0.1":       "gateway 10.0.0.1 is given twice",
		"::2 ::3 ::4 ::5 ::6 ::7": `unexpected argument "::6" for gateway, expected at most 4 addresses`,
	} {
		r := newParser(InFile)
		r.line("gateway " + words)
		if len(r.errs) > 0 {
			if got := r.errs.Error(); !strings.Contains(got, want) || !strings.Contains(want, "gateway") {
				t.Errorf("gateway %s: %s, want %s", words, got, want)
			}
			continue
		}
		var l Local
		if r.statements[0].Set(&l); l.Gateway != want {
			t.Errorf("gateway %s sets %q, want %s", words, l.Gateway, want)
		}
	}
}
