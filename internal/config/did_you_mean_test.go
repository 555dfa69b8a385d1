package config

import "testing"

func TestNearestIsWhatWasProbablyMeant(t *testing.T) {
	words := newParser(InFile).names(false)
	for typed, want := range map[string]string{
		"tiemout": "timeout", "blaklist": "blacklist", "roundrobbin": "roundrobin", "servr": "server",
		"xyzzy": "", "a": "", "conn-max": "conn_max", "tcp_no_delay": "tcp_nodelay", "peer": "peers",
	} {
		if got := nearest(typed, words); got != want {
			t.Errorf("nearest(%q) = %q, want %q", typed, got, want)
		}
	}
}

func TestDistanceCountsASwapOnce(t *testing.T) {
	for _, c := range []struct {
		a, b string
		want int
	}{{"", "", 0}, {"a", "", 1}, {"ab", "ba", 1}, {"wieght", "weight", 1}, {"kitten", "sitting", 3}} {
		if got := editDistance(c.a, c.b); got != c.want {
			t.Errorf("distance(%q, %q) = %d, want %d", c.a, c.b, got, c.want)
		}
	}
}
