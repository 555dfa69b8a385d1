package vip

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"time"
	"unsafe"

	"github.com/mdlayher/packet"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"pen/internal/neigh"
)

// A linkSocket is one interface's piece of network: what we announce there and
// who else claims our addresses.
type linkSocket struct {
	link  link                    // owned by the opener
	conns map[uint16]*packet.Conn // by EtherType
	wg    sync.WaitGroup
	ended chan struct{}
}

// claimFunc is told who claims which address on which interface, and for how long
// the frame had waited.
type claimFunc func(link string, addr netip.Addr, mac net.HardwareAddr, age time.Duration)

// frameFunc is told of a frame, which it must not keep.
type frameFunc func(link string, frame []byte, age time.Duration)

// claimHandler tells of the frames that claim an address, by any node.
func claimHandler(claim claimFunc) frameFunc {
	return func(name string, frame []byte, age time.Duration) {
		if m, ok := neigh.Parse(frame); ok && m.Claims() {
			claim(name, m.Sender, m.MAC, age)
		}
	}
}

// openLinkSocket listens on the interface. hear is called for every frame of ARP or
// neighbour discovery until close.
func openLinkSocket(l link, four, six bool, hear frameFunc) (*linkSocket, error) {
	s := &linkSocket{link: l, conns: map[uint16]*packet.Conn{}, ended: make(chan struct{})}
	for _, kind := range []struct {
		wanted    bool
		etherType uint16
		filter    []bpf.Instruction
	}{
		{four, unix.ETH_P_ARP, nil},
		{six, unix.ETH_P_IPV6, neigh.DiscoveryFilter},
	} {
		if !kind.wanted {
			continue
		}
		config := &packet.Config{}
		if kind.filter != nil {
			raw, err := bpf.Assemble(kind.filter)
			if err != nil {
				panic("our own filter: " + err.Error())
			}
			config.Filter = raw
		}
		c, err := packet.Listen(&net.Interface{Index: l.Index, Name: l.Name, HardwareAddr: l.MAC}, packet.Raw, int(kind.etherType), config)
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
		s.wg.Go(func() { s.listen(raw, l.Name, hear) })
	}
	return s, nil
}

func (l *linkSocket) listen(raw syscall.RawConn, name string, hear frameFunc) {
	b, oob := make([]byte, 512), make([]byte, 256)
	for {
		n, age, err := receive(raw, b, oob)
		if err == nil {
			hear(name, b[:n], age)
			continue
		}
		// The network being down is reported once and ends nothing. Any other error
		// is not ours to understand; what must not happen is a loop without pause.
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

// send puts a frame on the wire, if it could be built. The network's address is in it.
func (l *linkSocket) send(frame []byte, err error) error {
	if err != nil {
		return err
	}
	_, err = l.conns[binary.BigEndian.Uint16(frame[12:])].WriteTo(frame, &packet.Addr{HardwareAddr: net.HardwareAddr(frame[:6])})
	return err
}

// close ends the calls of claim before it returns.
func (l *linkSocket) close() {
	close(l.ended)
	for _, c := range l.conns {
		_ = c.Close() // nothing was written that could be lost
	}
	l.wg.Wait()
}

// enableTimestamps makes the kernel note when each frame came: this process may have been
// frozen since, or slow.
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

// receive reads one frame, and for how long it has been waiting.
func receive(raw syscall.RawConn, b, oob []byte) (n int, age time.Duration, err error) {
	var oobn int
	ended := raw.Read(func(fd uintptr) bool {
		n, oobn, _, _, err = unix.Recvmsg(int(fd), b, oob, unix.MSG_DONTWAIT)
		return !errors.Is(err, unix.EAGAIN) && !errors.Is(err, unix.EINTR)
	})
	if err = errors.Join(ended, err); err != nil {
		return 0, 0, err
	}
	return n, ageOf(oob[:oobn], time.Now()), nil
}

// ageOf reads the kernel's time of a frame. It is on the wall clock; where that
// has been set in between, the frame counts as new.
func ageOf(oob []byte, now time.Time) time.Duration {
	const longest = time.Hour
	messages, err := unix.ParseSocketControlMessage(oob)
	if err != nil {
		return 0
	}
	for _, m := range messages {
		if m.Header.Level != unix.SOL_SOCKET || m.Header.Type != unix.SCM_TIMESTAMPNS || len(m.Data) < int(unsafe.Sizeof(unix.Timespec{})) {
			continue
		}
		at := (*unix.Timespec)(unsafe.Pointer(&m.Data[0])) //nolint:gosec // the kernel's own form, and long enough
		if age := time.Duration(now.UnixNano() - at.Nano()); age > 0 && age < longest {
			return age
		}
	}
	return 0
}
