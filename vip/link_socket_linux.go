package vip

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"
	"unsafe"

	"github.com/mdlayher/packet"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"pen/internal/host/neigh"
)

// A linkSocket is the packet sockets of one interface, for sending and receiving ARP and neighbour
// discovery frames.
type linkSocket struct {
	link  link                    // used only by the goroutine that opened the linkSocket
	conns map[uint16]*packet.Conn // by EtherType
	wg    sync.WaitGroup
	ended chan struct{}
}

// maxNeighbourFrame is how many bytes of a frame are read.
const maxNeighbourFrame = 512

// frameFunc receives a frame, which it must not retain.
type frameFunc func(link string, frame []byte, arrived time.Time)

// openLinkSocket listens on the interface for ARP frames if four is set, and for neighbour discovery
// frames if six is set. onFrame is called for each such frame until the linkSocket is closed.
func openLinkSocket(l link, four, six bool, onFrame frameFunc) (*linkSocket, error) {
	s := &linkSocket{link: l, conns: map[uint16]*packet.Conn{}, ended: make(chan struct{})}
	for _, kind := range []struct {
		wanted    bool
		etherType uint16
		filter    []bpf.Instruction
	}{
		{four, unix.ETH_P_ARP, []bpf.Instruction{bpf.RetConstant{Val: maxNeighbourFrame}}},
		{six, unix.ETH_P_IPV6, neigh.DiscoveryFilter},
	} {
		if !kind.wanted {
			continue
		}
		program, err := bpf.Assemble(append(rejectOtherSegments(l.Index), kind.filter...))
		if err != nil {
			panic("our own filter: " + err.Error())
		}
		c, err := packet.Listen(
			&net.Interface{Index: l.Index, Name: l.Name, HardwareAddr: l.MAC},
			packet.Raw,
			int(kind.etherType),
			&packet.Config{Filter: program},
		)
		if err != nil {
			s.close()
			return nil, err
		}
		s.conns[kind.etherType] = c
		raw, err := enableTimestamps(c)
		if err != nil {
			s.close()
			return nil, err
		}
		s.wg.Go(func() { s.listen(raw, l.Name, onFrame) })
	}
	return s, nil
}

// rejectOtherSegments returns the head of a filter for the interface with that index. A socket on a
// trunk also gets the frames of the trunk's other VLANs, without their tags. Such a frame has the index
// of its VLAN's interface or, if this machine has none, the type PACKET_OTHERHOST.
func rejectOtherSegments(index int) []bpf.Instruction {
	return []bpf.Instruction{
		bpf.LoadExtension{Num: bpf.ExtInterfaceIndex},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: uint32(index), SkipTrue: 2},
		bpf.LoadExtension{Num: bpf.ExtType},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: unix.PACKET_OTHERHOST, SkipTrue: 1},
		bpf.RetConstant{Val: 0},
	}
}

func (l *linkSocket) listen(raw syscall.RawConn, name string, onFrame frameFunc) {
	b, oob := make([]byte, maxNeighbourFrame), make([]byte, 256)
	for {
		n, arrived, err := receive(raw, b, oob)
		if err == nil {
			onFrame(name, b[:n], arrived)
			continue
		}
		// ENETDOWN is reported once and is harmless. After any other error, pause to avoid a busy
		// loop.
		pause := time.Duration(0)
		if !errors.Is(err, unix.ENETDOWN) {
			pause = period
		}
		select {
		case <-l.ended:
			return
		case <-time.After(pause):
		}
	}
}

// send sends a complete Ethernet frame. err is the error from building it, returned if not nil.
func (l *linkSocket) send(frame []byte, err error) error {
	if err != nil {
		return err
	}
	etherType := binary.BigEndian.Uint16(frame[12:])
	c := l.conns[etherType]
	if c == nil {
		return fmt.Errorf("%s: no socket for EtherType %#04x", l.link.Name, etherType)
	}
	_, err = c.WriteTo(frame, &packet.Addr{HardwareAddr: net.HardwareAddr(frame[:6])})
	return err
}

// serves reports whether the sockets are for exactly these address families.
func (l *linkSocket) serves(four, six bool) bool {
	return four == (l.conns[unix.ETH_P_ARP] != nil) && six == (l.conns[unix.ETH_P_IPV6] != nil)
}

// close closes the sockets. The frameFunc is not called after it returns.
func (l *linkSocket) close() {
	close(l.ended)
	for _, c := range l.conns {
		_ = c.Close() // a close error is harmless, since no written data can be lost
	}
	l.wg.Wait()
}

// enableTimestamps makes the kernel record each frame's arrival time: this process may read it much
// later if it is frozen or slow.
func enableTimestamps(c *packet.Conn) (syscall.RawConn, error) {
	raw, err := c.SyscallConn()
	if err != nil {
		return nil, err
	}
	var failed error
	err = raw.Control(func(fd uintptr) {
		failed = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_TIMESTAMPNS, 1)
	})
	if err := errors.Join(err, failed); err != nil {
		return nil, fmt.Errorf("times of frames: %w", err)
	}
	return raw, nil
}

// receive reads one frame and returns when it arrived, on the monotonic clock.
func receive(raw syscall.RawConn, b, oob []byte) (n int, arrived time.Time, err error) {
	var oobn int
	ended := raw.Read(func(fd uintptr) bool {
		n, oobn, _, _, err = unix.Recvmsg(int(fd), b, oob, unix.MSG_DONTWAIT)
		return !errors.Is(err, unix.EAGAIN) && !errors.Is(err, unix.EINTR)
	})
	if err = errors.Join(ended, err); err != nil {
		return 0, time.Time{}, err
	}
	now := time.Now()
	return n, now.Add(-ageOf(oob[:oobn], now)), nil
}

// ageOf computes a frame's age from its kernel timestamp. That is wall-clock time; if the result is
// implausible because the clock was stepped, the frame counts as new.
func ageOf(oob []byte, now time.Time) time.Duration {
	const longest = time.Hour
	messages, err := unix.ParseSocketControlMessage(oob)
	if err != nil {
		return 0
	}
	for _, m := range messages {
		if m.Header.Level != unix.SOL_SOCKET ||
			m.Header.Type != unix.SCM_TIMESTAMPNS ||
			len(m.Data) < int(unsafe.Sizeof(unix.Timespec{})) {
			continue
		}
		at := (*unix.Timespec)(unsafe.Pointer(&m.Data[0])) //nolint:gosec // the kernel's own form, and long enough
		if age := time.Duration(now.UnixNano() - at.Nano()); age > 0 && age < longest {
			return age
		}
	}
	return 0
}

// openSockets keeps a linkSocket open on each interface of the virtual addresses, where possible, and
// reopens it if the interface was replaced or the families of its addresses have changed. If an
// interface has a new MAC, it restarts the announcements. With Config.NoARP it does nothing.
func (v *VIP) openSockets(links []link) {
	if v.cfg.NoARP {
		return
	}
	own := make([]net.HardwareAddr, 0, len(links))
	for _, l := range links {
		own = append(own, l.MAC)
	}
	v.mu.Lock()
	v.ownMACs = own
	v.mu.Unlock()
	for name, s := range v.sockets {
		if !slices.ContainsFunc(v.set.Load().targets, func(t target) bool { return t.Link == name }) {
			s.close()
			delete(v.sockets, name)
		}
	}
	for _, t := range v.set.Load().targets {
		i := slices.IndexFunc(links, func(l link) bool { return l.Name == t.Link })
		s := v.sockets[t.Link]
		four, six := v.families(t.Link)
		if s != nil && i >= 0 && s.link.Index == links[i].Index && s.serves(four, six) {
			if !bytes.Equal(s.link.MAC, links[i].MAC) {
				v.Announce()
			}
			s.link = links[i]
			continue
		}
		if s != nil {
			s.close()
			delete(v.sockets, t.Link)
		}
		if i < 0 {
			continue
		}
		s, err := openLinkSocket(links[i], four, six, v.onFrame)
		if err != nil {
			v.log.Warn("no sockets for announcements", "iface", t.Link, "err", err)
			continue
		}
		v.sockets[t.Link] = s
	}
}

// lacksSocket reports whether the addresses on an interface should be announced, and cannot be.
func (v *VIP) lacksSocket(link string) bool { return !v.cfg.NoARP && v.sockets[link] == nil }

// families reports whether an interface has IPv4 and IPv6 virtual addresses.
func (v *VIP) families(name string) (four, six bool) {
	for _, t := range v.set.Load().targets {
		if t.Link == name {
			four, six = four || t.Addr.Is4(), six || t.Addr.Is6()
		}
	}
	return four, six
}

func (v *VIP) closeSockets() {
	for _, l := range v.sockets {
		l.close()
	}
}
