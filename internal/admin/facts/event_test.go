package facts

import (
	"strings"
	"testing"
)

func TestRefusedRequestsAreDescribedInWords(t *testing.T) {
	for reason, want := range map[string]string{
		"http_control": "TLS", "http_timeout": "too long", "http_fold": "malformed (http_fold)",
	} {
		if got := RefusalText(reason); !strings.Contains(got, want) {
			t.Errorf("%s: %q, want %q in it", reason, got, want)
		}
	}
}
