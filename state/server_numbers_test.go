package state

import (
	"errors"
	"testing"
)

func TestATakenSlotIsRecognisedBetweenVersions(t *testing.T) {
	const released = "another server was added at the same time: try again"
	if got := errSlotTaken.Error(); got != released {
		t.Errorf("got %q, want %q, which released versions look for", got, released)
	}
	for text, want := range map[string]bool{
		released:                  true,
		"new server: " + released: true,
		"no leader: try again":    false,
	} {
		if got := IsSlotTaken(errors.New(text)); got != want {
			t.Errorf("%q: got %t, want %t", text, got, want)
		}
	}
}
