package certs

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"testing"
	"time"

	"pen/proxy/internal/certs/certtest"
	"pen/proxy/internal/files"
	"pen/state"
)

// countedConn counts the calls that leave its event loop. With gone, its peer leaves during each.
type countedConn struct {
	net.Conn
	calls int
	gone  bool
}

func (c *countedConn) Aside(call func(context.Context)) bool {
	c.calls++
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	if c.gone {
		cancel()
	}
	call(ctx)
	return !c.gone
}

// setChecked dates the last check of all the store's files.
func (s *server) setChecked(at time.Time) {
	s.main.checked = at
	for _, w := range s.listed().all {
		w.checked = at
	}
	for _, w := range s.certsByName.all() {
		w.checked = at
	}
}

func TestFilesAreReadOnlyOutsideTheLoop(t *testing.T) {
	s, dir := newServer(t), t.TempDir()
	own := s.root.Issue("own.test")
	certtest.WriteFile(t, dir, "own.test.crt", own.PEM())
	certtest.WriteFile(t, dir, "own.test.key", own.KeyPEM())
	s.text(state.OptTLSSNIPath, dir)
	for _, c := range []struct {
		what, name   string
		due, stalled bool
		calls        int
		want         string // the certificate's name; empty: the client waits until it leaves
	}{
		{what: "no name", want: "localhost"},
		{what: "no name, due", due: true, calls: 1, want: "localhost"},
		{what: "a name without a file", name: "other.test", calls: 1, want: "localhost"},
		{what: "a name's first client", name: "own.test", calls: 1, want: "own.test"},
		{what: "its second client", name: "own.test", want: "own.test"},
		{what: "a loaded name, due", name: "own.test", due: true, calls: 1, want: "own.test"},
		{what: "a stalled disk, no name", due: true, stalled: true, want: "localhost"},
		{what: "a stalled disk, a loaded name", name: "own.test", due: true, stalled: true, want: "own.test"},
		{what: "a stalled disk, a new name", name: "other.test", stalled: true, calls: 1},
	} {
		s.setChecked(time.Now().Add(time.Hour))
		if c.due {
			s.setChecked(time.Time{})
		}
		for c.stalled && !s.reads.isFull() {
			s.reads <- struct{}{}
		}
		conn := &countedConn{gone: c.stalled}
		cfg, err := s.configForClient(&tls.ClientHelloInfo{ServerName: c.name, Conn: conn})
		got := ""
		if err == nil {
			got = cfg.Certificates[0].Leaf.DNSNames[0]
		}
		if got != c.want || conn.calls != c.calls {
			t.Errorf("%s: got %q (%v) after %d calls, want %q after %d", c.what, got, err, conn.calls, c.want, c.calls)
		}
	}
}

func TestTheSystemVerifiesServersOutsideTheLoop(t *testing.T) {
	s := newServer(t)
	between := certtest.NewAuthority(t, "between", s.root)
	s.text(state.OptTLSCertificate, certtest.WriteFile(t, s.dir, "chain.pem", append(between.Issue("localhost").Both(), between.PEM()...)))
	for _, c := range []struct {
		what, host string
		ca         *certtest.Cert
		valid      bool
	}{
		{"a valid chain", "localhost", s.root, true},
		{"another name", "other.test", s.root, false},
		{"another CA", "localhost", certtest.NewAuthority(t, "stranger", nil), false},
	} {
		caFile := certtest.WriteFile(t, t.TempDir(), "ca.pem", c.ca.PEM())
		client, err := NewClient(files.Source{}, state.ServerTLS{Mode: state.ServerTLSVerify, CAFile: caFile})
		if err != nil {
			t.Fatal(err)
		}
		client.systemCalls = make(blockingCalls, maxBlocked)
		conn, cfg := &countedConn{}, client.Config(c.host, "", nil)
		client.AvoidBlocking(cfg, conn)
		_, err = s.try(cfg)
		_, refused := errors.AsType[*tls.CertificateVerificationError](err)
		if (err == nil) != c.valid || refused == c.valid || conn.calls != 1 {
			t.Errorf("%s: got %v after %d calls, want valid: %t after one", c.what, err, conn.calls, c.valid)
		}
	}
}
