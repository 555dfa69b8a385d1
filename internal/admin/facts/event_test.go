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

func TestClientsCannotDisplaceOtherEvents(t *testing.T) {
	kinds := map[rune]string{'m': EventMove, 'r': EventRefusal, 'p': EventProblem}
	for _, tt := range []struct {
		all  string
		n    int
		want string
	}{
		{"mrprprp", 4, "mprp"},
		{"mmmmrprp", 4, "mmrp"},
		{"rprpmmmm", 4, "mmmm"},
		{"rprprp", 4, "rprp"},
		{"mr", 1, "r"},
		{"rm", 5, "rm"},
	} {
		var all []Event
		for _, letter := range tt.all {
			all = append(all, Event{Kind: kinds[letter]})
		}
		got := ""
		for _, e := range LatestEvents(all, tt.n) {
			got += e.Kind[:1]
		}
		if got != tt.want {
			t.Errorf("%d of %s: got %s, want %s", tt.n, tt.all, got, tt.want)
		}
	}
}
