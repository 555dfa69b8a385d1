package certs

import "context"

// Suspender is a connection whose handshake runs in an event loop, and so must not block.
type Suspender interface {
	// Aside suspends the handshake while call runs on another goroutine. If the handshake is given up
	// meanwhile, Aside cancels call's context and reports false at once, while call may still be running.
	Aside(call func(context.Context)) (done bool)
}

// maxBlocked is how many handshakes of a Store or Client may be in a blocking call at once. Each
// occupies a thread until the call returns, even if its peer has left.
const maxBlocked = 4

// blockingCalls has an element for each blocking call that is under way.
type blockingCalls chan struct{}

func (b blockingCalls) isFull() bool { return len(b) == cap(b) }

// run makes call outside the event loop of conn, as soon as b has room. It reports false if the
// handshake was given up; the caller must then not touch what call writes.
func (b blockingCalls) run(conn Suspender, call func()) (done bool) {
	return conn.Aside(func(ctx context.Context) {
		select {
		case b <- struct{}{}:
			call()
			<-b
		case <-ctx.Done():
		}
	})
}
