//go:build linux

package parity

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"time"
)

const nowhere = -1 // as a server's number

var padding = strings.Repeat("0123456789abcdefghijklmnopqrstuvwxyz-", 500)

// message is one line or datagram, and what became of it. It has no timeout: it is lost only if it
// is not done when the seed ends.
type message struct {
	*link
	id     int
	prefix string   // makes it a DNS message
	before *message // the client's previous one
	sent   int      // round
	sentAt time.Time

	server  int
	via     netip.AddrPort // the sender, as the server saw it
	arrived int            // round
	done    bool
	garbled bool // changed, repeated, or answered to another client
}

func (m *message) text() string {
	return fmt.Sprintf("%s%s %d %s\n", m.prefix, m.verb, m.id, padding[:m.size])
}

// dnsQuery is what follows the id in a message's prefix.
const dnsQuery = "\x01\x00\x00\x01\x00\x00\x00\x00\x00\x00\x03app\x00\x00\x01\x00\x01"

// link is a TCP connection, or a client's UDP port.
type link struct {
	*client
	opened, ended int // rounds; ended is rounds while the link works
	queue         chan string
	conn          net.Conn
}

// client uses one proxy. It has a twin with the same address, which uses the other.
type client struct {
	habit
	proxy *proxy
	addr  netip.Addr
	last  *message
}

func (w *world) newAddr() netip.Addr {
	w.lastAddr = w.lastAddr.Next()
	return w.lastAddr
}

// newClients returns the clients of a habit, each followed by its twin.
func (w *world) newClients(h habit) (all []*client) {
	for range h.count {
		addr := w.newAddr()
		for _, p := range w.proxies {
			all = append(all, &client{habit: h, proxy: p, addr: addr})
		}
	}
	return all
}

// dial must run on the clients' machine. No port is used twice, so that no query joins an old flow.
func (w *world) dial(from netip.Addr, to *proxy, port uint16) (net.Conn, error) {
	w.lastPort++
	local := netip.AddrPortFrom(from, w.lastPort)
	d := net.Dialer{Timeout: patience, KeepAlive: -1, LocalAddr: net.TCPAddrFromAddrPort(local)}
	if w.udp() {
		d.LocalAddr = net.UDPAddrFromAddrPort(local)
	}
	c, err := d.Dial(w.network, netip.AddrPortFrom(to.node.Addr, port).String())
	if err == nil {
		closeWith(w.ctx, c)
	}
	return c, err
}

// newMessage records a client's next message, on a new link unless its session goes on.
func (w *world) newMessage(c *client) *message {
	w.mu.Lock()
	defer w.mu.Unlock()
	m := &message{id: len(w.messages), before: c.last, sent: w.round, sentAt: time.Now(), server: nowhere}
	m.prefix = when(w.dns, fmt.Sprintf("%02x", m.id%256)+dnsQuery)
	if c.session && c.last != nil && c.last.ended == rounds {
		m.link = c.last.link
	} else {
		m.link = &link{client: c, opened: w.round, ended: rounds}
	}
	c.last, w.messages = m, append(w.messages, m)
	return m
}

// send lets each client send one message. All connect first, so that the messages arrive together.
func (w *world) send(clients []*client) {
	w.lab.OnClients(func() error {
		for _, c := range clients {
			if m := w.newMessage(c); m.conn == nil {
				w.open(m.link)
			}
		}
		return nil
	})
	for _, p := range w.proxies {
		for _, c := range clients {
			switch m := c.last; {
			case c.proxy != p || m.conn == nil:
			case m.queue != nil:
				m.queue <- m.text()
			default:
				io.WriteString(m.conn, m.text())
			}
		}
	}
}

func (w *world) open(l *link) {
	var err error
	if l.conn, err = w.dial(l.addr, l.proxy, servicePort); err != nil {
		if !errors.Is(err, syscall.ECONNREFUSED) && !errors.Is(err, syscall.ECONNRESET) {
			w.t.Error(err) // such as a lack of descriptors, which would hit the twin too
		}
		w.end(l)
		return
	}
	w.wg.Go(func() { w.read(l) })
	if l.slow { // its writes block
		l.queue = make(chan string, rounds)
		w.wg.Go(func() { w.write(l) })
	}
}

func (w *world) write(l *link) {
	for {
		select {
		case line := <-l.queue:
			io.WriteString(l.conn, line)
		case <-w.ctx.Done():
			return
		}
	}
}

func (w *world) read(l *link) {
	defer l.conn.Close()
	r := bufio.NewReaderSize(l.conn, l.size+64)
	for answers := 1; ; answers++ {
		line, err := r.ReadString('\n')
		if err != nil {
			w.end(l)
			return
		}
		w.recordAnswer(l, line)
		if !l.session {
			return
		}
		if l.slow {
			w.awaitRound(l.opened + 2*l.every*answers)
		}
	}
}

func (w *world) recordAnswer(l *link, line string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if m := w.find(line); m != nil && m.link == l && !m.done && line == m.text() {
		m.done = true
	} else {
		l.last.garbled = true
	}
}

func (w *world) end(l *link) {
	w.mu.Lock()
	defer w.mu.Unlock()
	l.ended = w.round
}
