package cluster

import "testing"

func TestReasonsDifferByTheirCauseOnly(t *testing.T) {
	for _, c := range []struct {
		a, b string
		same bool
	}{
		{"n1 is not ready: disk: a sync takes 2 s", "n1 is not ready: disk: a sync takes 118 s", true},
		{"disk full: /d: 3.5 MiB free, 8 MiB needed", "disk full: /d: 0.0 MiB free, 8 MiB needed", true},
		{"n1 is not ready: disk: a sync takes 2 s", "n2 is not ready: disk: a sync takes 2 s", false},
		{"10.0.0.1 stops", "10.0.0.2 stops", false},
		{"n1 is not ready: disk: a sync takes 2 s", "n1 is not heard of", false},
	} {
		if got := WithoutMeasurements(c.a) == WithoutMeasurements(c.b); got != c.same {
			t.Errorf("%q and %q: same: got %t, want %t", c.a, c.b, got, c.same)
		}
	}
}
