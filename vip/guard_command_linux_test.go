package vip

import "testing"

func TestTheGuardNeedsNoDevNull(t *testing.T) {
	if c := guardCommand(); c.Stdin == nil || c.Stdout == nil || c.Stderr == nil {
		t.Errorf("streams %v, %v and %v: one that is nil is opened from /dev/null", c.Stdin, c.Stdout, c.Stderr)
	}
}
