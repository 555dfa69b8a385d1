package proxy

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"pen/proxy/internal/sock"
	"pen/state"
	"pen/test/lib/poll"
)

// testProxy is a proxy that runs on loopback over a real state machine. When its
// test ends, nothing of it may be left: no goroutine and no descriptor.
type testProxy struct {
	t       testing.TB
	machine *state.Machine
	mu      sync.Mutex // one change at a time
	*Proxy
	stop     func() error // ends Run
	local    Local        // guarded by mu
	dialsTLS bool
	conns    int // connection slots, if not as in the state, where they are never few

	// midChange keeps a listener prepared that no Configure gives a service. It is set before start.
	midChange bool
}

// view returns the view that the proxy should have.
func (s *testProxy) view() *state.View {
	view := *s.machine.View()
	view.Services = slices.Clone(view.Services)
	for i, service := range view.Services {
		if s.conns > 0 {
			few := *service
			few.ConnMax = s.conns
			view.Services[i] = &few
		}
	}
	return &view
}

// newTestProxy starts a proxy that listens on a free port of 127.0.0.1 and has the
// given servers.
func newTestProxy(t testing.TB, opts Options, servers ...string) *testProxy {
	t.Helper()
	s := newUnstartedProxy(t, opts, 0, servers...)
	s.start()
	return s
}

// newSmall starts a proxy with so few connection slots.
func newSmall(t testing.TB, opts Options, conns int, servers ...string) *testProxy {
	t.Helper()
	s := newUnstartedProxy(t, opts, conns, servers...)
	s.start()
	return s
}

// newUnstartedProxy is newTestProxy without Run.
func newUnstartedProxy(t testing.TB, opts Options, conns int, servers ...string) *testProxy {
	t.Helper()
	s := &testProxy{t: t, machine: state.New(), conns: conns, local: Local{Virtual: opts.Virtual}}
	if opts.Loops == 0 {
		opts.Loops = 1
	}
	if opts.patience == 0 {
		opts.patience = 200 * time.Millisecond
	}
	if opts.Log == nil {
		opts.Log = slog.New(slog.NewTextHandler(t.Output(), nil))
	}
	opts.Propose = func(_ context.Context, c state.Command) (state.Result, error) {
		s.mu.Lock()
		defer s.mu.Unlock()
		r := s.machine.Apply(c)
		return r, errors.Join(r.Err, s.Configure(s.view()))
	}
	s.Proxy = New(opts)
	checkLeaks(t)
	s.listen("127.0.0.1:0")
	for i, at := range servers {
		s.server(i, at, nil)
	}
	return s
}

func (s *testProxy) Prepare(v *state.View) error { return s.Proxy.Prepare(v, s.local) }

func (s *testProxy) Configure(v *state.View) error {
	if err := s.Proxy.Configure(v, s.local); err != nil || !s.midChange {
		return err
	}
	return s.prepareExtraPort(v)
}

// prepareExtraPort leaves the proxy as it is while a change that adds a service to v is being saved.
// It prepares no files or certificates, which the next Configure would use instead of reading them.
func (s *testProxy) prepareExtraPort(v *state.View) error {
	next, err := v.Preview(state.Command{Ops: []state.Op{
		state.AddService{Service: "unsaved"},
		state.Set{Service: "unsaved", Option: state.OptListen, Value: state.Bind(listenOn("127.0.0.1:0"))},
	}})
	if err != nil {
		return err
	}
	s.Proxy.mu.Lock()
	defer s.Proxy.mu.Unlock()
	if s.closed {
		return nil
	}
	return s.prepareListeners(next)
}

// setLocal applies the present view with other local settings.
func (s *testProxy) setLocal(l Local) {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.local = l
	if err := s.Configure(s.view()); err != nil {
		s.t.Fatal(err)
	}
}

// leave leaves so few places from the next change on.
func (s *testProxy) leave(conns int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.conns = conns
}

// start runs the proxy until the test ends.
func (s *testProxy) start() {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	s.stop = sync.OnceValue(func() error { cancel(); return <-done })
	s.t.Cleanup(func() {
		s.checkQueued()
		if err := s.stop(); err != nil {
			s.t.Errorf("Run = %v, want nil", err)
		}
	})
}

// apply changes the state and the proxy.
func (s *testProxy) apply(ops ...state.Op) {
	s.t.Helper()
	if _, err := s.opts.Propose(s.t.Context(), state.Command{Time: state.At(time.Now()), Ops: ops}); err != nil {
		s.t.Fatalf("%v: %v", ops, err)
	}
}

func (s *testProxy) set(o state.Option, v state.Value) {
	s.t.Helper()
	s.apply(state.Set{Option: o, Value: v})
}

func listenOn(text string) state.Listen {
	l := state.Listen{Text: text}
	if l.Path() == "" {
		l.Addr = netip.MustParseAddrPort(text)
	}
	return l
}

func (s *testProxy) listen(text string) {
	s.t.Helper()
	s.set(state.OptListen, state.Bind(listenOn(text)))
}

// server makes slot i the server at an address or path.
func (s *testProxy) server(i int, at string, more func(*state.SetServer)) {
	s.t.Helper()
	op := state.SetServer{Index: i, Fields: state.FieldAddress | state.FieldPort}
	if strings.HasPrefix(at, "/") {
		op.Server.Host = at
	} else {
		ap := netip.MustParseAddrPort(at)
		op.Server.Host, op.Server.IP, op.Server.Port = ap.Addr().String(), ap.Addr(), ap.Port()
	}
	if more != nil {
		more(&op)
	}
	s.apply(op)
}

// dial connects as a client.
func (s *testProxy) dial() duplex {
	c := dial(s.t, s.Address(""))
	if s.dialsTLS {
		return duplexTLS{c, tls.Client(c, &tls.Config{InsecureSkipVerify: true})}
	}
	return c
}

// duplexTLS is a duplex that talks TLS.
type duplexTLS struct {
	duplex
	secure *tls.Conn
}

func (d duplexTLS) SetLinger(n int) error       { return d.duplex.(*net.TCPConn).SetLinger(n) }
func (d duplexTLS) Read(b []byte) (int, error)  { return d.secure.Read(b) }
func (d duplexTLS) Write(b []byte) (int, error) { return d.secure.Write(b) }
func (d duplexTLS) CloseWrite() error {
	return errors.Join(d.secure.CloseWrite(), d.duplex.CloseWrite())
}

// duplex is a stream that can be closed by halves.
type duplex interface {
	net.Conn
	CloseWrite() error
	CloseRead() error
	SyscallConn() (syscall.RawConn, error)
	SetReadBuffer(int) error
	SetWriteBuffer(int) error
}

// hangs is how long something takes that never ends. On a machine with much else to do other things
// take their time, too.
const hangs = time.Minute

// dial connects to an address or path. Whatever hangs fails.
func dial(t testing.TB, at string) duplex {
	t.Helper()
	network := "tcp"
	if strings.HasPrefix(at, "/") {
		network = "unix"
	}
	c, err := net.DialTimeout(network, at, hangs)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	c.SetDeadline(time.Now().Add(hangs))
	return c.(duplex)
}

// startServer serves each connection with serve until the test ends, and returns
// its address.
func startServer(t testing.TB, at string, serve func(duplex)) string {
	t.Helper()
	network := "tcp"
	if strings.HasPrefix(at, "/") {
		network = "unix"
	}
	l, err := net.Listen(network, at)
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	var mu sync.Mutex
	var open []net.Conn
	wg.Go(func() {
		for {
			c, err := l.Accept()
			if errors.Is(err, unix.EMFILE) { // also when nobody has come
				time.Sleep(5 * time.Millisecond)
				continue
			}
			if err != nil {
				return
			}
			mu.Lock()
			open = append(open, c)
			mu.Unlock()
			wg.Go(func() {
				defer c.Close()
				c.SetDeadline(time.Now().Add(2 * hangs))
				serve(c.(duplex))
			})
		}
	})
	t.Cleanup(func() {
		l.Close()
		mu.Lock()
		for _, c := range open {
			c.Close()
		}
		mu.Unlock()
		wg.Wait()
	})
	return l.Addr().String()
}

// echo sends back what it gets, and ends when the other side does.
func echo(c duplex) {
	io.Copy(struct{ io.Writer }{c}, c)
	c.CloseWrite()
}

// name answers with a word and closes.
func name(word string) func(duplex) {
	return func(c duplex) { io.WriteString(c, word) }
}

const loopback = "127.0.0.1:0"

// refusing returns an address where nobody listens, and which nobody else is given.
func refusing(t testing.TB) string {
	t.Helper()
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { unix.Close(fd) })
	at := &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}
	if err := errors.Join(unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1), unix.Bind(fd, at)); err != nil {
		t.Fatal(err)
	}
	name, err := unix.Getsockname(fd)
	if err != nil {
		t.Fatal(err)
	}
	return netip.AddrPortFrom(netip.AddrFrom4(at.Addr), uint16(name.(*unix.SockaddrInet4).Port)).String()
}

// exchange writes a word and reads as much.
func exchange(t testing.TB, c io.ReadWriter, word string) {
	t.Helper()
	if _, err := io.WriteString(c, word); err != nil {
		t.Fatalf("write: %v", err)
	}
	got := make([]byte, len(word))
	if _, err := io.ReadFull(c, got); err != nil || string(got) != word {
		t.Fatalf("read = %q, %v; want %q", got, err, word)
	}
}

// all reads to the end of the stream.
func all(t testing.TB, c io.Reader) string {
	t.Helper()
	b, err := io.ReadAll(c)
	if err != nil {
		t.Fatalf("read = %q, %v", b, err)
	}
	return string(b)
}

// eventually waits for what comes about by itself, on another thread or in the
// kernel.
func eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	poll.Until(t, hangs, ok, func() string {
		buf := make([]byte, 1<<16)
		return fmt.Sprintf("%s; files %v\n%s", what, openFiles(t), buf[:runtime.Stack(buf, true)])
	}, poll.Every(2*time.Millisecond))
}

// openFiles lists the descriptors of the process.
func openFiles(t testing.TB) (all []string) {
	t.Helper()
	dir, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range dir {
		if to, err := os.Readlink("/proc/self/fd/" + f.Name()); err == nil {
			all = append(all, f.Name()+"="+to)
		}
	}
	return all
}

// leakCheckActive is set from a call of checkLeaks to the end of its test.
var leakCheckActive atomic.Bool

// startPoller has package net open the descriptors that it keeps.
var startPoller = sync.OnceFunc(func() {
	if l, err := net.Listen("tcp", loopback); err == nil {
		l.Close()
	}
})

// checkLeaks sees to it that a test gives back what it opens from here on. Only the outermost
// call counts, and covers the later ones: beside a proxy that runs, or is still starting, the
// numbers of goroutines and descriptors are no baseline.
func checkLeaks(t testing.TB) {
	if leakCheckActive.Swap(true) {
		return
	}
	t.Cleanup(func() { leakCheckActive.Store(false) })
	startPoller()
	files, routines := openFiles(t), runtime.NumGoroutine()
	t.Cleanup(func() {
		eventually(t, "goroutines and descriptors given back", func() bool {
			return runtime.NumGoroutine() <= routines && len(openFiles(t)) <= len(files)
		})
	})
}

// sideBySide runs a test for each name, all at once: they mostly wait.
func sideBySide(t *testing.T, names []string, test func(t *testing.T, name string)) {
	t.Helper()
	checkLeaks(t)
	t.Run("at once", func(t *testing.T) {
		for _, name := range names {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				test(t, name)
			})
		}
	})
}

func present() state.Time { return state.At(time.Now()) }

// addrPortOf is the address of one end of a connection; invalid for a Unix socket.
func addrPortOf(a net.Addr) netip.AddrPort {
	if a, ok := a.(interface{ AddrPort() netip.AddrPort }); ok {
		return a.AddrPort()
	}
	return netip.AddrPort{}
}

// setResetOnClose makes the close of conn send a reset, if its type supports that.
func setResetOnClose(conn net.Conn) {
	if stream, ok := conn.(interface{ SetLinger(seconds int) error }); ok {
		stream.SetLinger(0)
	}
}

// resetConn closes a connection with a reset.
func resetConn(conn net.Conn) {
	setResetOnClose(conn)
	conn.Close()
}

// needNativeSockets skips a test of what the portable sockets cannot do.
func needNativeSockets(t testing.TB) {
	t.Helper()
	if !sock.Native {
		t.Skip("needs the kernel's own sockets")
	}
}

func socketAddress(ap netip.AddrPort) unix.Sockaddr {
	if ap.Addr().Is4() {
		return &unix.SockaddrInet4{Port: int(ap.Port()), Addr: ap.Addr().As4()}
	}
	return &unix.SockaddrInet6{Port: int(ap.Port()), Addr: ap.Addr().As16()}
}
