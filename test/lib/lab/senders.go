//go:build linux

package lab

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// Packet is one that a node has sent from the virtual address.
type Packet struct {
	Node     string
	At       time.Time // when the switch got it
	Protocol uint8
	From, To netip.AddrPort // the ports mean something in TCP and UDP only
}

func (p Packet) String() string {
	return fmt.Sprintf("protocol %d, %v to %v", p.Protocol, p.From, p.To)
}

// Senders records which nodes send IP packets from VIP or VIP6. It listens in the front switch,
// before any partition takes effect.
type Senders struct {
	lab     *Lab
	fd      int
	nodes   map[[6]byte]int
	stop    chan struct{}
	running sync.WaitGroup

	mu      sync.Mutex // guards the rest, and reading from fd
	last    [maxNodes]time.Time
	packets []Packet
	err     error
}

// sampleEvery is the time after a recorded packet in which the same node's packets are left out.
const sampleEvery = 5 * time.Millisecond

// Senders begins to record. The caller closes it.
func (l *Lab) Senders() (*Senders, error) {
	s := &Senders{lab: l, fd: -1, nodes: map[[6]byte]int{}, stop: make(chan struct{})}
	for i, n := range l.Nodes {
		s.nodes[[6]byte(n.mac())] = i
	}
	if err := l.sw.do(s.open); err != nil {
		unix.Close(s.fd)
		return nil, fmt.Errorf("listen in the switch: %w", err)
	}
	s.running.Go(s.run)
	return s, nil
}

// Offsets in an Ethernet frame.
const (
	etherTypeAt = 12
	source4At   = 26
	source6At   = 22
	headersSize = 58 // up to the ports in IPv6
)

// sourceFilter accepts the headers of frames from VIP, and from addresses that end like VIP6.
func sourceFilter() []unix.SockFilter {
	const (
		half  = unix.BPF_LD | unix.BPF_H | unix.BPF_ABS
		word  = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS
		equal = unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K
	)
	return []unix.SockFilter{
		{Code: half, K: etherTypeAt},
		{Code: equal, K: unix.ETH_P_IP, Jf: 2},
		{Code: word, K: source4At},
		{Code: equal, K: binary.BigEndian.Uint32(VIP.AsSlice()), Jt: 3, Jf: 4},
		{Code: equal, K: unix.ETH_P_IPV6, Jf: 3},
		{Code: word, K: source6At + 12},
		{Code: equal, K: binary.BigEndian.Uint32(VIP6.AsSlice()[12:]), Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: headersSize},
		{Code: unix.BPF_RET | unix.BPF_K},
	}
}

func (s *Senders) open() (err error) {
	if s.fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0); err != nil {
		return err
	}
	index, err := linkIndex(s.fd, "front")
	if err != nil {
		return err
	}
	filter := sourceFilter()
	all := binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, unix.ETH_P_ALL))
	return errors.Join(
		unix.SetsockoptSockFprog(s.fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}),
		unix.SetsockoptInt(s.fd, unix.SOL_SOCKET, unix.SO_TIMESTAMPNS_NEW, 1),
		unix.SetsockoptInt(s.fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 32<<20),
		// A promiscuous bridge shows its own interface the frames between its ports.
		unix.SetsockoptPacketMreq(s.fd, unix.SOL_PACKET, unix.PACKET_ADD_MEMBERSHIP, &unix.PacketMreq{Ifindex: int32(index), Type: unix.PACKET_MR_PROMISC}),
		unix.Bind(s.fd, &unix.SockaddrLinklayer{Protocol: all, Ifindex: index}),
	)
}

// run reads in batches: the kernel has noted the times.
func (s *Senders) run() {
	for {
		select {
		case <-s.stop:
			return
		case <-time.After(20 * time.Millisecond):
			s.read()
		}
	}
}

func (s *Senders) read() {
	s.mu.Lock()
	defer s.mu.Unlock()
	frame, control := make([]byte, headersSize), make([]byte, unix.CmsgSpace(16))
	for {
		n, controlSize, _, _, err := unix.Recvmsg(s.fd, frame, control, 0)
		if err != nil {
			return // nothing more
		}
		node, known := s.nodes[[6]byte(frame[6:])]
		if !known || controlSize < len(control) {
			continue
		}
		stamp := control[unix.CmsgLen(0):]
		at := time.Unix(int64(binary.NativeEndian.Uint64(stamp)), int64(binary.NativeEndian.Uint64(stamp[8:])))
		clear(frame[n:])
		p := parseHeaders(frame)
		switch from := p.From.Addr(); {
		case from != VIP && from != VIP6, at.Sub(s.last[node]) < sampleEvery:
		case len(s.packets) == maxProbes:
			s.err = errors.New("packets found no room: take them more often")
		default:
			p.Node, p.At, s.last[node] = s.lab.nodeName(node), at, at
			s.packets = append(s.packets, p)
		}
	}
}

// parseHeaders reads an IP packet without options from the first headersSize bytes of its frame.
func parseHeaders(frame []byte) Packet {
	protocol, size, rest := frame[23], 4, frame[source4At:]
	if binary.BigEndian.Uint16(frame[etherTypeAt:]) == unix.ETH_P_IPV6 {
		protocol, size, rest = frame[20], 16, frame[source6At:]
	}
	end := func(i int) netip.AddrPort {
		addr, _ := netip.AddrFromSlice(rest[i*size:][:size])
		return netip.AddrPortFrom(addr, binary.BigEndian.Uint16(rest[2*size+2*i:]))
	}
	return Packet{Protocol: protocol, From: end(0), To: end(1)}
}

// Take returns the packets up to a moment, at most one of each node in 5 ms, and forgets them.
// After an error some are missing.
func (s *Senders) Take(until time.Time) ([]Packet, error) {
	s.read()
	s.mu.Lock()
	defer s.mu.Unlock()
	n := 0
	for n < len(s.packets) && !s.packets[n].At.After(until) {
		n++
	}
	taken := s.packets[:n:n]
	s.packets = s.packets[n:]
	stats, err := unix.GetsockoptTpacketStats(s.fd, unix.SOL_PACKET, unix.PACKET_STATISTICS)
	if err == nil && stats.Drops > 0 {
		err = fmt.Errorf("the kernel had no room for %d packets", stats.Drops)
	}
	return taken, errors.Join(s.err, err)
}

// Close ends the recording.
func (s *Senders) Close() {
	close(s.stop)
	s.running.Wait()
	unix.Close(s.fd)
}
