package commands

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"pen/proxy"
)

func TestAnEventHidesTheExpectedTextOfAStoredReason(t *testing.T) {
	var events serverEvents
	events.note(&proxy.ServerTransition{Down: true, Reason: `HTTP 200, and no "secret" in its body`}, time.Now())
	if got := fmt.Sprint(events.list()); strings.Contains(got, "secret") || !strings.Contains(got, "is down: HTTP 200") {
		t.Errorf("got %s, want the status without the text", got)
	}
}
