package runas

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
)

var errEnded = errors.New("the helper process has ended")

// A connection carries concurrent requests to one helper.
type connection struct {
	socket   io.ReadWriteCloser
	requests chan request
	lastID   atomic.Uint64
	calls    sync.Map      // of *call, by ID
	ended    chan struct{} // closed when the helper has gone
}

type call struct {
	replies chan reply
	left    chan struct{} // closed when nobody takes them any more
}

func newConnection(socket io.ReadWriteCloser) *connection {
	return &connection{socket: socket, requests: make(chan request), ended: make(chan struct{})}
}

// run delivers replies until either side closes the socket.
func (c *connection) run() {
	var writer sync.WaitGroup
	writer.Go(c.write)
	defer writer.Wait()
	defer c.socket.Close()
	defer close(c.ended)
	for in := json.NewDecoder(c.socket); ; {
		var r reply
		if in.Decode(&r) != nil {
			return
		}
		if to, waits := c.calls.Load(r.ID); waits {
			select {
			case to.(*call).replies <- r:
			case <-to.(*call).left:
			}
		}
	}
}

// write sends the requests, so that a helper that hangs cannot block a caller.
func (c *connection) write() {
	for out := json.NewEncoder(c.socket); ; {
		select {
		case r := <-c.requests:
			_ = out.Encode(r) // run sees the end
		case <-c.ended:
			return
		}
	}
}

// ask returns the result of r. If ctx ends first, the helper kills the program at its own time limit.
func (c *connection) ask(ctx context.Context, r request, output io.Writer) error {
	r.ID = c.lastID.Add(1)
	this := &call{make(chan reply), make(chan struct{})}
	c.calls.Store(r.ID, this)
	defer c.calls.Delete(r.ID)
	defer close(this.left)
	for unsent := c.requests; ; {
		select {
		case unsent <- r:
			unsent = nil
		case got := <-this.replies:
			if got.Output == nil {
				return got.err()
			}
			_, _ = output.Write(got.Output) // into memory or the log
		case <-c.ended:
			return errEnded
		case <-ctx.Done():
			return fmt.Errorf("wait for the helper process: %w", ctx.Err())
		}
	}
}
