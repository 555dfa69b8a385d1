package control

import (
	"context"
	"errors"
	"net"
	"syscall"
	"time"
)

type awaitingKey struct{}

// withAwaitingPeer returns a context for HasLeft, given the connection of a peer that awaits its reply.
func withAwaitingPeer(ctx context.Context, c net.Conn) context.Context {
	_ = c.SetWriteDeadline(time.Time{}) // for HasLeft; each write of the reply sets its own
	return context.WithValue(ctx, awaitingKey{}, c)
}

// HasLeft reports whether the peer of a Handler's context has given up waiting for its reply, as an interrupted
// penctl does. Only a Unix socket tells that from a half-close. A script that sends a line and closes at once has
// not asked for a complete reply, and never counts as having left.
func HasLeft(ctx context.Context) bool {
	c, ok := ctx.Value(awaitingKey{}).(*net.UnixConn)
	if !ok {
		return false
	}
	_, err := c.Write(nil)
	return errors.Is(err, syscall.EPIPE)
}
