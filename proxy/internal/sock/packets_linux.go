//go:build !portable

package sock

import (
	"bytes"
	"encoding/binary"
	"unsafe"

	"golang.org/x/sys/unix"
)

// message is struct mmsghdr.
type message struct {
	head unix.Msghdr
	n    uint32 // the number of bytes received or sent
}

// controlMessage is room for one control message that names a local address.
type controlMessage [5]uint64

// Packets holds a loop's buffers for recvmmsg and sendmmsg. Received data is valid until the next
// receive.
type Packets struct {
	in    [BatchSize]message
	iovs  [BatchSize]unix.Iovec
	names [BatchSize]unix.RawSockaddrInet6
	extra [BatchSize]controlMessage

	headerMsg  unix.Msghdr // the message that SendWithHeader sends
	headerIovs [2]unix.Iovec

	bufs  []byte
	named bool // the headers in p.in are set up to receive addresses
	used  int  // how many leading headers in p.in must be reset before a receive

	replies replies
}

// NewPackets allocates the buffers; the caller calls Free. They are mapped outside Go's heap, because
// on the heap their many untouched pages would count towards the runtime's memory limit.
func NewPackets() *Packets {
	const size = BatchSize * datagramSize
	bufs, err := unix.Mmap(-1, 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	if err != nil {
		bufs = make([]byte, size)
	} else {
		_ = unix.Madvise(bufs, unix.MADV_NOHUGEPAGE) // a kernel without huge pages refuses
	}
	p := &Packets{bufs: bufs, used: BatchSize}
	for i := range BatchSize {
		p.iovs[i].Base = &p.bufs[i*datagramSize]
		p.iovs[i].SetLen(datagramSize)
		p.in[i].head.Iov = &p.iovs[i]
		p.in[i].head.SetIovlen(1)
	}
	return p
}

// Free releases the buffers.
func (p *Packets) Free() {
	_ = unix.Munmap(p.bufs) // it fails harmlessly if the buffers are on Go's heap
	*p = Packets{}
}

// Receive reads a batch of datagrams and returns their number. With named, it also records their
// addresses for Sender and Local. It resets only the message headers that may be out of date.
func (p *Packets) Receive(fd FD, named bool) (int, Errno) {
	if p.named != named {
		p.named = named
		p.used = BatchSize
	}
	for i := range p.in[:p.used] {
		h := &p.in[i].head
		h.Name = nil
		h.Namelen = 0
		h.Control = nil
		h.SetControllen(0)
		if named {
			h.Name = (*byte)(unsafe.Pointer(&p.names[i]))
			h.Namelen = unix.SizeofSockaddrInet6
			h.Control = (*byte)(unsafe.Pointer(&p.extra[i]))
			h.SetControllen(int(unsafe.Sizeof(p.extra[i])))
		}
	}
	n, err := retry(
		unix.SYS_RECVMMSG,
		uintptr(fd),
		uintptr(unsafe.Pointer(&p.in[0])),
		BatchSize,
		unix.MSG_DONTWAIT,
		0,
		0,
	)
	p.used = min(max(n, 0)+1, BatchSize) // the kernel may have written to the next header too
	return n, err
}

// ReceiveOne reads one datagram. It is cheaper than Receive if there is rarely a second datagram,
// because recvmmsg goes on until a read fails or the batch is full.
func (p *Packets) ReceiveOne(fd FD) Errno {
	n, err := Recv(fd, p.bufs[:datagramSize])
	if err == 0 {
		p.in[0].n = uint32(n)
	}
	return err
}

// Data returns datagram i of those received.
func (p *Packets) Data(i int) []byte {
	return p.bufs[i*datagramSize:][:p.in[i].n]
}

// SendWithHeader sends header and data as one datagram on a connected socket.
func (p *Packets) SendWithHeader(fd FD, header, data []byte) Errno {
	for i, part := range [][]byte{header, data} {
		p.headerIovs[i].Base = unsafe.SliceData(part)
		p.headerIovs[i].SetLen(len(part))
	}
	p.headerMsg.Iov = &p.headerIovs[0]
	p.headerMsg.SetIovlen(len(p.headerIovs))
	_, err := retry(
		unix.SYS_SENDMSG,
		uintptr(fd),
		uintptr(unsafe.Pointer(&p.headerMsg)),
		unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL,
		0,
		0,
		0,
	)
	p.headerIovs[1].Base = nil
	return err
}

// DrainErrors empties a socket's error queue; epoll keeps reporting the socket until then. It returns a
// queued error that says that the server is unreachable, or 0. A read need not have seen that error: the
// kernel queues an error and wakes epoll before it sets the socket's pending error, and emptying the
// queue clears the pending error again.
func DrainErrors(fd FD) (unreachable Errno) {
	var none [1]byte
	var control [128]byte // room for a sock_extended_err, which begins with the errno, and an address
	for {
		_, n, _, _, err := unix.Recvmsg(int(fd), none[:], control[:], unix.MSG_ERRQUEUE|unix.MSG_DONTWAIT)
		if err != nil {
			return unreachable
		}
		if n >= unix.CmsgLen(4) {
			if queued := Errno(binary.NativeEndian.Uint32(control[unix.CmsgLen(0):])); Unreachable(queued) {
				unreachable = queued
			}
		}
	}
}

// Local returns the local address at which datagram i arrived, in IPv6 form, or zero if the kernel did
// not supply it.
func (p *Packets) Local(i int) (addr [16]byte) {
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

// mapped returns the IPv4-mapped IPv6 form of a.
func mapped(a [4]byte) (b [16]byte) {
	b[10], b[11] = 0xff, 0xff
	copy(b[12:], a[:])
	return b
}

// Sender returns where datagram i came from.
func (p *Packets) Sender(i int) Peer { return Peer{p.names[i], p.in[i].head.Namelen} }

// Peer is the sender of a datagram, in the kernel's format.
type Peer struct {
	raw  unix.RawSockaddrInet6 // may also hold a sockaddr_in
	size uint32
}

// Addr returns the address in IPv6 form, the port, and the scope of a link-local address.
func (p *Peer) Addr() (addr [16]byte, port uint16, scope uint32) {
	if p.raw.Family == unix.AF_INET {
		sa := (*unix.RawSockaddrInet4)(unsafe.Pointer(&p.raw))
		return mapped(sa.Addr), networkPort(sa.Port), 0
	}
	return p.raw.Addr, networkPort(p.raw.Port), p.raw.Scope_id
}

// Bytes returns the sockaddr, for ParsePeer in another process or on another node.
func (p *Peer) Bytes() []byte { return bytes.Clone(p.bytes()) }

// ParsePeer is the reverse of Bytes. It reports false if b is too long.
func ParsePeer(b []byte) (p Peer, ok bool) {
	p.size = uint32(min(len(b), unix.SizeofSockaddrInet6))
	return p, copy(p.bytes(), b) == len(b)
}

func (p *Peer) bytes() []byte { return unsafe.Slice((*byte)(unsafe.Pointer(&p.raw)), p.size) }

// Overruns returns how many datagrams the kernel has dropped at a socket since it was made. The usual
// cause is a full buffer, but the count also includes what the socket's filter drops.
func Overruns(fd FD) uint32 { return memoryInfo(fd)[unix.SK_MEMINFO_DROPS] }

// Fill returns the fraction of a listener's buffer that waiting datagrams take. It may be up to a
// quarter too high, because Linux releases the memory of already read datagrams only in large steps.
func Fill(fd FD) float64 {
	info := memoryInfo(fd)
	return float64(info[unix.SK_MEMINFO_RMEM_ALLOC]) / float64(max(info[unix.SK_MEMINFO_RCVBUF], 1))
}

// ReceiveBuffer returns how much memory the datagrams that wait at a socket may take.
func ReceiveBuffer(fd FD) int {
	size, _ := socketOption(fd, unix.SO_RCVBUF)
	return size
}

// SetReceiveBuffer asks for a buffer of that size, which Linux doubles for its own overhead. Without
// CAP_NET_ADMIN, net.core.rmem_max limits it.
func SetReceiveBuffer(fd FD, size int) {
	if setOption(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, size) != 0 {
		setOption(fd, unix.SOL_SOCKET, unix.SO_RCVBUF, size)
	}
}
