package vip

import (
	"testing"
	"time"
)

// A process with many connections takes a while to close them. Their clients get no FIN or RST once
// the address is gone, and would wait for their own timeouts.
func TestTheAddressStaysForAGracePeriodWhileTheHolderIsExiting(t *testing.T) {
	h := steadyHolder(newLab(t))
	began := time.Now()
	if w := h.ask(line{Do: "begin exit"}); w.Err != "" {
		t.Fatal(w.Err)
	}
	eventually(t, "the address removed", func() bool { return !h.has(vip4) })
	// The guard rounds its wait down to milliseconds.
	if got, want := time.Since(began), resetGrace-time.Millisecond; got < want {
		t.Errorf("got the address removed after %v, want it to stay for at least %v", got, want)
	}
	eventually(t, "the end of the guard", func() bool { return len(h.guards()) == 0 })
}
