//go:build linux

package deploy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"syscall"
	"time"

	"pen/test/lib/poll"
)

const arrivalInterval = 10 * time.Millisecond

// arrivals are clients that connect at a steady rate, whatever becomes of the earlier ones. Each
// sends one request, and none tries again.
type arrivals struct {
	*site
	stop func() // waits for the last client

	mu       sync.Mutex // guards the rest
	mayReset bool
	count    int
	through  string // the address from which a server got the last request
	streak   int    // answers in a row through that address
	resets   int
	failures []error
	answered time.Time
	gapEnd   time.Time
	gap      time.Duration // the longest between two answers
	// The gap is judged by the clients that arrive in it, so that a stall of the test does not count.
	unanswered, mostUnanswered int
}

func (s *site) startArrivals() *arrivals {
	ctx, cancel := context.WithCancel(s.t.Context())
	var clients sync.WaitGroup
	a := &arrivals{site: s, answered: time.Now(), stop: func() { cancel(); clients.Wait() }}
	s.t.Cleanup(a.stop)
	clients.Go(func() {
		for pace := time.Tick(arrivalInterval); ctx.Err() == nil; <-pace {
			clients.Go(a.arrive)
		}
	})
	return a
}

func (a *arrivals) arrive() {
	a.mu.Lock()
	a.count++
	a.unanswered++
	a.mostUnanswered = max(a.mostUnanswered, a.unanswered)
	mayReset := a.mayReset
	a.mu.Unlock()

	through, connected, err := a.request()

	a.mu.Lock()
	defer a.mu.Unlock()
	switch now := time.Now(); {
	case err == nil:
		if through != a.through {
			a.through, a.streak = through, 0
		}
		a.streak++
		if gap := now.Sub(a.answered); gap > a.gap && a.unanswered > 0 { // not after the last arrival
			a.gap, a.gapEnd = gap, now
		}
		a.answered, a.unanswered = now, 0
	case connected && (mayReset || a.mayReset):
		a.resets++
	default:
		a.failures = append(a.failures, fmt.Errorf("%s: %w", now.Format(time.StampMilli), err))
	}
}

// request returns the address from which the server got the request.
func (a *arrivals) request() (through string, connected bool, err error) {
	ctx, cancel := context.WithTimeout(a.t.Context(), patience)
	defer cancel()
	c, err := a.Dial(ctx, "tcp", address)
	if err != nil {
		return "", errors.Is(err, syscall.ECONNRESET), err // a reset follows a handshake, unlike a refusal
	}
	defer c.Close()
	context.AfterFunc(ctx, func() { c.Close() })
	fmt.Fprint(c, "GET / HTTP/1.0\r\n\r\n")
	response, err := io.ReadAll(c)
	if err != nil {
		return "", true, err
	}
	_, body, _ := strings.Cut(string(response), "\r\n\r\n")
	_, err = fmt.Sscan(body, new(string), &through)
	return through, true, err
}

// awaitAnswersThrough waits until that machine has carried some new requests, and no other has.
func (a *arrivals) awaitAnswersThrough(m *machine) {
	a.t.Helper()
	a.awaitStreak(m, 20*arrivalInterval)
}

// awaitStreak is awaitAnswersThrough for as many clients as arrive in d.
func (a *arrivals) awaitStreak(m *machine, d time.Duration) {
	a.t.Helper()
	a.mu.Lock()
	a.streak = 0
	a.mu.Unlock()
	poll.Until(a.t, patience, func() bool {
		a.mu.Lock()
		defer a.mu.Unlock()
		return a.streak >= int(d/arrivalInterval) && a.through == strings.Replace(m.Addr.String(), "10.0.0.", "10.0.1.", 1)
	}, func() string { return fmt.Sprintf("clients are not served through %s", m.Name) })
}

// changingHands runs the steps in which both keepalived and pen have the address. Only there may
// an established connection be lost.
func (a *arrivals) changingHands(steps func()) {
	a.t.Helper()
	allow := func(resets bool) {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.mayReset = resets
	}
	allow(true)
	steps()
	allow(false)
}

// judge stops the clients. None may have failed, and no gap may be longer than a second.
func (a *arrivals) judge(what string) {
	a.t.Helper()
	a.stop()
	a.t.Logf("%s: %d connections, %d failed, %d reset as the address changed hands; longest gap %v, until %s",
		what, a.count, len(a.failures), a.resets, a.gap.Round(time.Millisecond), a.gapEnd.Format(time.StampMilli))
	if len(a.failures) > 0 {
		a.t.Errorf("%s: the first connection that failed: %v", what, a.failures[0])
	}
	if gap := time.Duration(a.mostUnanswered) * arrivalInterval; gap > time.Second {
		a.t.Errorf("%s: no client was answered for %v, want a second at most", what, gap)
	}
}
