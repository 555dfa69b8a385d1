package proxy

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"pen/proxy/internal/certs/certtest"
	"pen/state"
	"pen/test/lib/tier"
)

// safe is a proxy that uses TLS, with an authority that its clients trust.
type safe struct {
	*testProxy
	root *certtest.Cert
	dir  string
}

// newSafe starts one with a certificate for localhost.
func newSafe(t testing.TB, opts Options, servers ...string) *safe {
	t.Helper()
	return newUnstartedProxy(t, opts, 0, servers...).startSafe()
}

// startSafe starts a proxy with a certificate.
func (s *testProxy) startSafe() *safe {
	t := s.t
	t.Helper()
	secure := &safe{testProxy: s, root: certtest.NewAuthority(t, "root", nil), dir: t.TempDir()}
	secure.apply(state.SetLevel{Level: 2})
	secure.text(state.OptTLSCertificate, certtest.WriteFile(t, secure.dir, "cert.pem", secure.root.Issue("localhost").Both()))
	secure.start()
	return secure
}

func (s *safe) text(o state.Option, v string) { s.t.Helper(); s.set(o, state.Text(v)) }

// client is what a client brings along who trusts the authority.
func (s *safe) client() *tls.Config {
	return &tls.Config{RootCAs: s.root.Pool(), ServerName: "localhost"}
}

// try connects and shakes hands; the handshake of TLS 1.3 is over for the server
// with the first byte that comes back.
func (s *safe) try(cfg *tls.Config) (*tls.Conn, error) {
	s.t.Helper()
	c := tls.Client(s.dial(), cfg)
	return c, c.Handshake()
}

func (s *safe) connect(cfg *tls.Config) *tls.Conn {
	s.t.Helper()
	c, err := s.try(cfg)
	if err != nil {
		s.t.Fatal(err)
	}
	return c
}

func (s *safe) refused(r Cause, want uint64) {
	s.t.Helper()
	eventually(s.t, fmt.Sprint(want, " refused as ", r), func() bool { return s.Stats("").Refused[r.String()] == want })
}

// allEnded waits for the count of connections, which a loop lowers after all else that
// spotless looks at.
func (s *safe) allEnded() {
	s.t.Helper()
	eventually(s.t, "connections closed", func() bool { return s.engine.conns.Load() == 0 })
}

func TestTLSCarriesBytesBothWays(t *testing.T) {
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		for _, loops := range []int{1, 2} {
			s := newSafe(t, Options{Loops: loops}, startServer(t, loopback, echo))
			want := random(8 << 20)
			var wg sync.WaitGroup
			for range 4 {
				wg.Go(func() {
					cfg := s.client()
					cfg.MinVersion, cfg.MaxVersion = version, version
					cfg.NextProtos = []string{"h2", "http/1.1"} // passed over
					c := s.connect(cfg)
					go func() {
						c.Write(want)
						c.CloseWrite()
					}()
					got, err := io.ReadAll(c) // to the notice of the end: a bare end is an error
					if err != nil || !bytes.Equal(got, want) {
						t.Errorf("%d bytes and %v, want all %d", len(got), err, len(want))
					}
					if cs := c.ConnectionState(); cs.Version != version || cs.NegotiatedProtocol != "" {
						t.Errorf("version %x protocol %q", cs.Version, cs.NegotiatedProtocol)
					}
				})
			}
			wg.Wait()
			s.allEnded()
			s.spotless()
			if sv := s.Servers("")[0]; sv.Sent != 4*8<<20 || sv.Received != 4*8<<20 {
				t.Errorf("sent %d and received %d, want what was in the TLS", sv.Sent, sv.Received)
			}
		}
	}
}

// TestTLSSlowReaderHoldsUpTheServer is about memory: what nobody reads is not taken.
func TestTLSSlowReaderHoldsUpTheServer(t *testing.T) {
	want := random(32 << 20)
	s := newSafe(t, Options{}, startServer(t, loopback, func(c duplex) { c.Write(want); c.CloseWrite(); io.Copy(io.Discard, c) }))
	c := s.connect(s.client())
	eventually(t, "the server is held up", func() bool {
		before := s.Servers("")[0].Received
		time.Sleep(50 * time.Millisecond)
		return before > 0 && before == s.Servers("")[0].Received
	})
	if got := s.Servers("")[0].Received; got >= uint64(len(want)) {
		t.Errorf("all %d bytes were taken, and nobody has read one", got)
	}
	if got, err := io.ReadAll(c); err != nil || !bytes.Equal(got, want) {
		t.Errorf("got %d bytes, %v, want all %d", len(got), err, len(want))
	}
}

func TestTLSOnAUnixSocket(t *testing.T) {
	s := newSafe(t, Options{}, startServer(t, loopback, echo))
	s.listen(filepath.Join(s.dir, "sock"))
	exchange(t, s.connect(s.client()), "hello")
}

func TestTLSServerMaySpeakFirstAndEnds(t *testing.T) {
	s := newSafe(t, Options{}, startServer(t, loopback, name("welcome")))
	c := s.connect(s.client())
	if got := all(t, c); got != "welcome" {
		t.Errorf("got %q", got)
	}
	if n, err := c.NetConn().Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("after the notice: %d bytes and %v, want the end", n, err)
	}
}

func TestTLSResetIsPassedOn(t *testing.T) {
	s := newSafe(t, Options{}, startServer(t, loopback, func(c duplex) {
		io.ReadFull(c, make([]byte, 3))
		c.(*net.TCPConn).SetLinger(0)
	}))
	c := s.connect(s.client())
	io.WriteString(c, "now")
	cut(t, "the client", c)
}

func TestTLSFastcloseGivesNotice(t *testing.T) {
	s := newSafe(t, Options{}, startServer(t, loopback, func(c duplex) { io.WriteString(c, "bye"); c.CloseWrite(); io.Copy(io.Discard, c) }))
	s.set(state.OptFastclose, state.Int(int(state.FastcloseUp)))
	if got := all(t, s.connect(s.client())); got != "bye" {
		t.Errorf("got %q", got)
	}
	eventually(t, "closed", func() bool { return s.Stats("").Used == 0 })
}

func TestTLSStandbyResetsBothSides(t *testing.T) {
	tier.NeedRoot(t) // for a filter on a TCP socket
	served := make(chan duplex, 1)
	hold := make(chan struct{})
	s := newSafe(t, Options{Loops: 2}, startServer(t, loopback, func(c duplex) { served <- c; <-hold }))
	defer close(hold)
	c := s.connect(s.client())
	server := <-served
	silent := s.dial() // in its handshake
	eventually(t, "in its handshake", func() bool { return s.Stats("").Handshakes == 1 })
	s.SetMode(Standby)
	if n := s.engine.conns.Load(); n != 0 {
		t.Errorf("Standby has returned, and %d connections are left", n)
	}
	s.allEnded()
	s.spotless()
	cut(t, "the client", c)
	cut(t, "the one in its handshake", silent)
	cut(t, "the server", server)
	if n := s.Stats("").Reset; n != 2 {
		t.Errorf("%d resets are counted, want 2", n)
	}
	resetAtOnce(t, s.Address(""))
	s.SetMode(Serving)
	s.connect(s.client())
}

func TestTLSIdleConnectionIsClosed(t *testing.T) {
	if !inOwnProcess(t) {
		return
	}
	s := newSafe(t, Options{}, startServer(t, loopback, echo))
	s.set(state.OptIdle, state.Int(1))
	c := s.connect(s.client())
	exchange(t, c, "hello")
	if _, err := c.Read(make([]byte, 1)); err == nil {
		t.Error("it goes on")
	}
}

func TestTLSConnectionsAreListedAndClosed(t *testing.T) {
	s := newSafe(t, Options{}, startServer(t, loopback, echo))
	c := s.connect(s.client())
	exchange(t, c, "hello")
	conns := s.Connections("")
	if len(conns) != 1 || conns[0].State != StateConnected || conns[0].Server != 0 || conns[0].DownFD < 0 || conns[0].UpFD < 0 {
		t.Fatalf("listed %+v", conns)
	}
	if got, ok := s.Connection("", conns[0].Slot); !ok || got.State != StateConnected {
		t.Errorf("connection %d: %+v", conns[0].Slot, got)
	}
	eventually(t, "a client with 5 bytes each way", func() bool { // bytes are counted after they have arrived
		clients := slices.Collect(s.Clients(""))
		return len(clients) == 1 && clients[0].Received == 5 && clients[0].Sent == 5
	})
	if !s.CloseConnection("", conns[0].Slot) {
		t.Error("nothing to close")
	}
	if _, err := c.Read(make([]byte, 1)); err == nil {
		t.Error("it goes on")
	}
}

// At conn_max clients wait in the backlog until a slot is free.
func TestTLSPlacesAreFilledAgain(t *testing.T) {
	s := newSafe(t, Options{}, startServer(t, loopback, echo))
	s.leave(1)
	s.set(state.OptIdle, state.Int(60)) // has the proxy look at its settings
	for range 3 {
		first := s.connect(s.client())
		exchange(t, first, "first")
		done := make(chan struct{})
		go func() {
			defer close(done)
			c := s.connect(s.client())
			exchange(t, c, "second")
			c.Close()
		}()
		eventually(t, "waits", func() bool { return s.frontend("").listenersInUse()[0].suspended.Load() })
		first.Close()
		<-done
	}
}

func TestTLSDrainWaitsForConnections(t *testing.T) {
	s := newSafe(t, Options{}, startServer(t, loopback, echo))
	c := s.connect(s.client())
	done := make(chan struct{})
	go func() { s.Drain(context.Background()); close(done) }()
	exchange(t, c, "still")
	select {
	case <-done:
		t.Error("did not wait")
	default:
	}
	c.Close()
	<-done
}

func TestTLSNobodyHearsOfWhoDoesNotShakeHands(t *testing.T) {
	heard := make(chan struct{}, 10)
	s := newSafe(t, Options{}, startServer(t, loopback, func(duplex) { heard <- struct{}{} }))
	for _, garbage := range []string{"GET / HTTP/1.0\r\n\r\n", "\x16\x03\x01\xff\xff" + strings.Repeat("x", 70000), "\x80\x2e\x01\x00\x02", "\x16\x03\x01\x00\x05\x01\x00\x00\x01\x00"} {
		c := s.dial()
		io.WriteString(c, garbage)
		io.Copy(io.Discard, c)
	}
	gone := s.dial()
	gone.Close()
	s.refused(HandshakeFailed, 5)
	s.set(state.OptClientACL, state.Int(1))
	s.deny(1)
	if _, err := s.try(s.client()); err == nil {
		t.Error("a client that is denied shook hands")
	}
	if n := s.Stats("").Refused["denied"]; n != 1 {
		t.Errorf("%d were denied, want 1", n)
	}
	select {
	case <-heard:
		t.Error("the server has heard of a client")
	default:
	}
}

func TestTLSBadFilesChangeNothing(t *testing.T) {
	s := newSafe(t, Options{}, startServer(t, loopback, echo))
	other := s.root.Issue("other")
	empty := t.TempDir()
	in := func(name string) string { return filepath.Join(s.dir, name) }
	certtest.WriteFile(t, s.dir, "other.key", other.KeyPEM())
	certtest.WriteFile(t, s.dir, "leaf.pem", other.PEM())
	certtest.WriteFile(t, s.dir, "locked.key", []byte("-----BEGIN ENCRYPTED PRIVATE KEY-----\nAAAA\n-----END ENCRYPTED PRIVATE KEY-----\n"))
	certtest.WriteFile(t, s.dir, "text", []byte("text"))
	certtest.WriteFile(t, s.dir, "long", make([]byte, 4<<20+1))
	certtest.WriteFile(t, s.dir, "bad.pem", []byte("-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"))
	for _, c := range []struct {
		option state.Option
		value  string
		want   string
	}{
		{state.OptTLSCertificate, in("none"), "read " + in("none") + ": no such file or directory"},
		{state.OptTLSCertificate, empty, "read " + empty + ": has no certificate file"},
		{state.OptTLSKey, s.dir, "read " + s.dir + ": is not a regular file"},
		{state.OptTLSCertificate, in("long"), "read " + in("long") + ": is longer than 4194304 bytes"},
		{state.OptTLSCertificate, in("text"), "certificate " + in("text") + ": has no PEM block CERTIFICATE"},
		{state.OptTLSCertificate, in("leaf.pem"), "key " + in("leaf.pem") + ": has no PEM block PRIVATE KEY"},
		{state.OptTLSKey, in("other.key"), "certificate " + in("cert.pem") + " with key " + in("other.key") + ": tls: private key does not match public key"},
		{state.OptTLSKey, in("locked.key"), "key " + in("locked.key") + ": is encrypted, and pen cannot prompt for a password; store it without one"},
		{state.OptTLSKey, in("none"), "read " + in("none") + ": no such file or directory"},
		{state.OptTLSCAFile, in("text"), "authority " + in("text") + ": has no PEM block CERTIFICATE"},
		{state.OptTLSCAFile, in("bad.pem"), "authority " + in("bad.pem") + ": certificate 1: x509: malformed certificate"},
		{state.OptTLSCAPath, in("none"), "read " + in("none") + ": no such file or directory"},
		{state.OptTLSCAPath, empty, "read " + empty + ": no file in it has a certificate"},
		{state.OptTLSSNIPath, in("text"), "ssl_sni_path: read " + in("text") + ": is not a directory"},
	} {
		view, err := s.machine.View().Preview(state.Command{Ops: []state.Op{state.Set{Option: c.option, Value: state.Text(c.value)}}})
		if err != nil {
			t.Fatal(err)
		}
		for what, err := range map[string]error{"Prepare": s.Prepare(view), "CheckTLS": CheckTLS(view.Service(""))} {
			if err == nil || !strings.HasPrefix(err.Error(), c.want) {
				t.Errorf("%s: %v %s: got %v, want %s", what, c.option, c.value, err, c.want)
			}
		}
		exchange(t, s.connect(s.client()), "as ever")
	}
}

// A node that gets settings from others, and has not the files, neither talks plain
// text nor goes back to it.
func TestTLSWithoutFilesServesNobody(t *testing.T) {
	s := newTestProxy(t, Options{}, startServer(t, loopback, echo))
	exchange(t, s.dial(), "plain")
	c := state.Command{Ops: []state.Op{state.Set{Option: state.OptTLSCertificate, Value: state.Text("/none.pem")}}}
	if _, err := s.opts.Propose(t.Context(), c); err == nil || err.Error() != "read /none.pem: no such file or directory" {
		t.Errorf("Configure = %v", err)
	}
	if _, err := tls.Client(s.dial(), &tls.Config{InsecureSkipVerify: true}).ConnectionState(), tls.Client(s.dial(), &tls.Config{InsecureSkipVerify: true}).Handshake(); err == nil {
		t.Error("shook hands without a certificate")
	}
	plain := s.dial()
	io.WriteString(plain, "plain")
	if b, _ := io.ReadAll(plain); strings.Contains(string(b), "plain") {
		t.Error("talks plain text")
	}
	s.text("")
	exchange(t, s.dial(), "plain")
}

// deny lets a list deny everybody.
func (s *testProxy) deny(list int) {
	nobody := netip.IPv4Unspecified()
	s.apply(state.AppendACL{List: list, Entry: state.ACLEntry{Addr: nobody, Mask: nobody}})
}

func (s *testProxy) text(v string) { s.t.Helper(); s.set(state.OptTLSCertificate, state.Text(v)) }

// Sessions are resumed by another node that has the same state.
func TestTLSSessionsAreResumedElsewhere(t *testing.T) {
	t.Run("1.2", func(t *testing.T) { resumeElsewhere(t, tls.VersionTLS12) })
	t.Run("1.3", func(t *testing.T) { resumeElsewhere(t, tls.VersionTLS13) })
}

func resumeElsewhere(t *testing.T, version uint16) {
	checkLeaks(t) // of both together
	made := func() *safe {
		s := newSafe(t, Options{}, startServer(t, loopback, echo))
		eventually(t, "a key", func() bool {
			s.mu.Lock() // Configure lists the key before it puts it into the ring
			defer s.mu.Unlock()
			return len(s.tickets()) > 0
		})
		return s
	}
	one := made()
	{
		two := made()
		two.ticketRing.Set(one.tickets()) // as replication does
		cfg := one.client()
		cfg.RootCAs.AddCert(two.root.X509)
		cfg.ClientSessionCache, cfg.MaxVersion = tls.NewLRUClientSessionCache(9), version
		resumed := func(s *safe) bool {
			c := s.connect(cfg)
			exchange(t, c, "and the tickets")
			return c.ConnectionState().DidResume
		}
		if resumed(one) {
			t.Error("resumed what never was")
		}
		if !resumed(one) || !resumed(two) {
			t.Errorf("%x: not resumed", version)
		}
		two.text(state.OptTLSCAFile, certtest.WriteFile(t, two.dir, "ca.pem", two.root.PEM()))
		if resumed(two) {
			t.Errorf("%x: resumed though other clients are trusted", version)
		}
	}
}

func TestTLSTicketKeyIsProposedOnce(t *testing.T) {
	s := newSafe(t, Options{Standby: true}, startServer(t, loopback, echo))
	if all := s.machine.View().Tickets(); len(all) != 0 {
		t.Error("a node that stands by makes keys")
	}
	s.SetMode(Serving)
	eventually(t, "a key", func() bool { return len(s.machine.View().Tickets()) == 1 })
	s.set(state.OptIdle, state.Int(7))
	if all := s.machine.View().Tickets(); len(all) != 1 {
		t.Errorf("%d keys, want 1", len(all))
	}
}

// A handshake has a limited time, and nobody is sent away before.
func TestTLSHandshakesTimeOut(t *testing.T) {
	tier.NotQuick(t, "waits out a timeout")
	if !inOwnProcess(t) {
		return
	}
	s := newUnstartedProxy(t, Options{}, 0, startServer(t, loopback, echo)).impatient().startSafe()
	began := time.Now()
	silent, slow := s.dial(), s.dial()
	io.WriteString(slow, "\x16\x03\x01")
	for _, c := range []duplex{silent, slow} {
		_ = c.SetReadDeadline(time.Now().Add(30 * time.Second))
		if _, err := c.Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("%v, want an end", err)
		}
	}
	if took := time.Since(began); took < s.engine.handshakeTime {
		t.Errorf("sent away after %v", took)
	}
	s.refused(HandshakeTimeout, 2)
}

// Who does not go on with its handshake does not keep others out.
func TestTLSSlowHandshakes(t *testing.T) {
	if !inOwnProcess(t) {
		return
	}
	s := newSafe(t, Options{Loops: 2}, startServer(t, loopback, echo))
	s.leave(20)
	s.set(state.OptIdle, state.Int(60))
	for range 40 {
		io.WriteString(s.dial(), "\x16\x03\x01")
	}
	began := time.Now()
	exchange(t, s.connect(s.client()), "honest")
	if took := time.Since(began); took > 4*time.Second {
		t.Errorf("an honest client waited for %v", took)
	}
	eventually(t, "slow ones cut", func() bool { return s.Stats("").Refused["tls_crowded"] >= 20 })
}
