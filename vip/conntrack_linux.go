package vip

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"pen/internal/base/inet"
	"pen/internal/base/wait"
)

const (
	// maxUntracking bounds the flows that wait for the deletion of their conntrack entries.
	maxUntracking = 1 << 18
	// deletionsPerWrite is limited by the errors that fit the socket's buffer.
	deletionsPerWrite = 64
)

// untracking is the queue of Untrack.
type untracking struct {
	wake wait.Signal

	mu      sync.Mutex // guards the fields below
	flows   []inet.Flow
	skipped int // because the queue was full
}

// Untrack deletes the conntrack entries of connections that the kernel's stack no longer sees, and
// whose end it would miss: they would stay for five days. It never blocks.
func (v *VIP) Untrack(flows ...inet.Flow) {
	q := &v.untracking
	q.mu.Lock()
	fit := min(len(flows), maxUntracking-len(q.flows))
	q.flows, q.skipped = append(q.flows, flows[:fit]...), q.skipped+len(flows)-fit
	q.mu.Unlock()
	q.wake.Send()
}

// untrackLoop works off the queue of Untrack until ctx ends.
func (v *VIP) untrackLoop(ctx context.Context) {
	var c conntrack
	defer c.close()
	var failures logLimiter
	for q := &v.untracking; ; wait.Sleep(ctx, period/10) { // the pause collects a batch
		select {
		case <-ctx.Done():
			return
		case <-q.wake:
		}
		q.mu.Lock()
		flows, skipped := q.flows, q.skipped
		q.flows, q.skipped = nil, 0
		q.mu.Unlock()
		if !tracksConnections() {
			continue
		}
		err := c.delete(flows)
		if skipped > 0 {
			err = errors.Join(err, fmt.Errorf("%d did not fit the queue", skipped))
		}
		if err == nil {
			continue
		}
		if times, ok := failures.allow(time.Now()); ok {
			v.log.Warn("conntrack entries of promoted connections stay until they expire", "err", err, "times", times)
		}
	}
}

// tracksConnections reports whether conntrack has any entry. A request would load its modules.
func tracksConnections() bool {
	count, err := os.ReadFile("/proc/sys/net/netfilter/nf_conntrack_count")
	return err == nil && string(count) != "0\n"
}

// conntrack deletes entries, through a socket that it opens when needed.
type conntrack struct{ s *nftSocket }

func (c *conntrack) close() {
	if c.s != nil {
		c.s.close()
		c.s = nil
	}
}

func (c *conntrack) delete(flows []inet.Flow) (err error) {
	if c.s == nil {
		if c.s, err = openNFTSocket(); err != nil {
			return err
		}
	}
	for some := range slices.Chunk(flows, deletionsPerWrite) {
		c.s.b = c.s.b[:0]
		for _, f := range some {
			c.queueDeletion(f)
		}
		if err := c.send(); err != nil {
			c.close()
			return fmt.Errorf("delete conntrack entries (kernel module nf_conntrack_netlink): %w", err)
		}
	}
	return nil
}

// queueDeletion names the entry by the packets that leave the socket. The kernel finds it by either
// direction, and NAT on this machine changes only the other one.
func (c *conntrack) queueDeletion(f inet.Flow) {
	s := c.s
	value := func(kind uint16, b ...byte) { s.attribute(kind, func() { s.b = append(s.b, b...) }) }
	family, source, destination, protocol := byte(unix.AF_INET), uint16(nl.CTA_IP_V4_SRC), uint16(nl.CTA_IP_V4_DST), byte(unix.IPPROTO_TCP)
	if f.Local.Addr().Is6() {
		family, source, destination = unix.AF_INET6, nl.CTA_IP_V6_SRC, nl.CTA_IP_V6_DST
	}
	if f.UDP {
		protocol = unix.IPPROTO_UDP
	}
	s.message(unix.NFNL_SUBSYS_CTNETLINK<<8|nl.IPCTNL_MSG_CT_DELETE, 0, family, 0, func() {
		s.nested(nl.CTA_TUPLE_ORIG, func() {
			s.nested(nl.CTA_TUPLE_IP, func() {
				value(source, f.Local.Addr().AsSlice()...)
				value(destination, f.Remote.Addr().AsSlice()...)
			})
			s.nested(nl.CTA_TUPLE_PROTO, func() {
				value(nl.CTA_PROTO_NUM, protocol)
				value(nl.CTA_PROTO_SRC_PORT, binary.BigEndian.AppendUint16(nil, f.Local.Port())...)
				value(nl.CTA_PROTO_DST_PORT, binary.BigEndian.AppendUint16(nil, f.Remote.Port())...)
			})
		})
	})
}

// send sends the queued requests. Only those that fail get a reply, and a missing entry is no error.
func (c *conntrack) send() error {
	if _, err := unix.Write(c.s.fd, c.s.b); err != nil {
		return err
	}
	for {
		n, err := unix.Read(c.s.fd, c.s.in[:])
		switch {
		case errors.Is(err, unix.EAGAIN):
			return nil
		case err != nil:
			return err
		case n < unix.NLMSG_HDRLEN+4:
			return errBadReply
		}
		if code := unix.Errno(-int32(binary.NativeEndian.Uint32(c.s.in[unix.NLMSG_HDRLEN:]))); code != unix.ENOENT {
			return code
		}
	}
}
