//go:build !linux || portable

package sock

import (
	"bytes"
	"errors"
	"hash/maphash"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	flowBuffer       = 256 << 10 // bytes that a connected UDP socket queues
	datagramOverhead = 256       // bytes that a queued datagram counts beyond its data
	errorPause       = 5 * time.Millisecond
)

// datagram is a received UDP datagram with its sender.
type datagram struct {
	data []byte
	from netip.AddrPort
}

// Peer is the sender of a datagram.
type Peer struct{ addr netip.AddrPort }

// Addr returns the address in IPv6 form, and the port. The scope is always 0.
func (p *Peer) Addr() (addr [16]byte, port uint16, scope uint32) {
	return p.addr.Addr().As16(), p.addr.Port(), 0
}

// Bytes returns p for ParsePeer.
func (p *Peer) Bytes() []byte {
	b, _ := p.addr.MarshalBinary() // it cannot fail
	return b
}

// ParsePeer is the reverse of Bytes.
func ParsePeer(b []byte) (p Peer, ok bool) {
	err := p.addr.UnmarshalBinary(b)
	return p, err == nil
}

// Datagram opens n sockets that share a UDP port. It ignores Absent, Filter and Overlapping.
func (l *Listen) Datagram(n int) ([]FD, Errno) {
	if l.Network != nil {
		conn, err := l.Network.OpenUDP(l.Addr, netip.AddrPort{})
		if err != nil {
			return nil, errnoOf(err)
		}
		return openUDP(conn, n, listenerBuffer), 0
	}
	conn, err := net.ListenUDP(l.network("udp"), net.UDPAddrFromAddrPort(l.Addr))
	if err != nil {
		return nil, errnoOf(err)
	}
	_ = conn.SetReadBuffer(listenerBuffer) // the system may allow less
	return openUDP(conn, n, listenerBuffer), 0
}

// openUDP returns n descriptors that share conn, each with a queue of limit bytes. Closing any of them
// closes conn.
func openUDP(conn UDPConn, n, limit int) (fds []FD) {
	all := make([]*socket, n)
	for i := range all {
		all[i] = &socket{conn: conn, udp: conn, local: addrPortOf(conn.LocalAddr()), peer: addrPortOf(conn.RemoteAddr())}
		fds = append(fds, register(all[i]))
	}
	go receive(conn, all, limit)
	return fds
}

// receive is the goroutine that shares out the datagrams of conn by their senders.
func receive(conn UDPConn, all []*socket, limit int) {
	b, seed := make([]byte, datagramSize), maphash.MakeSeed()
	for {
		n, from, err := conn.ReadFromUDPAddrPort(b)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		s := all[maphash.Comparable(seed, from)%uint64(len(all))]
		s.mu.Lock()
		switch {
		case err != nil:
			s.err = errnoOf(err)
		case s.queued+n+datagramOverhead > limit:
			s.dropped++
		default:
			s.datagrams, s.queued = append(s.datagrams, datagram{bytes.Clone(b[:n]), from}), s.queued+n+datagramOverhead
		}
		s.notify(Readable)
		s.mu.Unlock()
		if err != nil {
			time.Sleep(errorPause) // avoids a busy loop if the error persists
		}
	}
}

func (s *socket) nextDatagram() (d datagram, err Errno) {
	switch {
	case len(s.datagrams) > 0:
		d = s.datagrams[0]
		s.datagrams[0], s.datagrams, s.queued = datagram{}, s.datagrams[1:], s.queued-len(d.data)-datagramOverhead
		s.notify(s.state())
		return d, 0
	case s.err != 0:
		return d, s.takeError()
	}
	return d, syscall.EAGAIN
}

// Packets holds the datagrams that were received last.
type Packets struct{ in [BatchSize]datagram }

// NewPackets returns an empty batch.
func NewPackets() *Packets { return new(Packets) }

// Free drops the datagrams.
func (p *Packets) Free() { *p = Packets{} }

// Receive reads a batch of datagrams, always with their senders.
func (p *Packets) Receive(fd FD, _ bool) (int, Errno) { return p.receive(fd, BatchSize) }

// ReceiveOne reads one datagram.
func (p *Packets) ReceiveOne(fd FD) Errno {
	_, err := p.receive(fd, 1)
	return err
}

func (p *Packets) receive(fd FD, most int) (n int, err Errno) {
	s := lock(fd)
	defer s.mu.Unlock()
	for ; n == 0 || (n < most && len(s.datagrams) > 0); n++ {
		p.in[n], err = s.nextDatagram()
		if err != 0 {
			return -1, err
		}
	}
	return n, 0
}

// Data returns datagram i.
func (p *Packets) Data(i int) []byte { return p.in[i].data }

// Sender returns where datagram i came from.
func (p *Packets) Sender(i int) Peer { return Peer{p.in[i].from} }

// Local returns zero, so a wildcard listener replies from the address that the system chooses.
func (*Packets) Local(int) (addr [16]byte) { return addr }

// Reply sends the first n datagrams to a client at once, and counts those that it cannot send in dropped.
func (p *Packets) Reply(fd FD, n int, to *Peer, _ [16]byte, dropped *atomic.Uint64) {
	s := lock(fd)
	conn := s.udp
	s.mu.Unlock()
	if conn == nil {
		dropped.Add(uint64(n))
		return
	}
	for _, d := range p.in[:n] {
		if _, err := conn.WriteToUDPAddrPort(d.data, to.addr); err != nil {
			dropped.Add(1)
		}
	}
}

// SendReplies does nothing, since Reply keeps no datagram.
func (*Packets) SendReplies() {}

// SendWithHeader sends header and data as one datagram on a connected socket.
func (*Packets) SendWithHeader(fd FD, header, data []byte) Errno {
	_, err := Send(fd, slices.Concat(header, data))
	return err
}

// DrainErrors returns 0: reads report all errors.
func DrainErrors(FD) Errno { return 0 }

// Overruns returns how many datagrams have found the queue full.
func Overruns(fd FD) uint32 {
	s := lock(fd)
	defer s.mu.Unlock()
	return s.dropped
}

// Fill returns the fraction of a listener's queue that waiting datagrams take.
func Fill(fd FD) float64 {
	s := lock(fd)
	defer s.mu.Unlock()
	return float64(s.queued) / listenerBuffer
}

// ReceiveBuffer returns flowBuffer.
func ReceiveBuffer(FD) int { return flowBuffer }

// SetReceiveBuffer does nothing.
func SetReceiveBuffer(FD, int) {}
