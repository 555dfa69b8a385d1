//go:build linux

package clusters

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"pen/internal/base/wait"
	"pen/test/lib/lab"
	"pen/test/lib/poll"
)

const (
	serverCount = 2
	writePath   = "/write/%d/%d" // the user, and its rising number
)

func serverName(i int) string { return fmt.Sprintf("app%d", i+1) }

func (p *plan) serverIP(i int) string {
	if p.colocated {
		return fmt.Sprintf("10.0.1.%d", 11+i)
	}
	return fmt.Sprintf("10.0.1.%d", 21+i)
}

// server is a web server, on a machine of its own or on a node.
type server struct {
	site    *site
	port    port
	host    lab.Host
	web     *http.Server
	running sync.RWMutex // locked while it is frozen
}

func newServer(s *site, i int) *server {
	v := &server{site: s, port: port{serverName(i), "back"}, web: &http.Server{}}
	if s.colocated {
		v.host = s.lab.Nodes[i].Host()
	} else {
		v.host = s.addHost(v.port, s.serverIP(i))
	}
	v.restart()
	s.t.Cleanup(func() { v.web.Close() })
	return v
}

// restart ends all connections, and listens anew.
func (v *server) restart() {
	s := v.site
	v.web.Close()
	var listener net.Listener
	listen := func() (err error) {
		config := net.ListenConfig{KeepAlive: -1}
		config.SetMultipathTCP(false)
		listener, err = config.Listen(s.t.Context(), "tcp4", ":8080")
		return err
	}
	// A program that any site is starting holds a copy of the closed listener until its exec.
	var err error
	poll.Holds(patience, func() bool {
		err = v.host.Do(listen)
		return !errors.Is(err, syscall.EADDRINUSE)
	})
	s.must(err)
	web := &http.Server{Handler: v}
	v.web = web
	s.background.Go(func() { web.Serve(listener) })
}

// ServeHTTP records a write, and answers with the server's name at the time in the query.
func (v *server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s, a := v.site, arrival{server: v.port.name}
	if _, err := fmt.Sscanf(r.URL.Path, writePath, &a.user, &a.number); err == nil {
		s.mu.Lock()
		a.at = s.now()
		s.record.arrivals = append(s.record.arrivals, a)
		s.mu.Unlock()
	}
	if due, err := time.ParseDuration(r.URL.RawQuery); err == nil {
		wait.Sleep(r.Context(), due-s.now())
	}
	v.running.RLock()
	defer v.running.RUnlock()
	io.WriteString(w, v.port.name)
}

func (s *site) startUsers(clients *sync.WaitGroup) {
	for g, group := range s.groups {
		for i := range group.users {
			index, lag := len(s.record.users), time.Duration(i)*stagger
			u := &user{index: index, group: g, addr: lab.ClientAddr(index), connections: make([]connection, len(group.scripts))}
			s.record.users = append(s.record.users, u)
			for k, script := range group.scripts {
				clients.Go(func() {
					if u.connections[k] = s.connectOnce(u, script, lag); group.writes() {
						s.reconnect(u, script, lag)
					}
				})
			}
		}
	}
}

func (s *site) connectOnce(u *user, requests script, lag time.Duration) (c connection) {
	c.err = s.converse(u, &c, requests, lag)
	if c.to = s.now(); c.err != nil {
		c.waits = append(c.waits, waiting{span: span{max(c.from, c.asked), c.to}, server: c.server})
	}
	return c
}

// reconnect sends the requests that are still to come after each error.
func (s *site) reconnect(u *user, requests script, lag time.Duration) {
	for u.connections[len(u.connections)-1].err != nil {
		next := slices.IndexFunc(requests, func(r request) bool { return r.at > s.now()+250*time.Millisecond })
		if next < 0 {
			return
		}
		u.connections = append(u.connections, s.connectOnce(u, requests[next:], lag))
	}
}

// converse plays a script with a lag, and stops at the first error.
func (s *site) converse(u *user, c *connection, requests script, lag time.Duration) error {
	s.sleepUntil(requests[0].at + lag)
	c.from = s.now()
	conn, err := s.dial(u)
	if err != nil {
		return err
	}
	defer conn.Close()
	c.opened = s.now()
	// At the end, probes tell a client that only waits whether its connection still exists.
	probeIn := s.end - s.now()
	if s.groups[u.group].name == busyWriter {
		probeIn = 0
	}
	defer time.AfterFunc(probeIn, func() {
		conn.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: time.Second, Interval: time.Second, Count: 100})
	}).Stop()
	reader := bufio.NewReader(conn)
	for _, r := range requests {
		s.sleepUntil(r.at + lag)
		if err := s.ask(u, c, conn, reader, r.delay); err != nil {
			return err
		}
	}
	return nil
}

// dial repeats a connect that the client's own kernel has given up for lack of an ARP reply.
func (s *site) dial(u *user) (*net.TCPConn, error) {
	deadline := s.record.began.Add(s.end + patience)
	ctx, cancel := context.WithDeadline(s.t.Context(), deadline)
	defer cancel()
	for {
		conn, err := s.lab.ClientHost().DialFrom(ctx, "tcp", u.addr, netip.AddrPortFrom(lab.VIP, s.groups[u.group].port))
		if err == nil {
			return conn.(*net.TCPConn), conn.SetDeadline(deadline)
		}
		if !errors.Is(err, syscall.EHOSTUNREACH) || !wait.Sleep(ctx, 100*time.Millisecond) {
			return nil, err
		}
	}
}

// ask sends a request with the user's cookie, and records the answer. The first request goes alone,
// since two without a cookie would begin two sessions.
func (s *site) ask(u *user, c *connection, w io.Writer, r *bufio.Reader, delay time.Duration) error {
	exchange := sync.OnceValue(func() error {
		c.asked = s.now()
		u.mu.Lock()
		cookie := u.cookie
		u.mu.Unlock()
		target := "GET /"
		if s.groups[u.group].writes() {
			u.written++
			target = "POST " + fmt.Sprintf(writePath, u.index, u.written)
		}
		server, cookie, err := send(w, r, fmt.Sprintf("%s?%dms", target, (c.asked+delay).Milliseconds()), cookie)
		if err != nil {
			return err
		}
		c.waits = append(c.waits, waiting{span{c.asked, s.now()}, c.asked + delay, c.server})
		u.mu.Lock()
		defer u.mu.Unlock()
		c.server, u.cookie = server, cmp.Or(cookie, u.cookie)
		u.answers = append(u.answers, answer{span{c.asked, s.now()}, server})
		return nil
	})
	u.first.Do(func() { exchange() })
	return exchange()
}

// send returns the name of the server that has answered, and the new cookie, if any.
func send(w io.Writer, r *bufio.Reader, target, cookie string) (server, newCookie string, err error) {
	if _, err := fmt.Fprintf(w, "%s HTTP/1.1\r\nHost: shop\r\nCookie: %s\r\n\r\n", target, cookie); err != nil {
		return "", "", err
	}
	response, err := http.ReadResponse(r, nil)
	if err != nil {
		return "", "", err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return "", "", errors.New(response.Status)
	}
	newCookie, _, _ = strings.Cut(response.Header.Get("Set-Cookie"), ";")
	body, err := io.ReadAll(response.Body)
	return string(body), newCookie, err
}
