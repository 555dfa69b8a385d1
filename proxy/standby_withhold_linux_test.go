package proxy

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os/exec"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"pen/state"
	"pen/test/lib/tier"
)

// onVirtual makes the address of a test proxy's listener a virtual one.
var onVirtual = []netip.Addr{netip.MustParseAddr("127.0.0.1")}

// lateDrain does what a suspended node does on its return to another holder.
func (s *testProxy) lateDrain() {
	s.SetMode(Suspended)
	s.Rejoin()
	s.RelayUntil(time.Now().Add(time.Hour))
	ctx, cancel := context.WithCancel(s.t.Context())
	var probing sync.WaitGroup
	probing.Go(func() { s.ProbeClients(ctx) })
	s.t.Cleanup(func() { cancel(); probing.Wait() })
}

// resumeLate suspends the node for long enough that another could have served.
func (s *testProxy) resumeLate() {
	s.SetMode(Suspended)
	time.Sleep(probeKeepalive.Idle)
	s.SetMode(Serving)
	s.RelayUntil(time.Now().Add(time.Hour))
}

// vanish closes a client's socket without a word to the proxy, as another holder's reset does.
func (s *testProxy) vanish(c duplex) {
	tier.NeedRoot(s.t)
	raw, _ := c.(*net.TCPConn).SyscallConn()
	var err error
	raw.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_REPAIR, 1) })
	if c.Close(); err != nil {
		s.t.Fatal(err)
	}
}

func TestBytesWithoutALease(t *testing.T) {
	needNativeSockets(t)
	const request = "GET / HTTP/1.1\r\nHost: a\r\n\r\n"
	for _, tt := range []struct {
		name    string
		then    func(*testProxy, duplex)
		arrives bool
	}{
		{"the node resumes", func(s *testProxy, _ duplex) { s.RelayUntil(time.Now().Add(time.Hour)) }, true},
		{"it resumes late", func(s *testProxy, _ duplex) { s.resumeLate() }, true},
		{"it resumes after a half-close", func(s *testProxy, c duplex) { c.CloseWrite(); s.resumeLate() }, true},
		{"it resumes after another's reset", func(s *testProxy, c duplex) { s.vanish(c); s.resumeLate() }, false},
		{"it resumes after a failed move", func(s *testProxy, _ duplex) { s.SetMode(Draining); s.resumeLate() }, true},
		{"the successor has reset, and failed", func(s *testProxy, c duplex) { s.SetMode(Draining); s.vanish(c); s.resumeLate() }, false},
		{"the node gives up", func(s *testProxy, _ duplex) { s.SetMode(Standby) }, false},
		{"the client is still there", func(s *testProxy, _ duplex) { s.lateDrain() }, true},
		{"the client has closed", func(s *testProxy, c duplex) { c.CloseWrite(); s.lateDrain() }, false},
		{"the client was reset", func(s *testProxy, c duplex) { c.(*net.TCPConn).SetLinger(0); c.Close(); s.lateDrain() }, false},
	} {
		for protocol, parsed := range map[string]bool{"tcp": false, "http": true} {
			t.Run(tt.name+"/"+protocol, func(t *testing.T) {
				var accepted atomic.Bool
				got := make(chan int, 1)
				s := newTestProxy(t, Options{Virtual: onVirtual}, startServer(t, loopback, func(c duplex) {
					accepted.Store(true)
					n, _ := c.Read(make([]byte, 1))
					got <- n
				}))
				s.set(state.OptHTTP, state.Bool(parsed))
				s.RelayUntil(time.Now()) // the mode stays, as in a process that has just woken up
				client := s.dial()
				defer client.Close()
				io.WriteString(client, request)
				eventually(t, "the server is connected", accepted.Load)
				time.Sleep(100 * time.Millisecond)
				if len(got) > 0 {
					t.Fatal("the bytes were relayed without a lease")
				}
				tt.then(s, client)
				select {
				case n := <-got:
					if arrived := n > 0; arrived != tt.arrives {
						t.Errorf("the bytes have arrived: %t, want %t", arrived, tt.arrives)
					}
				case <-time.After(8 * time.Second):
					t.Error("the server has got neither the bytes nor a reset")
				}
			})
		}
	}
}

// A stream has no socket of its own that could show the virtual address.
func TestAnHTTP2RequestWaitsForTheLease(t *testing.T) {
	needNativeSockets(t)
	var accepted, arrived atomic.Bool
	s := newWeb(t, Options{Virtual: onVirtual}, startServer(t, loopback, func(c duplex) {
		accepted.Store(true)
		if _, err := http.ReadRequest(bufio.NewReader(c)); err == nil {
			arrived.Store(true)
		}
	}))
	s.apply(state.SetLevel{Level: state.NewestLevel})
	s.RelayUntil(time.Now())
	client := &http.Transport{Protocols: new(http.Protocols)}
	client.Protocols.SetUnencryptedHTTP2(true)
	defer client.CloseIdleConnections()
	var sending sync.WaitGroup
	defer sending.Wait()
	sending.Go(func() {
		if r, err := (&http.Client{Transport: client, Timeout: hangs}).Get("http://" + s.Address("")); err == nil {
			r.Body.Close()
		}
	})
	eventually(t, "the server is connected", accepted.Load)
	if time.Sleep(100 * time.Millisecond); arrived.Load() {
		t.Error("the request was relayed without a lease")
	}
	s.RelayUntil(time.Now().Add(time.Hour))
	eventually(t, "the request arrives", arrived.Load)
}

func TestClientsOfOwnAddressesNeedNoLease(t *testing.T) {
	s := newTestProxy(t, Options{}, startServer(t, loopback, echo))
	s.RelayUntil(time.Now())
	client := s.dial()
	defer client.Close()
	exchange(t, client, "hello")
}

type testGate struct {
	err    error
	closed atomic.Bool
}

func (g *testGate) Close(uint32) error { g.closed.Store(g.err == nil); return g.err }
func (g *testGate) Open()              { g.closed.Store(false) }

func TestBytesThatTheKernelHasNeedTheGate(t *testing.T) {
	needNativeSockets(t)
	for name, gate := range map[string]*testGate{"it works": {}, "it fails": {err: errors.ErrUnsupported}} {
		t.Run(name, func(t *testing.T) {
			read, received := make(chan struct{}), make(chan int64, 1)
			s := newTestProxy(t, Options{Virtual: onVirtual, Gate: gate}, startServer(t, loopback, func(c duplex) {
				<-read
				n, _ := io.Copy(io.Discard, c)
				received <- n
			}))
			startReading := sync.OnceFunc(func() { close(read) })
			defer startReading()
			client := s.dial()
			defer client.Close()
			client.SetWriteDeadline(time.Now().Add(500 * time.Millisecond))
			sent, _ := client.Write(make([]byte, 32<<20)) // more than all buffers hold
			s.RelayUntil(time.Now().Add(50 * time.Millisecond))
			if gate.err != nil {
				awaitReset(t, client)
				return
			}
			eventually(t, "the gate is closed", gate.closed.Load)
			s.RelayUntil(time.Now().Add(time.Hour))
			eventually(t, "the gate is open", func() bool { return !gate.closed.Load() })
			startReading()
			if client.CloseWrite(); <-received != int64(sent) {
				t.Errorf("the server has not got all %d bytes", sent)
			}
		})
	}
}

// The server may be fine, and the client would lose its session there.
func TestNodeWithoutALeaseMovesNoClient(t *testing.T) {
	needNativeSockets(t)
	tier.NeedProgram(t, "nft")
	for name, pooled := range map[string]bool{"a connect": false, "a pooled request": true} {
		t.Run(name, func(t *testing.T) {
			if !inOwnNetwork(t) {
				return
			}
			site := func(name string) func(duplex) {
				return func(c duplex) {
					for r := bufio.NewReader(c); ; io.WriteString(c, "HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\n"+name) {
						if _, err := http.ReadRequest(r); err != nil {
							return
						}
					}
				}
			}
			nft := func(command string) {
				if out, err := exec.Command("nft", command).CombinedOutput(); err != nil {
					t.Fatalf("nft: %v: %s", err, out)
				}
			}
			s := newTestProxy(t, Options{Virtual: onVirtual}, startServer(t, "127.0.0.3:9000", site("a")))
			s.apply(state.SetLevel{Level: state.NewestLevel})
			s.set(state.OptHTTP, state.Bool(true))
			s.set(state.OptHTTPReuse, state.Bool(pooled))
			s.set(state.OptTimeout, state.Int(1))
			ask := func() (answer func() string) {
				c := s.dial()
				t.Cleanup(func() { c.Close() })
				io.WriteString(c, "GET / HTTP/1.1\r\nHost: a\r\n\r\n")
				return func() string {
					r, err := http.ReadResponse(bufio.NewReader(c), nil)
					if err != nil {
						t.Fatal(err)
					}
					defer r.Body.Close()
					return all(t, r.Body)
				}
			}
			ask()()
			s.server(1, startServer(t, "127.0.0.4:9000", site("b")), nil)
			nft("table ip cut { chain input { type filter hook input priority 0; tcp dport 9000 ip daddr 127.0.0.3 drop; }; }")
			s.RelayUntil(time.Now())
			answer := ask()
			time.Sleep(1500 * time.Millisecond)
			nft("delete table ip cut")
			time.Sleep(1500 * time.Millisecond) // for the next SYN
			s.RelayUntil(time.Now().Add(time.Hour))
			if got, failures := answer(), s.Servers("")[0].Failures; got != "a" || failures != 0 {
				t.Errorf("got %q after %d failures, want a after none", got, failures)
			}
		})
	}
}
