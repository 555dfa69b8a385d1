package proxy

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"pen/internal/config"
	"pen/proxy/internal/certs/certtest"
	"pen/proxy/internal/http2"
	"pen/state"
)

// changeRig is a proxy that goes from one configuration text to the next in one change.
type changeRig struct {
	*testProxy
	port  string
	words *strings.Replacer

	secrets atomic.Int32  // the requests that the secret server has got
	queries atomic.Int32  // the queries that the slow gateway has got
	answers chan struct{} // each value lets the slow gateway admit one request
}

func newChangeRig(t *testing.T) *changeRig {
	s := &changeRig{port: refusing(t), answers: make(chan struct{})}
	s.testProxy = newUnstartedProxy(t, Options{Log: slog.New(slog.DiscardHandler)}, 0)
	dir, root := t.TempDir(), certtest.NewAuthority(t, "root", nil)
	file := func(name string, content []byte) string { return certtest.WriteFile(t, dir, name, content) }
	s.words = strings.NewReplacer(
		"; ", "\n",
		"FRONT", "listen "+s.port+"\nssl_certificate "+file("site.pem", root.Issue("a.test").Both()),
		"PLAIN", "listen "+s.port,
		"INNER", "listen "+refusing(t),
		"REQUIRE", "ssl_client_certificate require\nssl_ca_file "+file("ca.pem", root.PEM()),
		"USERS", file("users", []byte("ann:"+secretHash)),
		"KEYS", file("keys", []byte("shop 0123456789abcdef")),
		"DEAD", "server 0 "+refusing(t),
		"PUBLIC", "server 0 "+webServer(t, func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "public") })[0],
		"SECRET", "server 0 "+webServer(t, func(w http.ResponseWriter, r *http.Request) {
			s.secrets.Add(1)
			body, _ := io.ReadAll(r.Body)
			fmt.Fprint(w, "secret ", r.URL, r.Header["X-Rule"], r.Header["Remote-User"], string(body))
		})[0],
		"STRICT", "server 0 "+webServer(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) })[0],
		"SLOW", "server 0 "+webServer(t, func(w http.ResponseWriter, r *http.Request) {
			s.queries.Add(1)
			select {
			case <-s.answers:
				w.Header().Set("Remote-User", "ann")
			case <-r.Context().Done():
			}
		})[0],
	)
	s.apply(state.SetLevel{Level: state.NewestLevel})
	s.start()
	<-s.Serving()
	return s
}

// configure puts lines in force, in which "; " separates lines too, and capital words stand for what the rig has
// made.
func (s *changeRig) configure(lines string) {
	s.t.Helper()
	text := s.words.Replace("acl nobody deny 127.0.0.1; acl office permit 192.0.2.1; service a; " + lines)
	statements, err := config.ParseReader("/pen.conf", strings.NewReader(text))
	if err != nil {
		s.t.Fatalf("%v in: %s", err, lines)
	}
	plan, err := config.Planner{}.Plan(s.t.Context(), statements)
	if err != nil {
		s.t.Fatalf("%v in: %s", err, lines)
	}
	s.mu.Lock()
	ops := state.Diff(s.machine.View(), plan.View)
	s.mu.Unlock()
	s.apply(ops...)
	s.engine.onAllLoops(func(*loop) {}) // retired listeners are closed
}

// closedSites are configurations that keep a stranger from the secret server.
var closedSites = []string{
	"FRONT; http; SECRET; auth basic USERS",
	"FRONT; http; SECRET; auth bearer KEYS",
	"FRONT; http; SECRET; auth forward sso /; service sso; STRICT",
	"FRONT; http; SECRET; path /secret deny",
	"FRONT; http; SECRET; client_acl nobody",
	"FRONT; http; SECRET; maintenance",
	"FRONT; http; SECRET; respond 410",
	"FRONT; http; SECRET; REQUIRE",
	"FRONT; http; PUBLIC",
	"FRONT; SECRET; dummy",
	"FRONT; SECRET; REQUIRE",
	"FRONT; SECRET; client_acl nobody",
	"FRONT; PUBLIC",
	"FRONT; http; route a.test app; service app; SECRET; auth basic USERS",
	"FRONT; http; route a.test app; service app; SECRET; client_acl nobody",
	"FRONT; http; route a.test app; service app; SECRET; REQUIRE",
	"FRONT; http; route a.test app; REQUIRE; service app; SECRET",
	"FRONT; http; route b.test app; service app; SECRET",
	"FRONT; route a.test app; service app; SECRET; REQUIRE",
	"FRONT; route a.test app; REQUIRE; service app; SECRET",
	"INNER; http; SECRET",
	"INNER; http; SECRET; service b; FRONT; http; http_forwarded append; SECRET; maintenance",
	"INNER; http; SECRET; service b; FRONT; http; SECRET; REQUIRE",
	"INNER; http; route a.test app; service app; SECRET; service b; FRONT; http; ssl_alpn h2; PUBLIC",
}

const (
	secretRequest = "GET /secret HTTP/1.1\r\nHost: a.test\r\n\r\n"
	http2Opening  = http2.Preface + "\x00\x00\x00\x04\x00\x00\x00\x00\x00"
	secretFields  = "\x82\x87\x04\x07/secret\x01\x06a.test" // of secretRequest, in HPACK
)

// stranger is a client without a password, a key or a certificate.
type stranger struct {
	*tls.Conn
	in     *bufio.Reader
	stream byte // of the latest HTTP/2 request
}

// connect returns a stranger who has not begun his handshake, or nil if the port is closed. midway is called
// when pen waits for the end of the handshake.
func (s *changeRig) connect(protocol string, midway func()) *stranger {
	plain, err := net.Dial("tcp", s.port)
	if err != nil {
		return nil
	}
	plain.SetDeadline(time.Now().Add(hangs))
	c := tls.Client(plain, &tls.Config{
		InsecureSkipVerify: true,
		ServerName:         "a.test",
		NextProtos:         []string{protocol, "http/1.1"},
		CurvePreferences:   []tls.CurveID{tls.X25519},
		VerifyConnection:   func(tls.ConnectionState) error { midway(); return nil },
	})
	return &stranger{Conn: c, in: bufio.NewReader(c)}
}

func (c *stranger) isHTTP2() bool {
	return c.Handshake() == nil && c.ConnectionState().NegotiatedProtocol == http2.Protocol
}

// send sends secretRequest. Over HTTP/2 it pays no heed to a GOAWAY.
func (c *stranger) send() {
	if !c.isHTTP2() {
		io.WriteString(c, secretRequest)
		return
	}
	if c.stream == 0 {
		io.WriteString(c, http2Opening)
	}
	c.stream = (c.stream + 1) | 1
	c.Write(append([]byte{0, 0, byte(len(secretFields)), 1, 5, 0, 0, 0, c.stream}, secretFields...))
}

// receive waits for the end of the response, and returns its body, after its status if that is HTTP/1.
func (c *stranger) receive() (answer string) {
	if !c.isHTTP2() {
		return readAnswer(c.in)
	}
	const data, headers, reset, endStream = 0, 1, 3, 1
	for {
		var head [9]byte
		if _, err := io.ReadFull(c.in, head[:]); err != nil {
			return "closed"
		}
		payload := make([]byte, int(head[1])<<8|int(head[2]))
		io.ReadFull(c.in, payload)
		if head[3] == data {
			answer += string(payload)
		}
		if head[8] == c.stream && (head[3] == reset || (head[3] <= headers && head[4]&endStream != 0)) {
			return answer
		}
	}
}

// readAnswer returns the status and the body of an HTTP/1 response.
func readAnswer(in *bufio.Reader) string {
	r, err := http.ReadResponse(in, nil)
	if err != nil {
		return "closed"
	}
	defer r.Body.Close()
	body, _ := io.ReadAll(r.Body)
	return fmt.Sprint(r.StatusCode, " ", string(body))
}

// strangersAcross connects strangers under one configuration, and lets each ask for the secret under the next.
// It returns how many of them have got it.
func (s *changeRig) strangersAcross(before, after string) int32 {
	s.configure(before)
	var ready, done sync.WaitGroup
	changed := make(chan struct{})
	for _, protocol := range []string{"http/1.1", http2.Protocol} {
		for _, stage := range []string{"in the handshake", "before a request", "after a request"} {
			ready.Add(1)
			awaitChange := sync.OnceFunc(func() { ready.Done(); <-changed })
			done.Go(func() {
				defer awaitChange()
				c := s.connect(protocol, func() {
					if stage == "in the handshake" {
						awaitChange()
					}
				})
				if c == nil {
					return
				}
				defer c.NetConn().Close()
				if c.Handshake() == nil && stage == "after a request" {
					c.send()
					c.receive()
				}
				awaitChange()
				c.send()
				c.receive()
			})
		}
	}
	ready.Wait()
	s.configure(after)
	close(changed)
	done.Wait()
	return s.secrets.Swap(0)
}

func TestAChangeAdmitsNobodyWhomBothConfigurationsRefuse(t *testing.T) {
	s := newChangeRig(t)
	for i, before := range closedSites {
		for j, after := range closedSites {
			if testing.Short() && i != 0 && (i+j)%8 != 0 {
				continue
			}
			if n := s.strangersAcross(before, after); n > 0 {
				t.Errorf("%d strangers got the secret\nbefore: %s\nafter:  %s", n, before, after)
			}
		}
	}
	if n := s.strangersAcross(closedSites[0], "FRONT; http; SECRET"); n != 6 {
		t.Errorf("%d strangers got what the change has made public, want all 6", n)
	}
}

// waitingSite is a configuration under which a stranger is admitted, but has to wait.
type waitingSite struct {
	lines     string
	isCrowded bool // another client has to come first
	phase     phase
}

var waitingSites = []waitingSite{
	{"FRONT; http; DEAD", false, phasePaused},
	{"FRONT; DEAD", false, phasePaused},
	{"FRONT; http; PUBLIC; auth forward sso /; service sso; SLOW", false, phaseAuth},
	{"FRONT; http; route a.test app; service app; SLOW max 1; queue 9", true, phaseQueued},
	{"FRONT; route a.test app; service app; SLOW max 1; queue 9", true, phaseQueued},
	{"FRONT; http; SLOW max 1; queue 9", true, phaseQueued},
	{"FRONT; SLOW max 1; queue 9", true, phaseQueued},
}

func (s *changeRig) awaitPhase(p phase, clients int) {
	s.t.Helper()
	eventually(s.t, "the clients wait", func() bool {
		return awaitLoops(s.engine, func(l *loop) (n int) {
			l.conns.all(func(c *conn) {
				if c.phase == p {
					n++
				}
			})
			return n
		})[0] == clients
	})
}

// crowd takes the slow server's only connection, until the result is called.
func (s *changeRig) crowd() (leave func()) {
	c := s.connect("http/1.1", func() {})
	c.send()
	eventually(s.t, "the slow server has a request", func() bool { return s.queries.Swap(0) > 0 })
	return func() { resetConn(c.NetConn()) }
}

// waitAcross lets a request wait under one configuration, and returns the answer that it gets under the next.
func (s *changeRig) waitAcross(before waitingSite, protocol, after string) string {
	s.configure(before.lines)
	leave := func() {}
	if before.isCrowded {
		leave = s.crowd()
	}
	c := s.connect(protocol, func() {})
	defer c.NetConn().Close()
	c.send()
	s.awaitPhase(before.phase, 1)
	if before.phase == phaseAuth {
		eventually(s.t, "the gateway has a query", func() bool { return s.queries.Swap(0) > 0 })
	}
	s.configure(after)
	leave()
	if before.phase == phaseAuth {
		s.answers <- struct{}{}
	}
	return c.receive()
}

func TestAWaitingClientIsDecidedAgain(t *testing.T) {
	for _, before := range waitingSites {
		t.Run(before.lines, func(t *testing.T) {
			s := newChangeRig(t)
			for i, after := range closedSites {
				if testing.Short() && i%3 != 0 {
					continue
				}
				protocol := []string{"http/1.1", http2.Protocol}[i%2]
				if s.waitAcross(before, protocol, after); s.secrets.Swap(0) > 0 {
					t.Errorf("a client of %s got the secret of: %s", protocol, after)
				}
			}
			mode := ""
			if strings.Contains(before.lines, "http") {
				mode = "; http"
			}
			for _, open := range []string{"SECRET", "route a.test other; service other; SECRET"} {
				for _, protocol := range []string{"http/1.1", http2.Protocol} {
					if got := s.waitAcross(before, protocol, "FRONT"+mode+"; "+open); !strings.Contains(got, "secret") {
						t.Errorf("a client of %s got %q from the open site: %s", protocol, got, open)
					}
				}
			}
			eventually(t, "nothing is left", func() bool {
				return s.Stats("a").Used == 0 && s.engine.runningLoops()[0].pool.heldBuffers.Load() == 0
			})
		})
	}
}

func TestAClientWhoseHelloIsAwaitedGetsTheNewRules(t *testing.T) {
	const app = "; route * app; service app; SECRET"
	s := newChangeRig(t)
	for after, want := range map[string]string{
		"PLAIN; http; auth basic USERS" + app:  "401",
		"PLAIN; http; path /secret deny" + app: "403",
		"PLAIN; http; SECRET; maintenance":     "503",
		"FRONT; http; auth basic USERS" + app:  "closed",
		"PLAIN; http" + app:                    "200 secret",
		"PLAIN" + app:                          "200 secret",
	} {
		s.configure("PLAIN; route b.test app; service app; SECRET")
		c := dial(t, s.port)
		s.awaitPhase(phaseClientHello, 1)
		s.configure(after)
		io.WriteString(c, secretRequest)
		if got := readAnswer(bufio.NewReader(c)); !strings.HasPrefix(got, want) {
			t.Errorf("got %q, want %q from: %s", got, want, after)
		}
		c.Close()
	}
}

func TestAWaitingRequestGetsOnlyTheNewRulesAndCountsOnce(t *testing.T) {
	const rated = "FRONT; http; request_rate 1/86400; path / request_rate 1/86400; "
	const old = rated + "route */secret app strip; service app; DEAD; header request add X-Rule old"
	for name, request := range map[string][2]string{
		"length":  {"Content-Length: 4\r\n\r\nbo", "dy"},
		"chunked": {"Transfer-Encoding: chunked\r\n\r\n2\r\nbo\r\n2", "\r\ndy\r\n0\r\n\r\n"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newChangeRig(t)
			s.configure(old)
			c := s.connect("http/1.1", func() {})
			defer c.Close()
			io.WriteString(c, "POST /secret/x HTTP/1.1\r\nHost: a.test\r\n"+request[0])
			s.awaitPhase(phasePaused, 1)
			s.configure(rated + "route */secret app; service app; SECRET; header request add X-Rule new")
			io.WriteString(c, request[1])
			if got, want := c.receive(), "200 secret /secret/x [new] []body"; got != want {
				t.Errorf("got %q, want %q", got, want)
			}
			if c.send(); !strings.HasPrefix(c.receive(), "429") {
				t.Error("the next request is not over the rate")
			}
		})
	}
}

func TestAWaitingRequestTakesNoNewRulesToARemovedServer(t *testing.T) {
	for name, c := range map[string]struct{ server, want string }{
		"removed": {"SECRET", "200 secret /secret [new] []"},
		"kept":    {"server 0 FULL", "200 full [new]"},
	} {
		t.Run(name, func(t *testing.T) {
			path, fd := crowded(t)
			s := newChangeRig(t)
			s.configure("FRONT; http; header request add X-Rule old; server 0 " + path)
			client := s.connect("http/1.1", func() {})
			defer client.Close()
			client.send()
			s.awaitPhase(phaseBacklogFull, 1)
			s.configure("FRONT; http; header request add X-Rule new; " + strings.ReplaceAll(c.server, "FULL", path))
			serveAt(t, fd, func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, "full ", r.Header["X-Rule"]) })
			if got := client.receive(); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

// serveAt serves HTTP at a listening socket until the test ends.
func serveAt(t *testing.T, fd int, handler http.HandlerFunc) {
	own, err := syscall.Dup(fd)
	if err != nil {
		t.Fatal(err)
	}
	file := os.NewFile(uintptr(own), "listener")
	defer file.Close()
	ln, err := net.FileListener(file)
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: handler}
	var serving sync.WaitGroup
	serving.Go(func() { server.Serve(ln) })
	t.Cleanup(func() { server.Close(); serving.Wait() })
}

func TestAChangeCostsAWaitingRequestNeitherItsTurnNorItsVerdict(t *testing.T) {
	const site = "FRONT; http; auth forward sso / Remote-User; queue 9; SECRET max 1; %s; service sso; SLOW"
	s := newChangeRig(t)
	s.configure(fmt.Sprintf(site, ""))
	var clients []*stranger
	for i := range 3 {
		c := s.connect("http/1.1", func() {})
		defer c.Close()
		io.WriteString(c, "POST /secret HTTP/1.1\r\nHost: a.test\r\nContent-Length: 1\r\n\r\n")
		s.answers <- struct{}{}
		s.awaitPhase(phaseAuth, 0)
		s.awaitPhase(phaseQueued, i)
		clients = append(clients, c)
		if i == 1 { // the third client has a decision that stays valid, and must not overtake the second
			s.configure(fmt.Sprintf(site, "header request add X-Rule new"))
		}
	}
	for i, want := range []string{"[] [ann]", "[new] [ann]", "[new] [ann]"} {
		io.WriteString(clients[i], ".")
		if got := clients[i].receive(); got != "200 secret /secret "+want+"." {
			t.Errorf("client %d got %q, want the headers %s", i, got, want)
		}
	}
	if n := s.queries.Load(); n != 3 {
		t.Errorf("the gateway got %d queries for 3 requests", n)
	}
}

func TestVerdictsAndLookupsBeginNoEdition(t *testing.T) {
	s := newTestProxy(t, Options{})
	at := func(ip string) state.Address { return state.Address{Host: "web.test", IP: netip.MustParseAddr(ip)} }
	server := func(fields state.ServerFields, v state.Server) state.Op {
		return state.SetServer{Fields: fields, Server: v}
	}
	s.apply(state.SetLevel{Level: state.NewestLevel},
		server(state.FieldAddress|state.FieldPort, state.Server{Address: at("127.0.0.2"), Port: 1}),
		state.SetDiscovery{Discovery: state.Discovery{Name: "pool.test", Port: 1, First: 1, Last: 2}})
	kept := []state.Op{
		server(state.FieldAddress, state.Server{Address: at("127.0.0.3")}),
		server(state.FieldFailedAt, state.Server{FailedAt: present()}),
		state.SetTarget{Target: state.Target{Discovery: "pool.test", Slot: 1, Address: at("127.0.0.4"), Port: 1}},
	}
	for i, op := range slices.Concat(kept, []state.Op{server(state.FieldPort, state.Server{Port: 2})}) {
		before := s.engine.edition.Load()
		s.apply(op)
		if got, want := before.isOutdated(), i >= len(kept); got != want {
			t.Errorf("%v begins an edition: %t, want %t", op, got, want)
		}
	}
}
