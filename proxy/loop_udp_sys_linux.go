package proxy

import (
	"encoding/binary"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	batchSize    = 32       // datagrams in one call
	datagramSize = 64 << 10 // more than a datagram can have
)

// message is struct mmsghdr.
type message struct {
	head unix.Msghdr
	n    uint32 // bytes
}

// controlMessage is room for one control message that names a local address.
type controlMessage [5]uint64

// packets holds a loop's buffers for recvmmsg and sendmmsg. Received data is valid until the next
// receive.
type packets struct {
	in    [batchSize]message
	out   [batchSize]message
	iovs  [batchSize]unix.Iovec // whole buffers
	parts [batchSize]unix.Iovec // their filled parts, for sending
	names [batchSize]unix.RawSockaddrInet6
	extra [batchSize]controlMessage
	from  controlMessage // source address of replies

	headerMsg  unix.Msghdr // see sendWithHeader
	headerIovs [2]unix.Iovec

	bufs  []byte
	named bool // in is set up to receive addresses
	used  int  // leading entries of in that need resetting
}

func newPackets() *packets {
	p := &packets{bufs: make([]byte, batchSize*datagramSize), used: batchSize}
	for i := range batchSize {
		buf := &p.bufs[i*datagramSize]
		p.iovs[i].Base, p.parts[i].Base = buf, buf
		p.iovs[i].SetLen(datagramSize)
		p.in[i].head.Iov, p.out[i].head.Iov = &p.iovs[i], &p.parts[i]
		p.in[i].head.SetIovlen(1)
		p.out[i].head.SetIovlen(1)
	}
	return p
}

// receive reads a batch of datagrams, with their addresses if named. Only the message headers that
// the kernel has written to are reset.
func (p *packets) receive(fd int32, named bool) (int, errno) {
	if p.named != named {
		p.named, p.used = named, batchSize
	}
	for i := range p.in[:p.used] {
		h := &p.in[i].head
		h.Name, h.Namelen, h.Control = nil, 0, nil
		h.SetControllen(0)
		if named {
			h.Name, h.Namelen = (*byte)(unsafe.Pointer(&p.names[i])), unix.SizeofSockaddrInet6
			h.Control = (*byte)(unsafe.Pointer(&p.extra[i]))
			h.SetControllen(int(unsafe.Sizeof(p.extra[i])))
		}
	}
	n, err := retrySyscall(unix.SYS_RECVMMSG, uintptr(fd), uintptr(unsafe.Pointer(&p.in[0])), batchSize, unix.MSG_DONTWAIT, 0, 0)
	p.used = min(max(n, 0)+1, batchSize) // the kernel may have written to the next header too
	return n, err
}

// receiveOne reads one datagram. That is cheaper if there is rarely a second one, because recvmmsg
// always attempts one read more than it returns.
func (p *packets) receiveOne(fd int32) errno {
	n, err := recv(fd, p.bufs[:datagramSize])
	if err == 0 {
		p.in[0].n = uint32(n)
	}
	return err
}

// data returns datagram i of those received.
func (p *packets) data(i int) []byte {
	return p.bufs[i*datagramSize:][:p.in[i].n]
}

// reply sends the first n received datagrams to a client, and returns the bytes sent and the number
// of datagrams dropped because they could not be sent. extra is the result of setSource.
func (p *packets) reply(fd int32, n int, to *unix.RawSockaddrInet6, size uint32, extra int) (bytes uint64, dropped int) {
	if n == 1 && extra == 0 {
		sent, err := sendTo(fd, p.data(0), to, size)
		if err != 0 {
			return 0, 1
		}
		return uint64(sent), 0
	}
	for i := range n {
		h := &p.out[i].head
		p.parts[i].SetLen(int(p.in[i].n))
		h.Name, h.Namelen = (*byte)(unsafe.Pointer(to)), size
		h.Control = nil
		if extra > 0 {
			h.Control = (*byte)(unsafe.Pointer(&p.from))
		}
		h.SetControllen(extra)
	}
	for at := 0; at < n; {
		sent, err := retrySyscall(unix.SYS_SENDMMSG, uintptr(fd), uintptr(unsafe.Pointer(&p.out[at])), uintptr(n-at), unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL, 0, 0)
		if err != 0 {
			dropped, at = dropped+1, at+1
			continue
		}
		for _, m := range p.out[at:][:sent] {
			bytes += uint64(m.n)
		}
		at += sent
	}
	return bytes, dropped
}

// sendWithHeader sends header and data as one datagram on a connected socket.
func (p *packets) sendWithHeader(header, data []byte, fd int32) errno {
	for i, part := range [][]byte{header, data} {
		p.headerIovs[i].Base = unsafe.SliceData(part)
		p.headerIovs[i].SetLen(len(part))
	}
	p.headerMsg.Iov = &p.headerIovs[0]
	p.headerMsg.SetIovlen(len(p.headerIovs))
	_, err := retrySyscall(unix.SYS_SENDMSG, uintptr(fd), uintptr(unsafe.Pointer(&p.headerMsg)), unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL, 0, 0, 0)
	p.headerIovs[1].Base = nil
	return err
}

// sendTo sends a datagram to an address.
func sendTo(fd int32, b []byte, to *unix.RawSockaddrInet6, size uint32) (int, errno) {
	return retrySyscall(unix.SYS_SENDTO, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)),
		unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL, uintptr(unsafe.Pointer(to)), uintptr(size))
}

// enableICMPErrors sets IP_RECVERR. Without it a connected socket reports closed ports, but not
// unreachable hosts or networks.
func enableICMPErrors(fd int32, family int) {
	if family == unix.AF_INET {
		setFlag(fd, unix.IPPROTO_IP, unix.IP_RECVERR, true)
	} else {
		setFlag(fd, unix.IPPROTO_IPV6, unix.IPV6_RECVERR, true)
	}
}

// drainErrorQueue empties a socket's error queue; epoll keeps reporting the socket until then. It
// returns an error in it that says that the server is unreachable, or 0. A read need not have seen
// that one: the kernel queues an error and wakes epoll before it sets the socket's pending error,
// and emptying the queue clears that again.
func drainErrorQueue(fd int32) (unreachable errno) {
	var none [1]byte
	var control [128]byte // struct sock_extended_err, which begins with the errno, and an address
	for {
		_, n, _, _, err := unix.Recvmsg(int(fd), none[:], control[:], unix.MSG_ERRQUEUE|unix.MSG_DONTWAIT)
		if err != nil {
			return unreachable
		}
		if n >= unix.CmsgLen(4) {
			if queued := errno(binary.NativeEndian.Uint32(control[unix.CmsgLen(0):])); serverUnreachable(queued) {
				unreachable = queued
			}
		}
	}
}

// local returns the destination address of datagram i in IPv6 form, or zero if the kernel did not
// supply it.
func (p *packets) local(i int) (addr [16]byte) {
	h := &p.in[i].head
	c := (*unix.Cmsghdr)(unsafe.Pointer(&p.extra[i]))
	if int(h.Controllen) < unix.SizeofCmsghdr {
		return addr
	}
	data := unsafe.Add(unsafe.Pointer(c), unix.CmsgLen(0))
	switch {
	case c.Level == unix.IPPROTO_IP && c.Type == unix.IP_PKTINFO:
		return mapped((*unix.Inet4Pktinfo)(data).Spec_dst)
	case c.Level == unix.IPPROTO_IPV6 && c.Type == unix.IPV6_PKTINFO:
		return (*unix.Inet6Pktinfo)(data).Addr
	}
	return addr
}

// setSource prepares the control message that sets the source address of replies, and returns its
// length; 0 if local is zero.
func (p *packets) setSource(local [16]byte, domain int) int {
	if local == ([16]byte{}) {
		return 0
	}
	p.from = controlMessage{}
	c := (*unix.Cmsghdr)(unsafe.Pointer(&p.from))
	data := unsafe.Add(unsafe.Pointer(c), unix.CmsgLen(0))
	if domain == unix.AF_INET {
		c.Level, c.Type = unix.IPPROTO_IP, unix.IP_PKTINFO
		c.SetLen(unix.CmsgLen(unix.SizeofInet4Pktinfo))
		(*unix.Inet4Pktinfo)(data).Spec_dst = [4]byte(local[12:])
		return unix.CmsgSpace(unix.SizeofInet4Pktinfo)
	}
	c.Level, c.Type = unix.IPPROTO_IPV6, unix.IPV6_PKTINFO
	c.SetLen(unix.CmsgLen(unix.SizeofInet6Pktinfo))
	(*unix.Inet6Pktinfo)(data).Addr = local
	return unix.CmsgSpace(unix.SizeofInet6Pktinfo)
}

// mapped returns the IPv4-mapped IPv6 form of a.
func mapped(a [4]byte) (b [16]byte) {
	b[10], b[11] = 0xff, 0xff
	copy(b[12:], a[:])
	return b
}

// sender returns the source address of datagram i.
func (p *packets) sender(i int) (addr [16]byte, port uint16, scope uint32) {
	return senderOf(&p.names[i])
}

// senderOf reads an address of either family in the kernel's format.
func senderOf(name *unix.RawSockaddrInet6) (addr [16]byte, port uint16, scope uint32) {
	if name.Family == unix.AF_INET {
		sa := (*unix.RawSockaddrInet4)(unsafe.Pointer(name))
		return mapped(sa.Addr), hostPort(&sa.Port), 0
	}
	return name.Addr, hostPort(&name.Port), name.Scope_id
}
