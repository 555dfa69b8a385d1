package report

import (
	"strings"
	"testing"
)

// turnAt is a valid turn of a proxy that serves so many requests a second with a whole core.
func turnAt(rate int) Turn {
	return Turn{Seconds: 2, Share: 0.25, CPU: 0.5, LoadBusy: 0.6, Answered: rate / 2}
}

// capacityOf has two equal rounds with turns of pen, two releases of haproxy, and nginx.
func capacityOf(turns ...Turn) page {
	contenders := []Contender{{"pen", "1", Subject}, {"haproxy", "2", Peer}, {"haproxy", "3", Peer}, {"nginx", "4", Peer}}
	return page{{Case: "case", Contenders: contenders[:len(turns)], Rounds: []Round{{Turns: turns}, {Turns: turns}}}}
}

func TestProofThatTheProxyWasTheLimit(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(*Turn)
		want   string
	}{
		{"valid", func(*Turn) {}, ""},
		{"nearly all of the share", func(t *Turn) { t.CPU = 0.46 }, ""},
		{"less of the share", func(t *Turn) { t.CPU = 0.44 }, "did not use its share"},
		{"clients nearly busy", func(t *Turn) { t.LoadBusy = 0.89 }, ""},
		{"clients busy", func(t *Turn) { t.LoadBusy = 0.91 }, "may have waited for its clients"},
		{"one failure", func(t *Turn) { t.Failed = 1 }, "failed a request"},
		{"a move", func(t *Turn) { t.Moves = 1 }, "lost its address"},
		{"late clients", func(t *Turn) { t.Late = true }, "did not have all its clients throughout"},
		{"no answer", func(t *Turn) { t.Answered = 0 }, "answered nothing"},
		{"no answer in an overload", func(t *Turn) { *t = Turn{Seconds: 1, Share: 0.2, CPU: 0.2, Offered: 9} }, ""},
		{"half of an overload", func(t *Turn) { t.Offered = 2 * float64(t.Answered) / t.Seconds }, ""},
		{"most of an overload", func(t *Turn) { t.Offered = 1.5 * float64(t.Answered) / t.Seconds }, "was not overloaded"},
	} {
		turn := turnAt(1000)
		c.change(&turn)
		if got := turn.Flaw(); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestCapacityIsComparedWithTheFastestRival(t *testing.T) {
	for want, p := range map[string]page{
		"1.25 (1.25-1.25) ahead | 45,000 | 36,000 | 900": capacityOf(turnAt(45_000), turnAt(20_000), turnAt(36_000), turnAt(904)),
		"0.50 (0.50-0.50) behind | 1,200 | 2,500 | -":    capacityOf(turnAt(1234), turnAt(2468), turnAt(100)),
	} {
		if got := p.Capacity("case"); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestThroughputInGbit(t *testing.T) {
	const want = "2.00 (2.00-2.00) ahead | 8.4 | 4.2 | -"
	if got := capacityOf(turnAt(1000), turnAt(500)).Throughput("case"); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestOneFlawedTurnOfARivalLeavesNoResult(t *testing.T) {
	p := capacityOf(turnAt(1000), turnAt(500))
	failed := turnAt(500)
	failed.Failed = 1
	failed.Moves = 2
	p[0].Rounds = append(p[0].Rounds, Round{Turns: []Turn{turnAt(1000), failed}})
	const excuse = "**no result:** haproxy 2 failed a request"
	for _, c := range []struct{ got, want string }{
		{p.Capacity("case"), excuse + " | - | - | -"},
		{p.Waited("case"), excuse + " | - | -"},
		{p.Moves("case"), "- | 0 | 2 | -"},
		{p.Capacity("other"), missing + " | - | - | -"},
		{p.Moves("other"), missing + " | - | - | -"},
	} {
		if c.got != c.want {
			t.Errorf("got %s, want %s", c.got, c.want)
		}
	}
	if got := p[0].String(); !strings.Contains(got, "NO RESULT: haproxy 2 failed a request") {
		t.Errorf("got a listing without the flaw:\n%s", got)
	}
}

func TestOverloadShowsEachRivalsBetterRelease(t *testing.T) {
	overloaded := func(served int, wait float64) Turn {
		return Turn{Seconds: 2, Share: 0.2, CPU: 0.4, Offered: 500, Answered: served, Wait: wait}
	}
	p := capacityOf(overloaded(400, 0.15), overloaded(0, 0.01), overloaded(30, 0.02), overloaded(0, 0.3))
	if got, want := p.Admitted("case"), "40 | 3 | 0"; got != want {
		t.Errorf("admitted: got %s, want %s", got, want)
	}
	if got, want := p.Waited("case"), "150 | 10 | 300"; got != want {
		t.Errorf("waited: got %s, want %s", got, want)
	}
}
