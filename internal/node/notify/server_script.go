package notify

import (
	"container/list"
	"context"
	"log/slog"
	"sync"
	"time"

	"pen/internal/base/textfmt"
	"pen/internal/base/wait"
	"pen/internal/node/privileges"
)

// maxWaiting limits the number of servers with a pending change.
const maxWaiting = 10_000

// Servers runs the operator's program when a server goes down or comes back: FILE SERVICE N up|down
// REASON.
//
// Runs are sequential. Only the last state of each server is kept meanwhile: a change that is
// undone before its run is skipped. Nothing waits for the program.
//
// The environment has PEN_SERVICE, PEN_SERVER, PEN_SERVER_NAME, PEN_ADDRESS, PEN_STATE and
// PEN_REASON, beside what program.Run sets. The program is killed after 30 seconds; when pen stops,
// all pending changes together get 5 seconds.
type Servers struct {
	runner
	notify func(context.Context, ServerChange) bool // runs the program; replaced in tests
	wake   wait.Signal                              // wakes Run

	mu      sync.Mutex // guards the rest
	waiting map[serverOf]*list.Element
	order   list.List // of ServerChange: what waits, the oldest first
	figures ServerFigures
}

// ServerChange is a server transition as it is passed to the program.
type ServerChange struct {
	Service string
	Server  string // its number, or emergency or abuse
	Name    string // it may have none
	Address string
	Down    bool
	Reason  string
}

type serverOf struct{ service, server string }

// ServerFigures are what Servers has counted.
type ServerFigures struct {
	Waiting   int    // pending changes
	Delivered uint64 // changes for which the program succeeded
	Failed    uint64 // changes for which it failed or timed out
	Merged    uint64 // changes superseded before their run
	Dropped   uint64 // changes dropped because too many were pending, or at shutdown
}

// NewServers returns a Servers that runs file.
func NewServers(file string, log *slog.Logger) *Servers {
	n := &Servers{runner: newRunner(file, log), wake: wait.NewSignal(), waiting: map[serverOf]*list.Element{}}
	n.notify = n.runFor
	return n
}

// Enqueue says that a server has gone down or come back. It never waits for the program.
func (n *Servers) Enqueue(c ServerChange) {
	n.mu.Lock()
	defer n.mu.Unlock()
	key := serverOf{c.Service, c.Server}
	switch at := n.waiting[key]; {
	case at != nil && at.Value.(ServerChange).Down != c.Down:
		n.order.Remove(at)
		delete(n.waiting, key)
		n.figures.Merged += 2
	case at != nil: // the slot has another server now
		at.Value = c
		n.figures.Merged++
	case len(n.waiting) >= maxWaiting:
		n.figures.Dropped++
	default:
		n.waiting[key] = n.order.PushBack(c)
		n.wake.Send()
	}
}

// next takes the change that has waited longest.
func (n *Servers) next() (c ServerChange, any bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	at := n.order.Front()
	if at == nil {
		return c, false
	}
	c = n.order.Remove(at).(ServerChange)
	delete(n.waiting, serverOf{c.Service, c.Server})
	return c, true
}

// Figures returns what was counted.
func (n *Servers) Figures() ServerFigures {
	n.mu.Lock()
	defer n.mu.Unlock()
	f := n.figures
	f.Waiting = len(n.waiting)
	return f
}

// Run runs the programs until ctx ends, and then for what still waits.
func (n *Servers) Run(ctx context.Context) error {
	if err := privileges.ClearInheritable(); err != nil {
		return err
	}
	ending, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(n.last, cancel) })
	defer stop()
	for {
		ended := ctx.Err() != nil // changes that arrive after this are not delivered
		c, any := n.next()
		switch {
		case any && ending.Err() != nil:
			n.giveUp()
			return nil
		case any:
			n.deliver(ending, c)
			continue
		case ended:
			return nil
		}
		select {
		case <-n.wake:
		case <-ctx.Done():
		}
	}
}

// deliver runs the program for a change, and counts.
func (n *Servers) deliver(ctx context.Context, c ServerChange) {
	ok := n.notify(ctx, c)
	n.mu.Lock()
	defer n.mu.Unlock()
	if ok {
		n.figures.Delivered++
	} else {
		n.figures.Failed++
	}
}

// giveUp counts and logs the pending changes as dropped when the time for shutdown is over. That
// includes the one that Run has just dequeued.
func (n *Servers) giveUp() {
	n.mu.Lock()
	left := len(n.waiting) + 1
	n.figures.Dropped += uint64(left)
	n.mu.Unlock()
	n.log.Warn("changes of servers not told: the process ends", "program", n.file, "changes", left)
}

// runFor runs the program for one change, and reports whether it has succeeded.
func (n *Servers) runFor(ctx context.Context, c ServerChange) bool {
	word := "up"
	if c.Down {
		word = "down"
	}
	reason := textfmt.Printable(c.Reason)
	return n.run(ctx, []string{c.Service, c.Server, word, reason}, []string{
		"PEN_SERVICE=" + c.Service, "PEN_SERVER=" + c.Server, "PEN_SERVER_NAME=" + c.Name, "PEN_ADDRESS=" + c.Address,
		"PEN_STATE=" + word, "PEN_REASON=" + reason,
	}, []any{"service", c.Service, "server", c.Server, "state", word})
}
