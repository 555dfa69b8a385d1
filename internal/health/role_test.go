package health

import "testing"

func TestOnlyAProgramsAnswerMayMeanAReplica(t *testing.T) {
	for reason, want := range map[string]bool{
		"exit status 1, with no output":                  true,
		`exit status 2: "read-only"`:                     true,
		`exit status 69: "cannot connect"`:               false,
		"the program did not end in 3 s, and was killed": false,
	} {
		if got := (&Check{file: "/check"}).MayBeReplica(reason); got != want {
			t.Errorf("%s: got %t, want %t", reason, got, want)
		}
	}
}
