//go:build !portable

package sock

import (
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"
)

// replies are datagrams that wait to leave one listener's socket in one system call.
type replies struct {
	fd       FD
	count    int
	size     int // the bytes of data that are in use
	messages [BatchSize]message
	parts    [BatchSize]reply
	data     [datagramSize]byte
}

// reply is what a message of replies points to.
type reply struct {
	data    unix.Iovec
	to      Peer
	from    controlMessage
	dropped *atomic.Uint64
}

// Reply has the first n received datagrams sent to a client, at the latest by SendReplies. The caller keeps
// fd open until then. They come from the address local, unless that is zero. Each datagram that cannot be
// sent is counted in dropped.
func (p *Packets) Reply(fd FD, n int, to *Peer, local [16]byte, dropped *atomic.Uint64) {
	q := &p.replies
	for i := range n {
		data := p.Data(i)
		if fd != q.fd || q.count == BatchSize || q.size+len(data) >= len(q.data) {
			p.SendReplies()
		}
		q.fd = fd
		q.add(data, to, local, dropped)
	}
}

// add copies a datagram, for which q has room.
func (q *replies) add(data []byte, to *Peer, local [16]byte, dropped *atomic.Uint64) {
	r := &q.parts[q.count]
	r.data.Base = &q.data[q.size]
	r.data.SetLen(len(data))
	r.to = *to
	r.dropped = dropped
	h := &q.messages[q.count].head
	h.Iov = &r.data
	h.SetIovlen(1)
	h.Name = (*byte)(unsafe.Pointer(&r.to.raw))
	h.Namelen = to.size
	h.Control = (*byte)(unsafe.Pointer(&r.from))
	h.SetControllen(r.from.setSource(local, to.raw.Family))
	q.size += copy(q.data[q.size:], data)
	q.count++
}

// SendReplies sends the datagrams that Reply has kept.
func (p *Packets) SendReplies() {
	q := &p.replies
	for at := 0; at < q.count; {
		sent, err := retry(
			unix.SYS_SENDMMSG,
			uintptr(q.fd),
			uintptr(unsafe.Pointer(&q.messages[at])),
			uintptr(q.count-at),
			unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL,
			0,
			0,
		)
		if err != 0 {
			q.parts[at].dropped.Add(1)
			sent = 1
		}
		at += sent
	}
	for i := range q.count {
		q.parts[i].dropped = nil // or it would keep a removed service in memory
	}
	q.count = 0
	q.size = 0
}

// setSource makes m the control message that sets the source address of a reply, and returns its
// length; 0 if local is zero.
func (m *controlMessage) setSource(local [16]byte, family uint16) int {
	if local == ([16]byte{}) {
		return 0
	}
	*m = controlMessage{}
	c := (*unix.Cmsghdr)(unsafe.Pointer(m))
	data := unsafe.Add(unsafe.Pointer(c), unix.CmsgLen(0))
	if family == unix.AF_INET {
		c.Level = unix.IPPROTO_IP
		c.Type = unix.IP_PKTINFO
		c.SetLen(unix.CmsgLen(unix.SizeofInet4Pktinfo))
		(*unix.Inet4Pktinfo)(data).Spec_dst = [4]byte(local[12:])
		return unix.CmsgSpace(unix.SizeofInet4Pktinfo)
	}
	c.Level = unix.IPPROTO_IPV6
	c.Type = unix.IPV6_PKTINFO
	c.SetLen(unix.CmsgLen(unix.SizeofInet6Pktinfo))
	(*unix.Inet6Pktinfo)(data).Addr = local
	return unix.CmsgSpace(unix.SizeofInet6Pktinfo)
}
