//go:build linux

package imported

import (
	"bufio"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pen/test/lib/poll"
)

// An aspect is one thing that a client or a server can observe.
type aspect string

const (
	destination    aspect = "backend"
	status         aspect = "status" // with the Location or the challenge; or closed
	certificate    aspect = "certificate"
	host           aspect = "Host"
	path           aspect = "path"
	proxyHeader    aspect = "PROXY header"
	requestHeader  aspect = "X-Mark of the request"
	responseHeader aspect = "X-Mark of the response"
	forwardedFor   aspect = "X-Forwarded-For"
	forwardedProto aspect = "X-Forwarded-Proto"
	accepted       aspect = "Accept-Encoding"
	encoding       aspect = "encoding of the body"
	server         aspect = "server"
	cookie         aspect = "cookie" // sent back, not compared
)

var (
	nothing    []aspect
	choice     = []aspect{server}
	forwarding = []aspect{forwardedFor, forwardedProto}
	coding     = []aspect{accepted, encoding}
	everything = []aspect{destination, status, server, certificate, host, path, proxyHeader, requestHeader, responseHeader, forwardedFor, forwardedProto, accepted, encoding}
)

type outcome map[aspect]string

// A request is one client with one connection.
type request struct {
	bind            bind
	source, claimed string // networks: of the connection, and in the PROXY header
	client          int    // in those networks
	tls             bool
	sni, host, path string
	forges          bool // it sends the headers that rules touch
	cookie          string
}

// name is the host without its port, in lower case.
func (r request) name() string {
	name, _, _ := strings.Cut(strings.ToLower(r.host), ":")
	return name
}

func (r request) address(network string) string {
	return fmt.Sprintf("%s%d.%d", network, r.client/250, 1+r.client%250)
}

// sendAll makes the requests at once, which a busy machine serves much sooner than one by one.
func sendAll(all []request, front string) []outcome {
	outcomes := make([]outcome, len(all))
	var sending sync.WaitGroup
	for i, r := range all {
		sending.Go(func() { outcomes[i] = r.send(front) })
	}
	sending.Wait()
	return outcomes
}

// send makes the request at a balancer's address. It tries again after a late close: pen limits the
// time for a PROXY header, which a stalled client can miss.
func (r request) send(front string) outcome {
	for try := 1; ; try++ {
		o, began := outcome{}, time.Now()
		switch err := r.exchange(front, o); {
		case err == nil:
			return o
		case os.IsTimeout(err):
			return outcome{status: "hangs"}
		case time.Since(began) < time.Second, try == 5:
			return outcome{status: "closed"}
		}
	}
}

func (r request) exchange(front string, o outcome) error {
	d := net.Dialer{Timeout: patience, LocalAddr: &net.TCPAddr{IP: net.ParseIP(r.address(r.source))}}
	c, err := d.Dial("tcp", net.JoinHostPort(front, fmt.Sprint(r.bind.port)))
	if err != nil {
		return err
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(patience))
	if r.bind.proxy {
		fmt.Fprintf(c, "PROXY TCP4 %s %s 1024 %d\r\n", r.address(r.claimed), front, r.bind.port)
	}
	if r.tls {
		secure := tls.Client(c, &tls.Config{ServerName: r.sni, InsecureSkipVerify: true, CurvePreferences: []tls.CurveID{tls.X25519}})
		if err := secure.Handshake(); err != nil {
			return err
		}
		c, o[certificate] = secure, secure.ConnectionState().PeerCertificates[0].Subject.CommonName
	}
	head := fmt.Sprintf("GET %s HTTP/1.1\r\nHost: %s\r\nConnection: close\r\n", r.path, r.host)
	if r.forges {
		head += "X-Mark: client\r\nX-Forwarded-For: 192.0.2.9\r\nX-Forwarded-Proto: forged\r\n"
	}
	if r.client%4 == 0 {
		head += "Accept-Encoding: gzip\r\n"
	}
	if r.cookie != "" {
		head += "Cookie: " + r.cookie + "\r\n"
	}
	io.WriteString(c, head+"\r\n")
	response, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	o[status] = strings.TrimSpace(fmt.Sprint(response.StatusCode, " ", response.Header.Get("Location"), response.Header.Get("WWW-Authenticate")))
	if response.StatusCode == http.StatusCreated { // only rules with a body have this status
		body, _ := io.ReadAll(response.Body)
		o[status] += " " + list(response.Header, "Content-Type") + " " + string(body)
	}
	o[responseHeader] = list(response.Header, "X-Mark")
	o[cookie], _, _ = strings.Cut(response.Header.Get("Set-Cookie"), ";")
	if seen := response.Header.Get("X-Seen"); seen != "" {
		o[encoding] = codingOf(response)
		return json.Unmarshal([]byte(seen), &o)
	}
	return nil
}

// list joins the lines of a header, which means the same (RFC 9110, section 5.3).
func list(h http.Header, name string) string { return strings.Join(h.Values(name), ", ") }

const (
	serverPort    = 9000
	checkInterval = 100 * time.Millisecond
	checkPage     = "/check"
	stopped       = 0 // instead of the status of that page
)

func pageText(status int32) string {
	if status == http.StatusOK || status == http.StatusUnauthorized {
		return "ready"
	}
	return "busy"
}

// A standIn is a server that reports what it has received. It takes a PROXY header and TLS if they
// come.
type standIn struct {
	name, addr string
	backend    *backend
	tls        *tls.Config
	listener   net.Listener
	health     atomic.Int32                   // the status of its check page
	checksDue  *atomic.Pointer[chan struct{}] // see site
}

func (s *standIn) setHealth(t *testing.T, health int32) {
	switch before := s.health.Swap(health); {
	case before == stopped && health != stopped:
		// A process that another test is starting may hold a copy of the old listener for a moment.
		var err error
		poll.Until(t, patience, func() bool { s.listener, err = net.Listen("tcp", s.addr); return err == nil }, func() string {
			return fmt.Sprint(err)
		})
		go s.accept(s.listener)
	case before != stopped && health == stopped:
		s.listener.Close()
	}
}

func (s *standIn) accept(l net.Listener) {
	for {
		c, err := l.Accept()
		if err != nil {
			return
		}
		go s.serve(c)
	}
}

// peeked is a connection whose first bytes are in a buffer.
type peeked struct {
	net.Conn
	in *bufio.Reader
}

func (p peeked) Read(b []byte) (int, error) { return p.in.Read(b) }

func (s *standIn) serve(c net.Conn) {
	defer c.Close()
	seen, in := outcome{destination: s.backend.name, server: s.name}, bufio.NewReader(c)
	if first, _ := in.Peek(5); string(first) == "PROXY" {
		header, _ := in.ReadString('\n')
		if fields := strings.Fields(header); len(fields) > 2 {
			seen[proxyHeader] = fields[2]
		}
	}
	if first, _ := in.Peek(1); string(first) == "\x16" {
		c = tls.Server(peeked{c, in}, s.tls)
		in = bufio.NewReader(c)
	}
	r, err := http.ReadRequest(in)
	if err != nil {
		return
	}
	seen[host], seen[path], seen[requestHeader] = r.Host, r.RequestURI, list(r.Header, "X-Mark")
	for _, a := range []aspect{forwardedFor, forwardedProto, accepted} {
		seen[a] = list(r.Header, string(a))
	}
	// The page is in chunks, because pen does not compress a body with a length and `Connection: close`.
	code, framing := int32(http.StatusOK), "Transfer-Encoding: chunked"
	body := fmt.Sprintf("%x\r\n%s\r\n0\r\n\r\n", len(longPage), longPage)
	if r.RequestURI == checkPage {
		select {
		case <-*s.checksDue.Load():
		case <-time.After(5 * time.Second):
		}
		code = s.health.Load()
		body = pageText(code)
		framing = fmt.Sprint("Content-Length: ", len(body))
	}
	report, _ := json.Marshal(seen)
	fmt.Fprintf(c, "HTTP/1.1 %d X\r\nConnection: close\r\nContent-Type: text/html\r\nX-Mark: server\r\nX-Seen: %s\r\n%s\r\n\r\n%s", code, report, framing, body)
}
