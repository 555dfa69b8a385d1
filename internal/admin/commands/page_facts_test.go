package commands

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"pen/internal/admin/facts"
	"pen/internal/base/wait"
)

func TestNodesAreSurveyedOnlyWhileAPageIsOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := survey{wanted: wait.NewSignal()}
		var looks atomic.Int32
		go s.run(t.Context(), func(context.Context) []facts.Problem {
			looks.Add(1)
			return []facts.Problem{{Kind: "mtu"}}
		})
		for visit := range int32(2) {
			time.Sleep(time.Hour)
			for second := range 25 {
				if found, known := s.latest(); known != (second > 0) || known != (len(found) == 1) {
					t.Errorf("visit %d, second %d: got %v, known: %v", visit, second, found, known)
				}
				time.Sleep(time.Second)
			}
			if got, want := looks.Load(), 4*visit+3; got != want { // the last request of a visit is served after it
				t.Errorf("visit %d: got %d surveys, want %d", visit, got, want)
			}
		}
	})
}
