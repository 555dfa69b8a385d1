//go:build linux

package parity

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// event is something that happens to the proxies, and is no fault of a server.
type event string

const (
	strays event = "stray messages"
	scan   event = "a port scan"
	burst  event = "a burst"
	pause  event = "a pause of the proxy"
	vanish event = "clients vanish"
	reload event = "a reload"
)

// sendDuring plays a round's event, if it has one, and sends the round's messages.
func (w *world) sendDuring(e event, due []*client) {
	switch e {
	case strays:
		for range 9 {
			w.visit(w.newAddr(), servicePort, func(c net.Conn) { io.WriteString(c, "?") })
		}
	case scan:
		for i := range uint16(36) {
			w.visit(w.newAddr(), servicePort-1+i%3, func(c net.Conn) {
				if tcp, ok := c.(*net.TCPConn); ok && i%2 == 0 {
					tcp.SetLinger(0)
				}
				c.Write(nil)
				c.Close()
			})
		}
	case burst:
		w.burst()
	case pause:
		w.signal(syscall.SIGSTOP)
		defer w.signal(syscall.SIGCONT)
		defer w.rest(2 * time.Second)
	case vanish:
		w.vanish()
	case reload:
		// The peer is left alone, and so shows what an ideal reload does.
		w.writeFile(w.pen(), w.penFile()+"tracking 3600\n")
		w.penctl("reload", 0)
	}
	w.send(due)
}

func (w *world) signal(s syscall.Signal) {
	for _, p := range w.proxies {
		p.process.Signal(s)
	}
}

// visit connects a stranger to each proxy that lets it. Its traffic is not judged.
func (w *world) visit(from netip.Addr, port uint16, act func(net.Conn)) {
	w.lab.OnClients(func() error {
		for _, p := range w.proxies {
			if c, err := w.dial(from, p, port); err == nil {
				act(c)
			}
		}
		return nil
	})
}

// burst sends as much as surely fits a listener's queue. The proxies stand still meanwhile, since
// they could otherwise keep pace with the sender.
func (w *world) burst() {
	w.signal(syscall.SIGSTOP)
	defer w.signal(syscall.SIGCONT)
	if !w.udp() {
		w.send(w.newClients(habit{name: "burst", count: 100, verb: echo}))
		return
	}
	// One socket sends for all addresses, which saves thousands of descriptors.
	var socket *net.UDPConn
	w.must(w.lab.OnClients(func() (err error) { socket, err = net.ListenUDP("udp4", &net.UDPAddr{Port: firstPort}); return err }))
	closeWith(w.ctx, socket)
	for _, c := range w.newClients(habit{name: "burst", count: min(2000, w.bufferLimit("rmem_max")/2048), verb: echo, deaf: true}) {
		source := unix.PktInfo4(&unix.Inet4Pktinfo{Spec_dst: c.addr.As4()})
		_, _, err := socket.WriteMsgUDPAddrPort([]byte(w.newMessage(c).text()), source, netip.AddrPortFrom(c.proxy.node.Addr, servicePort))
		w.must(err)
	}
}

// bufferLimit returns one of the machine's limits for socket buffers, which a lab cannot raise.
func (w *world) bufferLimit(name string) int {
	text, err := os.ReadFile("/proc/sys/net/core/" + name)
	w.must(err)
	bytes, err := strconv.Atoi(strings.TrimSpace(string(text)))
	w.must(err)
	return bytes
}

// vanish switches off four clients on the proxies' subnet, while servers stream to them.
func (w *world) vanish() {
	const first, count = 101, 4
	rate := min(8, w.bufferLimit("wmem_max")>>17)
	forAll := func(format string) (lines string) {
		for i := range count {
			lines += fmt.Sprintf(format+" dev eth0\n", first+i)
		}
		return lines
	}
	w.must(w.lab.ClientHost().IP(forAll("addr add 10.0.0.%d/32")))
	for i := range byte(count) {
		w.visit(netip.AddrFrom4([4]byte{10, 0, 0, first + i}), servicePort, func(c net.Conn) { fmt.Fprintln(c, stream, rate) })
	}
	w.must(w.lab.ClientHost().IP(forAll("addr del 10.0.0.%d/32")))
	for _, p := range w.proxies {
		w.must(p.node.Host().IP(forAll("neigh flush to 10.0.0.%d")))
	}
}
