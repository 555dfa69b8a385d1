//go:build !portable

package sock

import (
	"bytes"
	"net"
	"sync/atomic"
	"testing"
	"time"
)

// replyRig is a listener's socket and a client, whose datagrams are echoed.
type replyRig struct {
	fd      FD
	client  *net.UDPConn
	dropped atomic.Uint64
}

func newReplyRig(t *testing.T) *replyRig {
	r := new(replyRig)
	r.fd, r.client = datagramPair(t)
	return r
}

// echo has the client send data, and p reply with it from the address local.
func (r *replyRig) echo(t *testing.T, p *Packets, data []byte, local [16]byte) {
	t.Helper()
	if _, err := r.client.Write(data); err != nil {
		t.Fatal(err)
	}
	if n, err := p.Receive(r.fd, true); n != 1 {
		t.Fatalf("received %d datagrams, %v, want 1", n, err)
	}
	p.Reply(r.fd, 1, new(p.Sender(0)), local, &r.dropped)
}

func (r *replyRig) expect(t *testing.T, want []byte) {
	t.Helper()
	got := make([]byte, datagramSize)
	r.client.SetReadDeadline(time.Now().Add(5 * time.Second))
	if n, err := r.client.Read(got); err != nil || !bytes.Equal(got[:n], want) {
		t.Fatalf("got %d bytes, %v, want %d that begin with %.1q", n, err, len(want), want)
	}
}

func TestRepliesReachTheirClientsWholeAndInOrder(t *testing.T) {
	for name, c := range map[string]struct{ count, size, run int }{
		"more than a batch":  {count: 2*BatchSize + 3, size: 10, run: 100},
		"more than the room": {count: 3, size: 30_000, run: 100},
		"the largest":        {count: 2, size: 65_507, run: 100},
		"empty ones":         {count: 3, size: 0, run: 100},
		"two listeners":      {count: 9, size: 10, run: 2},
	} {
		t.Run(name, func(t *testing.T) {
			rigs := [...]*replyRig{newReplyRig(t), newReplyRig(t)}
			p := NewPackets()
			defer p.Free()
			for i := range c.count {
				rigs[i/c.run%2].echo(t, p, bytes.Repeat([]byte{byte(i)}, c.size), [16]byte{})
			}
			p.SendReplies()
			for i := range c.count {
				rigs[i/c.run%2].expect(t, bytes.Repeat([]byte{byte(i)}, c.size))
			}
		})
	}
}

func TestFailedReplyIsCountedAndSparesItsBatch(t *testing.T) {
	r, p := newReplyRig(t), NewPackets()
	defer p.Free()
	r.echo(t, p, []byte("first"), mapped([4]byte{127, 0, 0, 1}))
	r.echo(t, p, []byte("from a multicast address"), mapped([4]byte{224, 0, 0, 1}))
	r.echo(t, p, []byte("last"), [16]byte{})
	p.SendReplies()
	r.expect(t, []byte("first"))
	r.expect(t, []byte("last"))
	if got := r.dropped.Load(); got != 1 {
		t.Errorf("got %d dropped replies, want 1", got)
	}
}
