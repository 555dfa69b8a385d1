//go:build linux

package cluster

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"pen/internal/admin/facts"
	"pen/test/lib/lab"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// After a fault of a pair's holder and its repair, both nodes report the one move that has happened.
func TestPairAgreesOnItsLastMove(t *testing.T) {
	for _, c := range []struct {
		name, cause string
		fault       func(t *testing.T, s *suite, n *lab.Node) (repair func())
	}{
		{"cut", "the node went silent", func(t *testing.T, _ *suite, n *lab.Node) func() {
			must(t, n.LinkDown())
			return func() { must(t, n.LinkUp()) }
		}},
		{"freeze", "the node went silent", func(_ *testing.T, s *suite, n *lab.Node) func() {
			s.Pen(n).Signal(syscall.SIGSTOP)
			return func() { s.Pen(n).Signal(syscall.SIGCONT) }
		}},
		{"kill", "the process ended", func(t *testing.T, s *suite, n *lab.Node) func() {
			s.Pen(n).Signal(syscall.SIGKILL)
			return func() { s.restart(t) }
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := pair(t, "web 8080")
			old := s.holder(t)
			survivor := s.others(old)[0]
			began := time.Now()
			repair := c.fault(t, s, old)
			s.awaitStatus(t, survivor, fallbackPatience, "HOLDER(fallback)")
			taken := time.Now()
			time.Sleep(4 * time.Second) // so that the time of the repair cannot pass for that of the move
			repair()
			s.well(t)

			want := facts.Move{From: old.Name, To: survivor.Name, Why: "fallback: without a quorum", Cause: c.cause}
			want.At = s.movePage(t, survivor).At
			if want.At.Before(began) || want.At.After(taken) {
				t.Errorf("got a move at %v, want one between %v and %v", want.At, began, taken)
			}
			for _, n := range s.Nodes {
				var wrong string
				poll.Expect(t, rig.Patience, func() bool {
					wrong = s.wrongMove(t, n, want, began)
					return wrong == ""
				}, func() string { return fmt.Sprintf("want %+v, but on %s %s", want, n.Name, wrong) })
			}
		})
	}
}

// movePage returns the last move on a node's status page, or the zero value.
func (s *suite) movePage(t *testing.T, n *lab.Node) facts.Move {
	t.Helper()
	text, err := n.Run(t.Context(), "curl", "-s", "http://127.0.0.1:8080/api/v1")
	must(t, err)
	var page facts.Node
	must(t, json.Unmarshal([]byte(text), &page))
	if page.Cluster.Move == nil {
		return facts.Move{}
	}
	return *page.Cluster.Move
}

var (
	moveInEvents = regexp.MustCompile(`(?m)^(\S+) move (.*)$`)
	moveInTable  = regexp.MustCompile(`the last (from .*) (\S+) ago in term \d+: (.*)`)
)

// wrongMove returns which report of n does not have want as the only move since the given time.
func (s *suite) wrongMove(t *testing.T, n *lab.Node, want facts.Move, since time.Time) string {
	t.Helper()
	page := s.movePage(t, n)
	at := page.At
	page.At = want.At
	if page != want || at.Sub(want.At).Abs() > time.Second {
		return fmt.Sprintf("the page has %+v at %v", page, at)
	}
	route := fmt.Sprintf("from %s to %s", want.From, want.To)
	why := fmt.Sprintf("%s (%s)", want.Why, want.Cause)

	var listed []string
	for _, words := range moveInEvents.FindAllStringSubmatch(s.ask(t, n, "events"), -1) {
		listedAt, err := time.Parse(time.RFC3339, words[1])
		must(t, err)
		if listedAt.After(since) || listedAt.Unix() == at.Unix() {
			listed = append(listed, fmt.Sprint(listedAt.Unix(), " ", words[2]))
		}
	}
	if got := strings.Join(listed, "\n"); got != fmt.Sprintf("%d %s: %s", at.Unix(), route, why) {
		return "events has " + got
	}

	table := s.ask(t, n, "cluster")
	words := moveInTable.FindStringSubmatch(table)
	if words == nil || words[1] != route || words[3] != why {
		return "cluster has " + table
	}
	age, err := time.ParseDuration(words[2])
	must(t, err)
	if (time.Since(at) - age).Abs() > time.Second {
		return "cluster has " + table
	}
	return ""
}
