//go:build linux

package lab

import (
	"fmt"
	"time"
)

// Round waits until every client has had an answer to a request that began after the call. On a
// busy machine a round takes longer, but shows the same.
func (w *Watch) Round() error {
	from := w.now()
	for {
		w.mu.Lock()
		n, err := clientsAnswered(w.probes, from), w.trouble()
		w.mu.Unlock()
		if n == w.clients || err != nil {
			return err
		}
		if w.now()-from > patience {
			return fmt.Errorf("only %d of %d clients were answered within %v", n, w.clients, patience)
		}
		time.Sleep(20 * probeEvery)
	}
}

func clientsAnswered(all []probe, from time.Duration) int {
	seen := map[uint8]bool{}
	for _, p := range all {
		if p.outcome == answered && p.start >= from {
			seen[p.client] = true
		}
	}
	return len(seen)
}
