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

// The texts are literals, because released versions store them and decide by them.
func TestReplicatedReasonsKeepTheirReleasedTexts(t *testing.T) {
	for _, c := range []struct{ got, want string }{
		{errStandby.Error(), "a standby, not the primary"},
		{errReplica.Error(), "a replica, not the primary"},
		{ErrMaybeSecondPrimary.Error(), "may be a second primary"},
		{ErrSecondPrimary.Error(), "a second primary"},
		{FailedSecondPrimary(errStandby).Error(), "a second primary; a standby, not the primary"},
		{Admitted, "admitted, not checked yet"},
	} {
		if c.got != c.want {
			t.Errorf("got %q, want %q", c.got, c.want)
		}
	}
}
