package proxy

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pen/proxy/internal/certs/certtest"
	"pen/state"
)

// callRig is a service whose one server is Go's, which reopens its connection's window only as its
// handlers read, and ends a connection for a head that is much too large.
type callRig struct {
	*testProxy
	running atomic.Int32 // handlers
	links   atomic.Int32 // connections that the server has accepted
}

type callOptions struct {
	memory  int64
	streams int // the server's limit; 0: its default
	tls     bool
	proxyIn bool // the server expects a PROXY header
}

type linkKey struct{}

func newCallRig(t *testing.T, o callOptions) *callRig {
	needNativeSockets(t) // for calls to share a connection
	ln, err := net.Listen("tcp", loopback)
	if err != nil {
		t.Fatal(err)
	}
	s := &callRig{testProxy: newUnstartedProxy(t, Options{Memory: o.memory}, 0, ln.Addr().String())}
	s.apply(state.SetLevel{Level: state.NewestLevel})
	s.set(state.OptHTTP, state.Bool(true))
	if o.proxyIn {
		ln = skipsFirstLine{ln}
		s.set(state.OptProxyOut, state.Int(int(state.ProxyV1)))
	}
	if o.tls {
		pair := certtest.NewAuthority(t, "root", nil).Issue("localhost").Pair()
		ln = tls.NewListener(ln, &tls.Config{Certificates: []tls.Certificate{pair}, NextProtos: httpProtocols})
		s.set(state.OptServerTLS, state.Int(int(state.ServerTLSInsecure)))
	}
	server := &http.Server{
		Handler:        http.HandlerFunc(s.serve),
		Protocols:      new(http.Protocols),
		HTTP2:          &http.HTTP2Config{MaxConcurrentStreams: o.streams},
		MaxHeaderBytes: 2000,
		ErrorLog:       log.New(io.Discard, "", 0),
		ConnContext: func(ctx context.Context, _ net.Conn) context.Context {
			return context.WithValue(ctx, linkKey{}, int(s.links.Add(1)))
		},
	}
	server.Protocols.SetHTTP2(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	var serving sync.WaitGroup
	serving.Go(func() { server.Serve(ln) })
	t.Cleanup(func() { server.Close(); serving.Wait() })
	s.start()
	return s
}

type skipsFirstLine struct{ net.Listener }

func (l skipsFirstLine) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	for b := []byte{0}; err == nil && b[0] != '\n'; {
		if _, err := c.Read(b); err != nil {
			break
		}
	}
	return c, err
}

func (s *callRig) serve(w http.ResponseWriter, r *http.Request) {
	s.running.Add(1)
	defer s.running.Add(-1)
	huge := strings.Repeat("~", 1<<20)
	if r.URL.Path == "/huge-head" {
		w.Header().Set("X-Huge", huge)
	}
	w.Header().Set("X-Link", fmt.Sprint(r.Context().Value(linkKey{})))
	flusher := w.(http.Flusher)
	flusher.Flush()
	switch r.URL.Path {
	case "/huge-trailer":
		w.Header().Set(http.TrailerPrefix+"X-Huge", huge)
	case "/deaf":
		<-r.Context().Done()
	case "/endless":
		endless(w, r)
	case "/echo":
		for b := make([]byte, 4096); ; {
			n, err := r.Body.Read(b)
			w.Write(b[:n])
			flusher.Flush()
			if err != nil {
				return
			}
		}
	}
}

// grpcClient is one connection of a gRPC client. It repeats nothing, so each refusal shows.
type grpcClient struct {
	t testing.TB
	*http.ClientConn
}

func (s *testProxy) grpcClient() grpcClient {
	transport := &http.Transport{Protocols: new(http.Protocols), HTTP2: &http.HTTP2Config{MaxReceiveBufferPerStream: 64 << 10}}
	transport.Protocols.SetUnencryptedHTTP2(true)
	c, err := transport.NewClientConn(s.t.Context(), "http", s.Address(""))
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { c.Close() })
	return grpcClient{s.t, c}
}

func (c grpcClient) send(path string, body io.Reader, more ...string) (*http.Response, error) {
	ctx, cancel := context.WithTimeout(c.t.Context(), hangs)
	c.t.Cleanup(cancel)
	r, _ := http.NewRequestWithContext(ctx, http.MethodPost, "http://localhost"+path, body)
	r.Header = http.Header{"Content-Type": {"application/grpc"}, "X-Forwarded-For": {ann}, "X-More": more}
	return c.RoundTrip(r)
}

func (c grpcClient) unary(path, body string, more ...string) string {
	return c.result(path, strings.NewReader(body), more...)
}

// result returns the status and the body of a call's response, or its error.
func (c grpcClient) result(path string, body io.Reader, more ...string) string {
	r, err := c.send(path, body, more...)
	if err != nil {
		return "error: " + err.Error()
	}
	defer r.Body.Close()
	got, err := io.ReadAll(r.Body)
	if err != nil {
		return "error: " + err.Error()
	}
	return fmt.Sprintf("%d %s", r.StatusCode, got)
}

// openCall is a call of which both directions are open.
type openCall struct {
	t    testing.TB
	link int // the number of its connection at the server
	up   *io.PipeWriter
	down io.ReadCloser
}

func (c grpcClient) open(path string) openCall {
	c.t.Helper()
	body, up := io.Pipe()
	r, err := c.send(path, body) //nolint:bodyclose // see cancel
	if err != nil || r.StatusCode != http.StatusOK {
		c.t.Fatalf("%s: got %v, %v, want status 200", path, r, err)
	}
	link, _ := strconv.Atoi(r.Header.Get("X-Link"))
	call := openCall{c.t, link, up, r.Body}
	c.t.Cleanup(call.cancel)
	return call
}

func (c openCall) cancel() {
	c.up.CloseWithError(context.Canceled)
	c.down.Close()
}

// echoes checks that a call to /echo works for so many bytes.
func (c openCall) echoes(size int) {
	c.t.Helper()
	sent := random(size)
	var writing sync.WaitGroup
	defer writing.Wait()
	writing.Go(func() { c.up.Write(sent) })
	got := make([]byte, size)
	if n, err := io.ReadFull(c.down, got); err != nil || string(got) != string(sent) {
		c.up.Close()
		c.t.Fatalf("got %d bytes and %v, want the echo of %d", n, err, size)
	}
}

// end completes a call to /echo.
func (c openCall) end() {
	c.t.Helper()
	c.up.Close()
	if rest, err := io.ReadAll(c.down); err != nil || len(rest) > 0 {
		c.t.Fatalf("got %d further bytes and %v, want the end", len(rest), err)
	}
}

// flood writes to a call until it is cancelled, and returns when its bytes wait in the proxy.
func (s *callRig) flood(c openCall) {
	var taken atomic.Int64
	var writing sync.WaitGroup
	s.t.Cleanup(func() { c.cancel(); writing.Wait() })
	writing.Go(func() {
		for block := make([]byte, 16<<10); ; taken.Add(int64(len(block))) {
			if _, err := c.up.Write(block); err != nil {
				return
			}
		}
	})
	eventually(s.t, "the upload waits", func() bool {
		return taken.Load() > 800<<10 && callLoops(s.engine, func(l *loop) (waits bool) {
			l.conns.all(func(c *conn) { waits = waits || c.half[clientSide].pending != nil })
			return waits
		})[0]
	})
}

func TestOnlyOneClientsCallsShareAConnection(t *testing.T) {
	reuse := func(s *testProxy) { s.set(state.OptHTTPReuse, state.Bool(true)) }
	for name, c := range map[string]struct {
		options callOptions
		set     func(*testProxy)
		links   int // for the six calls of one client
	}{
		"by default":                 {callOptions{}, func(*testProxy) {}, 1},
		"http_reuse":                 {callOptions{}, reuse, 1},
		"ssl_servers":                {callOptions{tls: true}, reuse, 1},
		"proxy_out":                  {callOptions{proxyIn: true}, reuse, 1},
		"a trusted proxy":            {callOptions{}, (*testProxy).behindCDN, 1},
		"a trusted proxy, proxy_out": {callOptions{proxyIn: true}, (*testProxy).behindCDN, 6},
		"two streams at the server":  {callOptions{streams: 2}, reuse, 3},
	} {
		t.Run(name, func(t *testing.T) {
			s := newCallRig(t, c.options)
			c.set(s.testProxy)
			clients := []grpcClient{s.grpcClient(), s.grpcClient()}
			owners := map[int]int{}
			var calls []openCall
			for i := range 12 {
				call := clients[i%2].open("/echo")
				if owner, used := owners[call.link]; used && owner != i%2 {
					t.Errorf("connection %d carries calls of both clients", call.link)
				}
				owners[call.link] = i % 2
				calls = append(calls, call)
			}
			if got := s.Servers("")[0].Conns; len(owners) != 2*c.links || got != len(calls) {
				t.Errorf("got %d connections that count as %d, want %d and %d", len(owners), got, 2*c.links, len(calls))
			}
			for _, call := range calls {
				call.echoes(100)
				call.end()
			}
		})
	}
}

// callHarms are what a client can do to one of its calls. Each returns when it has had its effect.
var callHarms = map[string]func(*callRig, grpcClient){
	"unread downloads": func(s *callRig, c grpcClient) {
		for range 5 {
			c.open("/endless")
		}
		eventually(s.t, "the downloads wait", func() bool { return s.Buffers().Bytes > 5*bufferSize/2 })
	},
	"an unread upload": func(s *callRig, c grpcClient) { s.flood(c.open("/deaf")) },
	"cancellations": func(s *callRig, c grpcClient) {
		before := s.running.Load()
		for range 150 {
			c.open("/deaf").cancel()
		}
		eventually(s.t, "the handlers have ended", func() bool { return s.running.Load() == before })
	},
	"an oversized head": func(s *callRig, c grpcClient) {
		for _, size := range []int{6000, 60_000} {
			if got := c.unary("/echo", "", strings.Repeat("~", size)); strings.HasPrefix(got, "200") {
				s.t.Errorf("got %q, want a failure", got)
			}
		}
	},
	"an oversized response head": func(s *callRig, c grpcClient) {
		if got := c.unary("/huge-head", ""); !strings.HasPrefix(got, "502") {
			s.t.Errorf("got %q, want status 502", got)
		}
	},
	"an oversized trailer": func(s *callRig, c grpcClient) {
		if got := c.unary("/huge-trailer", ""); strings.HasPrefix(got, "200") {
			s.t.Errorf("got %q, want a failure", got)
		}
	},
}

func TestACallHarmsNoOther(t *testing.T) {
	for name, harm := range callHarms {
		t.Run(name, func(t *testing.T) {
			s := newCallRig(t, callOptions{memory: 1 << 30})
			s.set(state.OptHTTPReuse, state.Bool(true))
			same, other := s.grpcClient(), s.grpcClient()
			calls := []openCall{same.open("/echo"), other.open("/echo")}
			harm(s, same)
			for _, call := range append(calls, same.open("/echo"), other.open("/echo")) {
				call.echoes(1200 << 10)
				call.end()
			}
		})
	}
}

func TestOnlyAnUnharmedConnectionGoesToAnotherClient(t *testing.T) {
	run := func(t *testing.T, use func(*callRig, grpcClient), wantSame bool) {
		s := newCallRig(t, callOptions{memory: 1 << 30})
		s.set(state.OptHTTPReuse, state.Bool(true))
		former := s.grpcClient()
		last := former.open("/echo")
		use(s, former)
		last.end()
		former.Close()
		eventually(t, "the client has left", func() bool { return s.Stats("").Used == 0 })
		next := s.grpcClient().open("/echo")
		if same := next.link == last.link; same != wantSame {
			t.Errorf("the next client has the same connection: got %t, want %t", same, wantSame)
		}
		next.echoes(1200 << 10)
	}
	for name, harm := range callHarms {
		t.Run(name, func(t *testing.T) { run(t, harm, name == "an oversized head") }) // that has had its own
	}
	t.Run("complete calls", func(t *testing.T) {
		run(t, func(_ *callRig, c grpcClient) { atOnce(20, func() { c.unary("/echo", "text") }) }, true)
	})
}

func TestAQuietCallOutlivesStalledOnesOnItsConnection(t *testing.T) {
	s := newCallRig(t, callOptions{memory: 16 << 20})
	c := s.grpcClient()
	quiet := c.open("/echo")
	for i := 0; i < 100 && s.Buffers().Resets < 3; i++ {
		c.open("/endless")
	}
	eventually(t, "the budget has reset calls", func() bool { return s.Buffers().Resets > 0 })
	quiet.echoes(100)
}

func TestABurstOfCallsRespectsTheServersLimit(t *testing.T) {
	s := newCallRig(t, callOptions{streams: 3})
	c := s.grpcClient()
	atOnce(60, func() {
		if got := c.unary("/echo", "text"); got != "200 text" {
			t.Errorf("got %q, want the echo", got)
		}
	})
	if got := s.Stats("").HTTP.Repeated; got > 3 { // Go's server may count a stream for a moment after its end
		t.Errorf("%d calls were refused and repeated", got)
	}
}

// A firewall may have forgotten such a connection.
func TestACallDoesNotJoinALongOne(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for serverIdleTime")
	}
	s := newCallRig(t, callOptions{})
	c := s.grpcClient()
	long := c.open("/echo")
	time.Sleep(serverIdleTime + 2*tickLength)
	long.echoes(1)
	young := c.open("/echo")
	if young.link == long.link {
		t.Error("the call has joined the long one")
	}
	if c.open("/echo").link != young.link {
		t.Error("the call has not joined the young one")
	}
}
