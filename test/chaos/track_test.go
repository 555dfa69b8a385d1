//go:build linux

package main

import (
	"testing"
	"time"

	"pen/test/lib/lab"
)

func TestHeldWhileIll(t *testing.T) {
	zero := time.Now()
	at := func(n time.Duration) time.Time { return zero.Add(n * ms) }
	for name, c := range map[string]struct {
		node          string
		from, to, ill time.Duration // of the answers; the illness begins at 0
		want          int
	}{
		"within the bound":     {"pen1", -500, 990, 2000, 0},
		"beyond it":            {"pen1", -500, 1010, 2000, 1},
		"taken while ill":      {"pen1", 1500, 1600, 2000, 1},
		"another node":         {"pen2", 1500, 1600, 2000, 0},
		"well again":           {"pen1", 2001, 3000, 2000, 0},
		"ill for a short time": {"pen1", -500, 3000, 900, 0},
	} {
		answers := []lab.Answer{{Nodes: []string{c.node}, From: at(c.from), To: at(c.to)}}
		if got := heldWhileIll(answers, []illness{{span: span{zero, at(c.ill)}, node: "pen1"}}, time.Second); len(got) != c.want {
			t.Errorf("%s: got %q, want %d violations", name, got, c.want)
		}
	}
}
