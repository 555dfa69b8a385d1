package notify

import (
	"container/list"
	"context"
	"log/slog"
	"strings"
	"sync"
	"time"
	"unicode"

	"pen/internal/privileges"
)

// maxWaiting bounds the servers of which a change waits to be told.
const maxWaiting = 10_000

// Servers runs the operator's program when a server goes down or comes back:
// FILE SERVICE N up|down REASON.
//
// One runs at a time. While it does, only the last state of each server counts: one that is again as
// the program knows it is not told. Nothing waits for it.
//
// The program has PEN_SERVICE, PEN_SERVER, PEN_SERVER_NAME, PEN_ADDRESS, PEN_STATE and PEN_REASON
// in its environment, and else what program.Run gives. After 30 seconds it is killed; when the process
// ends, all that waits has 5 seconds.
type Servers struct {
	runner
	notify func(context.Context, ServerChange) bool // runs the program; else in tests
	wake   chan struct{}                            // asks for a look; room for one

	mu      sync.Mutex // guards the rest
	waiting map[serverOf]*list.Element
	order   list.List // of ServerChange: what waits, the oldest first
	figures ServerFigures
}

// ServerChange is what the program is told of a server.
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
	Waiting int    // changes that have yet to be told
	Told    uint64 // that the program was run for, with success
	Failed  uint64 // that it was run for, and failed or took too long
	Merged  uint64 // that were over before they were told
	Dropped uint64 // that were not told because too many waited, or the process ended
}

// NewServers is for the program file.
func NewServers(file string, log *slog.Logger) *Servers {
	n := &Servers{runner: newRunner(file, log), wake: make(chan struct{}, 1), waiting: map[serverOf]*list.Element{}}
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
	case at != nil: // that number has another server now
		at.Value = c
		n.figures.Merged++
	case len(n.waiting) >= maxWaiting:
		n.figures.Dropped++
	default:
		n.waiting[key] = n.order.PushBack(c)
		select {
		case n.wake <- struct{}{}:
		default:
		}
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
		ended := ctx.Err() != nil // what comes from here on is not told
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
	ctx, cancel := context.WithTimeout(ctx, n.limit)
	defer cancel()
	ok := n.notify(ctx, c)
	n.mu.Lock()
	defer n.mu.Unlock()
	if ok {
		n.figures.Told++
	} else {
		n.figures.Failed++
	}
}

// giveUp is for the end of the process, when the time for the last changes is over. One was taken
// already.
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
	reason := printable(c.Reason)
	return n.run(ctx, []string{c.Service, c.Server, word, reason}, []string{
		"PEN_SERVICE=" + c.Service, "PEN_SERVER=" + c.Server, "PEN_SERVER_NAME=" + c.Name, "PEN_ADDRESS=" + c.Address,
		"PEN_STATE=" + word, "PEN_REASON=" + reason,
	}, []any{"service", c.Service, "server", c.Server, "state", word})
}

// printable makes one line of a text that may quote a server. A program can not be given a zero byte.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return ' '
	}, text)
}
