//go:build linux

package parity

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// verb is what a message asks of the server.
type verb string

const (
	echo   verb = "echo"
	poll   verb = "poll"   // echo after pollTime
	note   verb = "note"   // no answer
	stream verb = "stream" // so many packets in each round, for three seconds

	pollTime = 7 * time.Second
	maxLine  = 16 << 10
)

// server serves both proxies, and ignores what it does not understand.
type server struct {
	*world
	number int
	stop   func() // closes the port and resets the connections
	hangs  atomic.Bool
	checks atomic.Int32 // by pen
}

func (s *server) start() {
	ctx, cancel := context.WithCancel(s.ctx)
	addr := netip.AddrPortFrom(netip.MustParseAddr(serverIP(s.number)), servicePort)
	s.stop = cancel
	s.must(s.lab.ServerHost().Do(func() error {
		if s.udp() {
			c, err := net.ListenUDP("udp4", net.UDPAddrFromAddrPort(addr))
			if err != nil {
				return err
			}
			closeWith(ctx, c)
			s.wg.Go(func() { s.serveDatagrams(c) })
			return c.SetReadBuffer(4 << 20)
		}
		ln, err := net.ListenTCP("tcp4", net.TCPAddrFromAddrPort(addr))
		if err == nil {
			closeWith(ctx, ln)
			s.wg.Go(func() { s.accept(ctx, ln) })
		}
		return err
	}))
}

// change takes the server from one fault to another; one of the two is empty.
func (s *server) change(from, to fault) {
	s.hangs.Store(to == hung)
	if to == off {
		s.must(s.lab.ServerHost().IP(fmt.Sprintf("rule add from %s sport %d blackhole\nrule add from %[1]s ipproto 1 blackhole", serverIP(s.number), servicePort)))
	}
	if to == dead || to == off {
		s.stop()
	}
	if from == dead || from == off {
		s.start()
	}
	if from == off {
		s.must(s.lab.ServerHost().IP(strings.Repeat("rule del from "+serverIP(s.number)+"\n", 2)))
	}
}

func (s *server) serveDatagrams(c *net.UDPConn) {
	buf := make([]byte, maxLine)
	for {
		n, from, err := c.ReadFromUDPAddrPort(buf)
		if err != nil {
			return
		}
		s.handle(string(buf[:n]), from, func(reply string) {
			if !s.hangs.Load() {
				c.WriteToUDPAddrPort([]byte(reply), from)
			}
		})
	}
}

func (s *server) accept(ctx context.Context, ln *net.TCPListener) {
	for {
		c, err := ln.AcceptTCP()
		if err != nil {
			return
		}
		s.wg.Go(func() { s.serveConn(ctx, c) })
	}
}

func (s *server) serveConn(ctx context.Context, c *net.TCPConn) {
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.SetLinger(0); c.Close() })()
	for r := bufio.NewReader(c); ; {
		line, err := r.ReadString('\n')
		if err != nil {
			return
		}
		s.handle(line, c.RemoteAddr().(*net.TCPAddr).AddrPort(), func(reply string) {
			for s.hangs.Load() && ctx.Err() == nil {
				time.Sleep(roundTime)
			}
			io.WriteString(c, reply)
		})
	}
}

func (s *server) handle(line string, from netip.AddrPort, reply func(string)) {
	if answer := answerCheck(line); answer != "" {
		if from.Addr() == penBackAddr {
			s.checks.Add(1)
		}
		reply(answer)
		return
	}
	word, rest, _ := strings.Cut(line, " ")
	if _, after, ok := strings.Cut(word, dnsQuery); ok {
		word = after
	}
	s.recordArrival(line, from)
	switch verb(word) {
	case echo:
		reply(line)
	case poll:
		s.dawdle(pollTime)
		reply(line)
	case stream:
		rate, _ := strconv.Atoi(strings.TrimSpace(rest))
		s.wg.Go(func() {
			for range 12 {
				for range rate {
					reply(padding[:1200])
				}
				s.dawdle(roundTime)
			}
		})
	}
}

// answerCheck returns the answer to a health check, and nothing for another message.
func answerCheck(line string) string {
	const dnsHeader, question = 12, "\x03www\x07example\x03com\x00\x00\x01\x00\x01"
	switch {
	case line == "ping":
		return "pong"
	case strings.HasPrefix(line, "GET /health "):
		return "HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"
	case strings.Index(line, question) == dnsHeader:
		const oneAnswer, record = "\x81\x80\x00\x01\x00\x01\x00\x00\x00\x00", "\xc0\x0c\x00\x01\x00\x01\x00\x00\x00\x3c\x00\x04\xc0\x00\x02\x01"
		return line[:2] + oneAnswer + question + record
	}
	return ""
}

func (s *server) recordArrival(line string, from netip.AddrPort) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if m := s.find(line); m != nil {
		m.garbled = m.garbled || m.server != nowhere || line != m.text()
		m.server, m.via, m.arrived = s.number, from, s.round
		m.done = m.deaf && (!s.udp() || !s.hangs.Load())
		if s.udp() && s.events[m.sent] == burst {
			// Health checks queue behind a burst, which the heartbeat does not notice.
			s.delays[m.sent] = max(s.delays[m.sent], time.Since(m.sentAt))
		}
	}
}

// find returns the message that a line claims to be, or nil. The caller holds w.mu.
func (w *world) find(line string) *message {
	if words := strings.SplitN(line, " ", 3); len(words) == 3 {
		if id, err := strconv.Atoi(words[1]); err == nil && id >= 0 && id < len(w.messages) {
			return w.messages[id]
		}
	}
	return nil
}
