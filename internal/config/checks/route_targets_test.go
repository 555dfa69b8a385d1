package checks

import (
	"strings"
	"testing"
)

func TestBodyMaxFindings(t *testing.T) {
	const target = "\nroute */up up\nservice up\nserver 0 address 10.0.0.2 port 80\n"
	for text, want := range map[string]string{
		"body_max 1M":       "body_max needs http",
		"http\nbody_max 1M": "",
		"http\nbody_max 1M" + target + "body_max 1025K": "body_max 1025K is larger than the 1M of service default",
		"http\nbody_max 1M" + target + "body_max 1024K": "",
		"http\nbody_max 1M" + target + "no body_max":    "no body_max does not lift the 1M of service default",
		"http\nbody_max 1M" + target:                    "",
		"http" + target + "body_max 1G":                 "",
	} {
		all, _ := findingsOf(t, Checker{}, "listen 80\nserver 0 address 10.0.0.1 port 80\n"+text)
		got := strings.Join(all, "\n")
		if (want == "" && got != "") || !strings.Contains(got, want) {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
