package proxy

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"pen/proxy/internal/certs/certtest"
	"pen/state"
)

// rigProtocol is one way in which requests pass through pen.
type rigProtocol struct {
	name             string
	tls, http2, grpc bool
	serverTLS        bool // ssl_servers
}

var rigProtocols = []rigProtocol{
	{name: "HTTP1"},
	{name: "HTTP1 with TLS", tls: true},
	{name: "HTTP2", tls: true, http2: true},
	{name: "gRPC without TLS", http2: true, grpc: true},
	{name: "HTTP1 to TLS servers", serverTLS: true},
	{name: "HTTP2 to TLS servers", tls: true, http2: true, serverTLS: true},
	{name: "gRPC to TLS servers", http2: true, grpc: true, serverTLS: true},
}

// httpRig is where an httpScenario runs: a service with `http`, its two servers, and one client. The
// client gets an error whenever pen closes one of its connections. One more listener is prepared and has
// no service, so that every scenario meets a change that is half done.
type httpRig struct {
	*safe
	protocol rigProtocol
	reuse    bool // http_reuse
	sites    [2]*rigSite
	client   http.RoundTripper

	requests context.Context
	cancel   context.CancelFunc
	finished chan struct{}
	finish   func() // lets the servers go on with /stream and /later
}

// newHTTPRig gives each server that max, unless it is 0.
func newHTTPRig(t *testing.T, protocol rigProtocol, limit int, reuse bool) *httpRig {
	s := &httpRig{protocol: protocol, reuse: reuse, finished: make(chan struct{})}
	issued := func(*state.View) Issued { return Issued{HTTPChallenges: map[string]string{"token": "token.key"}} }
	s.safe = &safe{testProxy: newUnstartedProxy(t, Options{Loops: 2, Issued: issued}, 0), root: certtest.NewAuthority(t, "root", nil)}
	s.midChange = true
	s.finish = sync.OnceFunc(func() { close(s.finished) })
	s.requests, s.cancel = context.WithTimeout(t.Context(), hangs)
	s.apply(state.SetLevel{Level: state.NewestLevel})
	s.set(state.OptHTTP, state.Bool(true))
	s.set(state.OptHTTPReuse, state.Bool(reuse))
	if protocol.tls {
		s.text(state.OptTLSCertificate, certtest.WriteFile(t, t.TempDir(), "cert.pem", s.root.Issue("localhost").Both()))
	}
	s.secureServers("")
	for i, name := range []string{"a", "b"} {
		s.sites[i] = s.newSite(name)
		s.sites[i].index = i
		s.server(i, s.sites[i].address, nil)
	}
	s.limit(limit)
	s.start()
	s.client = s.newClient()
	return s
}

// secureServers sets ssl_servers in a service, if the protocol has it.
func (s *httpRig) secureServers(service string) {
	if s.protocol.serverTLS {
		s.apply(state.Set{Service: service, Option: state.OptServerTLS, Value: state.Int(int(state.ServerTLSInsecure))})
	}
}

func (s *httpRig) route(pattern, service string, servers ...string) {
	s.safe.route(pattern, service, servers...)
	s.secureServers(service)
}

// newClient returns a client with connections of its own.
func (s *httpRig) newClient() http.RoundTripper {
	if !s.protocol.http2 {
		return &plainClient{dial: s.connect}
	}
	tr := &http.Transport{Protocols: new(http.Protocols), DisableCompression: true}
	tr.Protocols.SetHTTP2(true)
	tr.Protocols.SetUnencryptedHTTP2(true)
	tr.DialContext = func(context.Context, string, string) (net.Conn, error) { return s.connect(s.requests) }
	tr.DialTLSContext = tr.DialContext
	conn, err := tr.NewClientConn(s.requests, s.scheme(), "localhost:443")
	if err != nil {
		s.t.Fatal(err)
	}
	context.AfterFunc(s.requests, func() { conn.Close() })
	return conn
}

func (s *httpRig) scheme() string {
	if s.protocol.tls {
		return "https"
	}
	return "http"
}

func (s *httpRig) connect(ctx context.Context) (net.Conn, error) {
	if !s.protocol.tls {
		return new(net.Dialer).DialContext(ctx, "tcp", s.Address(""))
	}
	dialer := tls.Dialer{Config: s.safe.client()}
	if s.protocol.http2 {
		dialer.Config.NextProtos = []string{"h2"}
	}
	return dialer.DialContext(ctx, "tcp", s.Address(""))
}

// end lets the client leave, after which pen must hold nothing.
func (s *httpRig) end() {
	s.cancel()
	eventually(s.t, "slots given back", func() bool {
		return s.Stats("").Used == 0 && s.frontend("").conns.Load() == 0 &&
			!slices.ContainsFunc(s.Servers(""), func(v ServerStats) bool { return v.Conns != 0 })
	})
}

// rigSite is a web server, which also speaks HTTP/2 without TLS, as gRPC servers do.
type rigSite struct {
	name, address string
	index         int
	sick          atomic.Bool                 // it fails its checks
	held          atomic.Int32                // requests that wait for httpRig.finish
	conns         atomic.Int32                // open connections
	crashes       atomic.Int32                // requests for /crash, of which the first gets no response
	latest        atomic.Pointer[net.TCPConn] // of the latest request
}

func (s *httpRig) newSite(name string) *rigSite {
	ln, err := net.Listen("tcp", loopback)
	if err != nil {
		s.t.Fatal(err)
	}
	if s.protocol.serverTLS {
		ln = tls.NewListener(ln, &tls.Config{Certificates: []tls.Certificate{s.root.Issue("localhost").Pair()}, NextProtos: httpProtocols})
	}
	v := &rigSite{name: name, address: ln.Addr().String()}
	srv := &http.Server{
		Handler:   http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { v.serve(w, r, s.finished) }),
		Protocols: new(http.Protocols), HTTP2: &http.HTTP2Config{MaxReceiveBufferPerStream: 64 << 10, MaxReceiveBufferPerConnection: 16 << 20},
		ConnContext: func(ctx context.Context, c net.Conn) context.Context { return context.WithValue(ctx, socketKey{}, c) },
		ConnState: func(_ net.Conn, to http.ConnState) {
			v.conns.Add(map[http.ConnState]int32{http.StateNew: 1, http.StateClosed: -1}[to])
		},
	}
	srv.Protocols.SetHTTP1(true)
	srv.Protocols.SetHTTP2(true)
	srv.Protocols.SetUnencryptedHTTP2(true)
	var serving sync.WaitGroup
	serving.Go(func() { srv.Serve(ln) })
	s.t.Cleanup(func() { s.finish(); srv.Close(); serving.Wait() })
	return v
}

// socketKey finds a request's connection in its context.
type socketKey struct{}

// serve answers as the path says, and otherwise with the site's name.
func (v *rigSite) serve(w http.ResponseWriter, r *http.Request, finished <-chan struct{}) {
	hold := func() {
		v.held.Add(1)
		defer v.held.Add(-1)
		select {
		case <-finished:
		case <-r.Context().Done():
		}
	}
	conn := r.Context().Value(socketKey{}).(net.Conn)
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn()
	}
	v.latest.Store(conn.(*net.TCPConn))
	path, later := strings.CutPrefix(r.URL.Path, "/later")
	if later {
		hold()
	}
	body, _ := io.ReadAll(r.Body)
	switch what, rest, _ := strings.Cut(path[1:], "/"); what {
	case "health":
		if v.sick.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	case "head":
		fmt.Fprint(w, r.RequestURI, " ", r.Header["X-Forwarded-For"])
	case "fields":
		for name := range strings.SplitSeq(rest, "/") {
			fmt.Fprint(w, r.Header.Values(name))
		}
	case "peer":
		io.WriteString(w, r.RemoteAddr)
	case "challenge":
		w.Header().Set("WWW-Authenticate", "Basic realm=x, Negotiate")
		io.WriteString(w, r.RemoteAddr)
	case "gateway":
		serveGateway(w, r)
	case "raw":
		serveRaw(w, rest)
	case "crash":
		if rest == "reset" {
			setResetOnClose(conn)
		}
		if v.crashes.Add(1) == 1 {
			conn.Close()
		}
	case "status":
		status, _ := strconv.Atoi(rest)
		w.WriteHeader(status)
	case "echo":
		w.Write(body)
	case "size":
		fmt.Fprint(w, len(body))
	case "cut":
		io.WriteString(w, "half")
		w.(http.Flusher).Flush()
		panic(http.ErrAbortHandler)
	case "stream":
		w.Header().Set("Content-Type", "text/event-stream")
		io.WriteString(w, firstEvent)
		w.(http.Flusher).Flush()
		hold()
		fallthrough
	default:
		io.WriteString(w, v.name)
	}
}

const firstEvent = "data: 1\n\n"

func (s *httpRig) send(method, target string, body io.Reader, header ...string) (*http.Response, error) {
	request, err := http.NewRequestWithContext(s.requests, method, s.scheme()+"://localhost"+target, body)
	if err != nil {
		return nil, err
	}
	for i := 0; i < len(header); i += 2 {
		if header[i] == "Host" {
			request.Host = header[i+1]
		} else {
			request.Header.Add(header[i], header[i+1])
		}
	}
	if s.protocol.grpc {
		request.Header.Set("Content-Type", "application/grpc")
	}
	return s.client.RoundTrip(request)
}

// do returns the status and the body of the response, or "error", "refused" or "no answer".
func (s *httpRig) do(method, target string, body io.Reader, header ...string) string {
	var text []byte
	r, err := s.send(method, target, body, header...)
	if err == nil {
		defer r.Body.Close()
		text, err = io.ReadAll(r.Body)
	}
	switch {
	case err == nil:
		return fmt.Sprintf("%d %s", r.StatusCode, text)
	case s.requests.Err() != nil:
		s.t.Errorf("%s %s: %v", method, target, err)
		return "no answer"
	case strings.Contains(err.Error(), "REFUSED_STREAM"):
		return "refused"
	}
	s.t.Logf("%s %s: %v", method, target, err)
	return "error"
}

// stream opens an event stream and reads its first event. After finish the site's name follows.
func (s *httpRig) stream() io.ReadCloser {
	r, err := s.send("GET", "/stream", nil)
	if err != nil {
		s.t.Errorf("event stream: %v", err)
		return http.NoBody
	}
	first := make([]byte, len(firstEvent))
	if _, err := io.ReadFull(r.Body, first); err != nil || string(first) != firstEvent {
		s.t.Errorf("event stream: %s, %q, %v; want the first event", r.Status, first, err)
	}
	return r.Body
}

// own returns the site that serves the client now.
func (s *httpRig) own() *rigSite {
	s.t.Helper()
	got := s.do("GET", "/", nil)
	i := slices.IndexFunc(s.sites[:], func(v *rigSite) bool { return got == "200 "+v.name })
	if i < 0 {
		s.t.Fatalf("got %q, want the name of a site", got)
	}
	return s.sites[i]
}

func (s *httpRig) other(v *rigSite) *rigSite { return s.sites[1-v.index] }

func (s *httpRig) want(got, want string) {
	s.t.Helper()
	if got != want {
		s.t.Errorf("got %q, want %q", got, want)
	}
}

func (s *httpRig) wantServer(v *rigSite) {
	s.t.Helper()
	s.want(s.do("GET", "/", nil), "200 "+v.name)
}

// limit gives both servers that max.
func (s *httpRig) limit(conns int) {
	for _, v := range s.sites {
		s.apply(state.SetServer{Index: v.index, Fields: state.FieldSoft, Server: state.Server{Soft: conns}})
	}
}

// fill leaves only the first server, with a queue, and takes its one slot with an event stream.
func (s *httpRig) fill() io.ReadCloser {
	s.limit(1)
	s.setState(s.sites[1], state.Maint)
	s.set(state.OptQueue, state.Int(10))
	return s.stream()
}

func (s *httpRig) setState(v *rigSite, wanted state.ServerState) {
	s.apply(state.SetServer{Index: v.index, Fields: state.FieldState, Server: state.Server{State: wanted}})
}

// sicken returns when v is down by its checks.
func (s *httpRig) sicken(v *rigSite) {
	v.sick.Store(true)
	s.apply(
		state.Set{Option: state.OptHealthInterval, Value: state.Int(100)},
		state.Set{Option: state.OptHealthTimeout, Value: state.Int(30_000)},
		state.Set{Option: state.OptHealth, Value: state.Text("http /health")},
	)
	eventually(s.t, v.name+" is down", func() bool { return s.machine.View().Services[0].Servers[v.index].Down.Since != 0 })
}

// awaitUnused returns when v has no connections, by its own count and by the one that `wait` reads.
func (s *httpRig) awaitUnused(v *rigSite) {
	s.t.Helper()
	eventually(s.t, "no connections to "+v.name, func() bool {
		counted := s.Servers("")
		return v.conns.Load() == 0 && (v.index >= len(counted) || counted[v.index].Conns == 0 || s.other(v).address == s.addressOf(v.index))
	})
}

// addressOf returns the address in a slot of the service.
func (s *httpRig) addressOf(index int) string {
	v := s.machine.View().Services[0].Servers[index]
	return net.JoinHostPort(v.Host, strconv.Itoa(int(v.Port)))
}

// atOnce runs do n times at once.
func atOnce(n int, do func()) {
	var running sync.WaitGroup
	for range n {
		running.Go(do)
	}
	running.Wait()
}

// pools reports whether the server connections wait in a pool between two requests.
func (s *httpRig) pools() bool { return s.reuse || s.protocol.http2 }

// awaitIdle returns when the connection of the last request has arrived there.
func (s *httpRig) awaitIdle() {
	s.t.Helper()
	eventually(s.t, "an idle server connection", func() bool { return !s.pools() || s.Stats("").HTTP.IdleConns > 0 })
}

// peer returns from where the site gets a request.
func (s *httpRig) peer() string {
	defer s.awaitIdle()
	return s.do("GET", "/peer", nil)
}

// wantShared checks whether other clients get the server connection of a request. There are several,
// since each loop has its own pool.
func (s *httpRig) wantShared(want bool, target string, header ...string) {
	s.t.Helper()
	seen, shared := map[string]bool{}, false
	for range 4 {
		idle := s.Stats("").HTTP.IdleConns
		peer := s.do("GET", target, nil, header...)
		if !strings.HasPrefix(peer, "200 127.") {
			s.t.Fatalf("got %q, want an address", peer)
		}
		if shared = shared || seen[peer]; want && !seen[peer] {
			eventually(s.t, "one more idle connection", func() bool { return s.Stats("").HTTP.IdleConns > idle })
		}
		seen[peer], s.client = true, s.newClient()
	}
	if shared != want {
		s.t.Errorf("shared: got %t, want %t: %v", shared, want, seen)
	}
}
