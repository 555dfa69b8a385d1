package health

import (
	"context"
	"syscall"
	"testing"
	"time"
)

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

func TestOnlyAClosedPortRulesOutAReplica(t *testing.T) {
	check, err := ParseText("exec /bin/check")
	if err != nil {
		t.Fatal(err)
	}
	const no, unavailable = "exit status 1, with no output", "exit status 69, with no output"
	for _, tt := range []struct {
		said    string
		port    error
		want    string
		replica bool
	}{
		{no, nil, no, true},
		{no, ErrUnable, no, true},
		{no, syscall.ECONNREFUSED, "connection refused at the clients' port; " + no, false},
		{no, context.DeadlineExceeded, "no answer in 1 s at the clients' port; " + no, false},
		{unavailable, nil, unavailable, false},
	} {
		p := Plan{Check: check, Timeout: time.Second, ProbeClientPort: func(context.Context) error { return tt.port }}
		got := p.ruleOutReplica(t.Context(), failed("%s", tt.said)).Error()
		if got != tt.want || check.MayBeReplica(got) != tt.replica {
			t.Errorf("%q and %v: got %q, want %q, which may be a replica: %t", tt.said, tt.port, got, tt.want, tt.replica)
		}
	}
}
