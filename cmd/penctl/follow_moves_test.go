package main

import (
	"slices"
	"testing"
)

func TestAFollowedMoveIsPrintedOnceWhateverItsNodesAreCalled(t *testing.T) {
	const (
		byAddress = "2026-11-23T14:00:00Z move from 2001:db8::1 to pen2: transfer (a command)\n"
		byName    = "2026-11-23T14:00:00Z move from pen1 to pen2: transfer (a command)\n"
		back      = "2026-11-23T14:00:00Z move from pen2 to pen1: transfer (a command)\n"
	)
	seen := seenEvents{}
	for i, c := range []struct {
		reply string
		want  []string
	}{
		{byAddress, []string{byAddress}},
		{byName, nil},
		{byName + back, []string{back}},
		{"", nil},
		{byAddress + back, nil},
	} {
		if got := seen.add([]byte(c.reply)); !slices.Equal(got, c.want) {
			t.Errorf("reply %d: got %q, want %q", i, got, c.want)
		}
	}
}
