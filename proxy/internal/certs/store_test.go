package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"pen/proxy/internal/certs/certtest"
	"pen/state"
)

// server shakes hands with clients in memory, with the certificates of a service.
type server struct {
	*Store
	t    testing.TB
	root *certtest.Cert
	dir  string
	ops  []state.Op // that made the settings
	err  error      // with which the last handshake ended on its side
}

// newServer returns one with a certificate for localhost.
func newServer(t testing.TB) *server {
	t.Helper()
	s := &server{t: t, root: certtest.NewAuthority(t, "root", nil), dir: t.TempDir()}
	s.text(state.OptTLSCertificate, certtest.WriteFile(t, s.dir, "cert.pem", s.root.Issue("localhost").Both()))
	return s
}

func (s *server) text(o state.Option, v string) { s.t.Helper(); s.set(o, state.Text(v)) }

func (s *server) set(o state.Option, v state.Value) {
	s.t.Helper()
	s.apply(state.Set{Option: o, Value: v})
}

// apply changes the settings.
func (s *server) apply(ops ...state.Op) {
	s.t.Helper()
	m := state.New()
	if r := m.Apply(state.Command{Ops: append([]state.Op{state.SetLevel{Level: 2}}, append(s.ops, ops...)...)}); r.Err != nil {
		s.t.Fatal(r.Err)
	}
	s.ops = append(s.ops, ops...)
	next, err := New(slog.New(slog.DiscardHandler), m.View().Service(""), &Tickets{}, nil)
	if err != nil {
		s.t.Fatal(err)
	}
	s.Store = next
}

// client is what a client brings along who trusts the authority.
func (s *server) client() *tls.Config {
	return &tls.Config{RootCAs: s.root.Pool(), ServerName: "localhost"}
}

// try shakes hands; the handshake of TLS 1.3 is over for the server with the first byte that
// comes back.
func (s *server) try(cfg *tls.Config) (*tls.Conn, error) {
	s.t.Helper()
	near, far := connPair()
	done, shaken := make(chan struct{}), make(chan error, 1)
	go func() {
		defer close(done)
		defer far.Close()
		c := tls.Server(far, s.Config)
		err := c.Handshake()
		if shaken <- err; err == nil {
			_, _ = io.Copy(c, c)
		}
	}()
	s.t.Cleanup(func() { near.Close(); <-done })
	c := tls.Client(near, cfg)
	err := c.Handshake()
	if err != nil {
		near.Close()
	}
	s.err = <-shaken
	return c, err
}

// stream is one way of a connection in memory, which takes what is written at once.
type stream struct {
	mu      sync.Mutex
	changed sync.Cond
	data    bytes.Buffer
	closed  bool
}

// memoryConn is one end of a connection in memory. Deadlines mean nothing to it.
type memoryConn struct {
	net.Conn // nil
	in, out  *stream
}

func connPair() (a, b memoryConn) {
	one, two := &stream{}, &stream{}
	one.changed.L, two.changed.L = &one.mu, &two.mu
	return memoryConn{in: one, out: two}, memoryConn{in: two, out: one}
}

func (c memoryConn) Read(b []byte) (int, error) {
	c.in.mu.Lock()
	defer c.in.mu.Unlock()
	for c.in.data.Len() == 0 && !c.in.closed {
		c.in.changed.Wait()
	}
	return c.in.data.Read(b)
}

func (c memoryConn) Write(b []byte) (int, error) {
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	defer c.out.changed.Broadcast()
	if c.out.closed {
		return 0, io.ErrClosedPipe
	}
	return c.out.data.Write(b)
}

func (c memoryConn) Close() error {
	for _, s := range []*stream{c.in, c.out} {
		s.mu.Lock()
		s.closed = true
		s.changed.Broadcast()
		s.mu.Unlock()
	}
	return nil
}

func (memoryConn) SetWriteDeadline(time.Time) error { return nil }

func (s *server) connect(cfg *tls.Config) *tls.Conn {
	s.t.Helper()
	c, err := s.try(cfg)
	if err != nil {
		s.t.Fatal(err)
	}
	return c
}

func TestVersionsAndCiphers(t *testing.T) {
	s := newServer(t)
	at := func(version uint16, suites ...uint16) error {
		cfg := s.client()
		cfg.MinVersion, cfg.MaxVersion, cfg.CipherSuites = version, version, suites
		_, err := s.try(cfg)
		return err
	}
	if at(tls.VersionTLS11) == nil || at(tls.VersionTLS12) != nil || at(tls.VersionTLS13) != nil {
		t.Error("want TLS 1.2 and 1.3, and no other")
	}
	s.set(state.OptTLSVersions, state.Int(int(state.TLSNot12)))
	if at(tls.VersionTLS12) == nil || at(tls.VersionTLS13) != nil {
		t.Error("no_tlsv1.2: want TLS 1.3 alone")
	}
	s.set(state.OptTLSVersions, state.Int(int(state.TLSNot13)))
	if at(tls.VersionTLS12) != nil || at(tls.VersionTLS13) == nil {
		t.Error("no_tlsv1.3: want TLS 1.2 alone")
	}
	s.text(state.OptTLSCiphers, "ECDHE-ECDSA-AES256-GCM-SHA384:HIGH:!AES128:!CHACHA20")
	if at(tls.VersionTLS12, tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256) == nil || at(tls.VersionTLS12, tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384) != nil {
		t.Error("ciphers: want those of the list alone")
	}
	s.text(state.OptTLSCiphers, "ECDHE-RSA-AES256-GCM-SHA384")
	if at(tls.VersionTLS12, tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256) == nil || at(tls.VersionTLS12, tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384) != nil {
		t.Error("ciphers for another type of key: want the same ones alone, with the certificate's key")
	}
}

func TestClientCertificates(t *testing.T) {
	s := newServer(t)
	ours, theirs := certtest.NewAuthority(t, "our clients", nil), certtest.NewAuthority(t, "others", nil)
	s.text(state.OptTLSCAFile, certtest.WriteFile(t, s.dir, "ca.pem", ours.PEM()))
	s.text(state.OptTLSCAPath, filepath.Dir(certtest.WriteFile(t, t.TempDir(), "hash.0", certtest.NewAuthority(t, "in a directory", nil).PEM())))
	good := func(by *certtest.Cert, version uint16) error {
		cfg := s.client()
		cfg.MaxVersion = version
		if by != nil {
			pair := by.Issue("client").Pair()
			cfg.GetClientCertificate = func(r *tls.CertificateRequestInfo) (*tls.Certificate, error) {
				var names []string
				for _, raw := range r.AcceptableCAs {
					names = append(names, strings.TrimSpace(string(raw[len(raw)-12:])))
				}
				if len(r.AcceptableCAs) != 2 || !strings.Contains(names[0]+names[1], "our clients") {
					t.Errorf("names of authorities: %q", r.AcceptableCAs)
				}
				return &pair, nil
			}
		}
		c, err := s.try(cfg)
		if err == nil {
			_, err = io.WriteString(c, "x")
		}
		if err == nil {
			_, err = c.Read(make([]byte, 1))
		}
		return err
	}
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		s.set(state.OptTLSClient, state.Int(int(state.ClientCertificateRequired)))
		if good(ours, version) != nil || good(theirs, version) == nil || good(nil, version) == nil {
			t.Errorf("%x: required: ours %v, others' %v, none %v", version, good(ours, version), good(theirs, version), good(nil, version))
		}
		s.set(state.OptTLSClient, state.Int(int(state.ClientCertificateRequest)))
		if good(ours, version) != nil || good(theirs, version) == nil || good(nil, version) != nil {
			t.Errorf("%x: requested: ours %v, others' %v, none %v", version, good(ours, version), good(theirs, version), good(nil, version))
		}
	}
}

func TestChain(t *testing.T) {
	s := newServer(t)
	middle := certtest.NewAuthority(t, "middle", s.root)
	leaf := middle.Issue("localhost")
	depth := func() int {
		c, err := s.try(s.client())
		if err != nil {
			return 0
		}
		return len(c.ConnectionState().PeerCertificates)
	}
	s.apply(
		state.Set{Option: state.OptTLSKey, Value: state.Text(certtest.WriteFile(t, s.dir, "key.pem", leaf.KeyPEM()))},
		state.Set{Option: state.OptTLSCertificate, Value: state.Text(certtest.WriteFile(t, s.dir, "chain.pem", slices.Concat(leaf.PEM(), middle.PEM())))},
	)
	if depth() != 2 {
		t.Error("the chain of the file is not sent")
	}
	s.text(state.OptTLSCertificate, certtest.WriteFile(t, s.dir, "leaf.pem", leaf.PEM()))
	if depth() != 0 {
		t.Error("a chain came from nowhere")
	}
	s.text(state.OptTLSCAFile, certtest.WriteFile(t, s.dir, "ca.pem", slices.Concat(s.root.PEM(), middle.PEM())))
	if depth() != 2 {
		t.Error("the chain is not completed, up to the root")
	}
}

func TestNames(t *testing.T) {
	s := newServer(t)
	dir := filepath.Join(s.dir, "names")
	os.Mkdir(dir, 0o700)
	put := func(base, name string) {
		leaf := s.root.Issue(name)
		certtest.WriteFile(t, dir, base+".crt", leaf.PEM())
		certtest.WriteFile(t, dir, base+".key", leaf.KeyPEM())
	}
	put("www.example.com", "www.example.com")
	put("_.example.com", "*.example.com")
	certtest.WriteFile(t, s.dir, "evil.crt", s.root.Issue("evil").PEM())
	s.text(state.OptTLSSNIPath, dir)
	who := func(name string) string {
		t.Helper()
		cfg := &tls.Config{InsecureSkipVerify: true, ServerName: name}
		c, err := s.try(cfg)
		if err != nil {
			return "none"
		}
		return c.ConnectionState().PeerCertificates[0].DNSNames[0]
	}
	for _, c := range [][2]string{
		{"", "localhost"},
		{"www.example.com", "www.example.com"},
		{"WWW.Example.COM", "www.example.com"},
		{"other.example.com", "*.example.com"},
		{"a.b.example.com", "localhost"},
		{"example.com", "localhost"},
		{"../evil", "localhost"},
		{"_.example.com", "localhost"},
		{"unknown.org", "localhost"},
		{"unknown.org", "localhost"}, // and again
	} {
		if got := who(c[0]); got != c[1] {
			t.Errorf("%q: got the certificate of %s, want %s", c[0], got, c[1])
		}
	}
	if n := len(s.Store.certsByName.all()); n != 2 {
		t.Errorf("%d certificates are kept, want 2", n)
	}
	certtest.WriteFile(t, dir, "broken.example.com.crt", []byte("no certificate"))
	if got := who("broken.example.com"); got != "none" {
		t.Errorf("a broken certificate: got that of %s, want none", got)
	}
	if !errors.Is(s.err, ErrNoCertificate) {
		t.Errorf("a broken certificate: the handshake ended with %v", s.err)
	}
	put("broken.example.com", "broken.example.com")
	if got := who("broken.example.com"); got != "broken.example.com" {
		t.Errorf("a mended certificate: got that of %s", got)
	}
	s.passes()
	os.Remove(filepath.Join(dir, "www.example.com.crt"))
	if got := who("www.example.com"); got != "*.example.com" {
		t.Errorf("one that was taken away: got that of %s", got)
	}
}

// passes makes a second pass for whoever looks at files.
func (s *server) passes() {
	tr := s.Store
	back := func(w *watchedCert) {
		w.mu.Lock()
		w.checked = w.checked.Add(-checkEvery)
		w.mu.Unlock()
	}
	tr.main.checked = time.Time{}
	for _, w := range tr.listed().all {
		back(w)
	}
	for _, w := range tr.certsByName.all() {
		back(w)
	}
}

// TestFilesOfAName is about what else may lie beside a name's certificate.
func TestFilesOfAName(t *testing.T) {
	s := newServer(t)
	dir := filepath.Join(s.dir, "names")
	os.Mkdir(dir, 0o700)
	staples := map[string][]byte{}
	for _, name := range []string{"own.example.com", "else.example.com"} {
		leaf := s.root.Issue(name)
		staples[name] = s.root.OCSPResponse(leaf.X509, leaf.X509.NotAfter)
		certtest.WriteFile(t, dir, name+".crt", leaf.PEM())
		certtest.WriteFile(t, dir, name+".key", leaf.KeyPEM())
	}
	general, special := certtest.NewAuthority(t, "general", nil), certtest.NewAuthority(t, "special", nil)
	s.text(state.OptTLSCAFile, certtest.WriteFile(t, s.dir, "ca.pem", general.PEM()))
	certtest.WriteFile(t, dir, "own.example.com.ca", special.PEM())
	certtest.WriteFile(t, dir, "own.example.com.ocsp", staples["own.example.com"])
	s.text(state.OptTLSSNIPath, dir)
	s.set(state.OptTLSClient, state.Int(int(state.ClientCertificateRequired)))
	for _, c := range []struct {
		name  string
		by    *certtest.Cert
		taken bool
	}{
		{"own.example.com", special, true},
		{"own.example.com", general, false},
		{"else.example.com", general, true},
		{"else.example.com", special, false},
	} {
		pair := c.by.Issue("client").Pair()
		cfg := s.client()
		cfg.ServerName = c.name
		cfg.MaxVersion = tls.VersionTLS12 // where the handshake ends with the server's word
		cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
		conn, err := s.try(cfg)
		if (err == nil) != c.taken {
			t.Errorf("%s, a client of another authority %v: %v", c.name, !c.taken, err)
		}
		if err != nil {
			continue
		}
		want := ""
		if c.by == special {
			want = string(staples["own.example.com"])
		}
		if got := string(conn.ConnectionState().OCSPResponse); got != want {
			t.Errorf("%s: got the staple %q, want %q", c.name, got, want)
		}
	}
}

func TestOnlyADeletionEndsTheCertificateOfAName(t *testing.T) {
	s := newServer(t)
	dir := filepath.Join(s.dir, "names")
	os.Mkdir(dir, 0o700)
	leaf := s.root.Issue("own.example.com")
	certtest.WriteFile(t, dir, "own.example.com.crt", leaf.PEM())
	certtest.WriteFile(t, dir, "own.example.com.key", leaf.KeyPEM())
	s.text(state.OptTLSSNIPath, dir)
	cfg := s.client()
	cfg.ServerName = "own.example.com"
	expect := func(when string, want bool) {
		t.Helper()
		s.Reload()
		if _, err := s.try(cfg); (err == nil) != want {
			t.Errorf("%s: got %v, want the name's certificate: %t", when, err, want)
		}
	}
	expect("at first", true)

	// Unlike a closed directory, a link to itself is inaccessible even for root.
	os.Rename(dir, dir+".away")
	os.Symlink(dir, dir)
	expect("while the directory is inaccessible", true)

	os.Remove(dir)
	os.Mkdir(dir, 0o700)
	expect("without the file", false)
}

func TestFilesAreReadAgain(t *testing.T) {
	s := newServer(t)
	older, newer := s.responseFor(time.Minute), s.responseFor(time.Hour)
	s.text(state.OptTLSOCSP, certtest.WriteFile(t, s.dir, "ocsp", older))
	now := func() (*x509.Certificate, string) {
		t.Helper()
		cs := s.connect(s.client()).ConnectionState()
		return cs.PeerCertificates[0], string(cs.OCSPResponse)
	}
	first, got := now()
	if got != string(older) {
		t.Errorf("staple %q", got)
	}
	certtest.WriteFile(t, s.dir, "ocsp", newer)
	s.passes()
	if _, got := now(); got != string(newer) {
		t.Errorf("a new staple: got %q", got)
	}
	certtest.WriteFile(t, s.dir, "ocsp", []byte("no response"))
	s.passes()
	if _, got := now(); got != string(newer) {
		t.Errorf("a bad staple: got %q, want the one before", got)
	}
	if errs := s.Reload(); len(errs) > 0 {
		t.Errorf("reload = %v", errs)
	}
	certtest.WriteFile(t, s.dir, "cert.pem", []byte("half a file"))
	s.passes()
	if cert, _ := now(); !cert.Equal(first) {
		t.Error("a bad file has an effect")
	}
	errs := s.Reload()
	if want := "certificate " + s.dir + "/cert.pem: has no PEM block CERTIFICATE"; len(errs) != 1 || errs[0].Error() != want {
		t.Errorf("reload = %v, want %s", errs, want)
	}
	certtest.WriteFile(t, s.dir, "cert.pem", s.root.Issue("localhost").Both())
	s.passes()
	if cert, _ := now(); cert.Equal(first) {
		t.Error("the new file has no effect")
	}
	first, _ = now()
	certtest.WriteFile(t, s.dir, "cert.pem", s.root.Issue("localhost").Both())
	if errs := s.Reload(); len(errs) > 0 {
		t.Errorf("reload = %v", errs)
	}
	if cert, _ := now(); cert.Equal(first) {
		t.Error("the file that was reloaded has no effect")
	}
}

// A file that is written while pen runs may be half there: what was read before stays.
func TestHalfAFileChangesNothing(t *testing.T) {
	s := newServer(t)
	fresh := s.root.Issue("localhost")
	whole := slices.Concat(fresh.Both(), s.root.PEM())
	certtest.WriteFile(t, s.dir, "cert.pem", whole[:len(whole)-100])
	if errs := s.Reload(); len(errs) != 1 || !strings.Contains(errs[0].Error(), "has no end") {
		t.Errorf("got %v", errs)
	}
	if got := s.connect(s.client()).ConnectionState().PeerCertificates[0]; got.Equal(fresh.X509) {
		t.Error("half a file is in use")
	}
	certtest.WriteFile(t, s.dir, "cert.pem", whole)
	if errs := s.Reload(); len(errs) > 0 {
		t.Error(errs)
	}
	if got := s.connect(s.client()).ConnectionState().PeerCertificates[0]; !got.Equal(fresh.X509) {
		t.Error("the whole file is not in use")
	}
}
