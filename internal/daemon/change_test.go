package daemon

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"pen/internal/config"
	"pen/state"
)

// withoutQuorum is a node on which the others agree on nothing more.
type withoutQuorum struct {
	standaloneNode
	asked chan struct{}
}

var errNobodyAgrees = errors.New("no quorum")

func (w withoutQuorum) commit(ctx context.Context, _ state.Command, _ bool) (state.Result, error) {
	w.asked <- struct{}{}
	<-ctx.Done()
	return state.Result{}, errNobodyAgrees
}

// TestCommandsAreAnsweredWhileOneWaits: no lock is held while the cluster agrees.
func TestCommandsAreAnsweredWhileOneWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := started(t, "timeout 4 / server 0 address 10.0.0.1 port 80")
		w := withoutQuorum{d.committer.(standaloneNode), make(chan struct{}, 2)}
		d.committer = w
		waiting, giveUp := context.WithCancel(t.Context())
		first := make(chan error, 1)
		set := []state.Op{state.Set{Option: state.OptTimeout, Value: state.Int(9)}}
		go func() { first <- d.Change(waiting, "first", set, func(*config.Local) {}, false) }()
		<-w.asked
		for command, want := range map[string]string{
			"timeout": "4\n", "servers": "0 addr 10.0.0.1 ", "services": "default listen", "status": "Pen status page", "counters": "accepted 0\n", "diff": "no difference\n",
			"debug 1": "1\n",
		} {
			if got := ask(d, command); !strings.HasPrefix(strings.TrimPrefix(got, "<html>\n<head>\n<title>"), want) {
				t.Errorf("%s: %q, want %q", command, got, want)
			}
		}
		d.configure() // what else the log brings
		// Another change is refused for its own reason, and does not wait for the first one.
		second, cancel := context.WithCancel(t.Context())
		cancel()
		if err := d.Change(second, "second", set, func(*config.Local) {}, false); !errors.Is(err, errNobodyAgrees) {
			t.Errorf("a second change: %v", err)
		}
		select {
		case err := <-first:
			t.Errorf("the first one has ended: %v", err)
		default:
		}
		giveUp()
		if err := <-first; !errors.Is(err, errNobodyAgrees) {
			t.Errorf("the first change: %v", err)
		}
		if got := ask(d, "timeout"); got != "4\n" {
			t.Errorf("timeout %q", got)
		}
	})
}
