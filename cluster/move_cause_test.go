package cluster

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"pen/cluster/internal/election"
	"pen/cluster/internal/moves"
	"pen/cluster/internal/succession"
	"pen/cluster/internal/transport"
)

func TestCauseOfAnElection(t *testing.T) {
	now := time.Now()
	last := moves.Tenure{Node: ID{1}, Process: ID{2}}
	holder, witness := last.Node.String(), ID{3}.String()
	alive := peer{state: peerAlive, hello: transport.Hello{Boot: last.Process}, at: now}
	silent, exited, restarted, reunited := alive, alive, alive, alive
	silent.at = now.Add(-time.Second)
	exited.state = peerExited
	restarted.hello.Boot = ID{4}
	reunited.fallbackEnded = now
	for _, c := range []struct {
		name, from, reason string
		holder             peer
		want               string
	}{
		{"the guard is faster than the closed port", holder, election.ChangeGuard, alive, causeEnded},
		{"silence", holder, election.ChangeTimeout, silent, causeSilent},
		{"the holder is back too late", holder, election.ChangeTimeout, alive, causeSilent},
		{"the holder has restarted", holder, election.ChangeTimeout, restarted, causeEnded},
		{"the holder exits after its transfer", holder, election.ChangeTransfer, exited, causeHandedOver},
		{"a witness passes on after silence", witness, "transfer: witness", silent, causeSilent},
		{"a witness passes on after an exit", witness, "transfer: witness", exited, causeEnded},
		{"a leader that never held is killed", witness, election.ChangeGuard, silent, causeSilent},
		{"the holder was never heard", "", election.ChangeStart, peer{}, causeSilent},
		{"the holder in fallback gives way", holder, election.ChangeTimeout, reunited, causeReunion},
		{"nothing is wrong with the holder", holder, election.ChangeRaftTimer, alive, causeElection},
	} {
		lead := leadership{From: c.from, Reason: c.reason, since: now}
		if got := causeOfElection(lead, last, c.holder, time.Second/5); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestCauseOfATakeoverInFallback(t *testing.T) {
	for _, c := range []struct {
		own   FallbackStatus
		other PeerEvidence
		want  string
	}{
		{FallbackStatus{}, PeerEvidence{}, causeSilent},
		{FallbackStatus{}, PeerEvidence{ProcessEnded: true}, causeEnded},
		{FallbackStatus{}, PeerEvidence{Abstains: true}, causeDisk},
		{FallbackStatus{Ordered: true}, PeerEvidence{ProcessEnded: true}, causeCommand},
	} {
		if got := causeOfFallback(c.own, c.other); got != c.want {
			t.Errorf("%+v, %+v: got %q, want %q", c.own, c.other, got, c.want)
		}
	}
}

func TestCauseOfATransfer(t *testing.T) {
	for _, c := range []struct {
		plan    transferPlan
		fault   Cause
		exiting bool
		want    string
	}{
		{want: causeCommand},
		{fault: Degraded, want: causeCommand},
		{exiting: true, want: causeStopped},
		{plan: transferPlan{why: "stopping"}, fault: Stopping, want: causeStopped},
		{plan: transferPlan{why: election.CauseDrained}, fault: TrackFailed, want: causeDrained},
		{plan: transferPlan{why: succession.PriorityReason}, want: causePriority},
		{plan: transferPlan{why: succession.UnlistedReason}, want: causeUnlisted},
		{plan: transferPlan{raftBlocked: true}, want: causeDisk},
		{plan: transferPlan{why: "no space left"}, fault: DiskFailed, want: causeDisk},
		{plan: transferPlan{why: "track exec fails"}, fault: TrackFailed, want: causeCheck},
		{plan: transferPlan{why: "reaches no server"}, want: causeOutdone},
	} {
		if got := causeOfTransfer(c.plan, c.fault, c.exiting); got != c.want {
			t.Errorf("%+v: got %q, want %q", c, got, c.want)
		}
	}
}

func TestTheReferenceListsEveryReasonAndCause(t *testing.T) {
	read := func(file string) string {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	source := read("move_cause.go") + read("internal/election/leader_change_kind.go")
	reference := read("../docs/reference/diagnosis.md")
	constants := regexp.MustCompile(`(?m)^\t(?:cause|Change)\w+ += "([^"]+)"`).FindAllStringSubmatch(source, -1)
	if got, want := len(constants), 21; got < want {
		t.Fatalf("got %d texts, want at least %d", got, want)
	}
	for _, c := range constants {
		if !strings.Contains(reference, "`"+c[1]+"`") {
			t.Errorf("the reference lacks %q", c[1])
		}
	}
}
