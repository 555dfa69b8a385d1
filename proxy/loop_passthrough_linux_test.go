package proxy

import (
	"bytes"
	"crypto/tls"
	"io"
	"net"
	"net/netip"
	"testing"
	"time"

	"pen/proxy/internal/certs/certtest"
	"pen/proxy/internal/clienthello"
	"pen/state"
	"pen/test/lib/tier"
)

const vaultName = "vault.a.test"

// passThrough passes a name through to the new service vault, and returns the configuration of a client that
// trusts only that service's server.
func (s *namedSite) passThrough(name string) *tls.Config {
	t := s.t.(*testing.T)
	root := certtest.NewAuthority(t, "vault", nil)
	s.route(name, "vault", tlsBackend(t, root.Issue(name), echoTLS))
	s.apply(state.SetRoute{Pattern: name, To: "vault", Passthrough: true})
	return &tls.Config{RootCAs: root.Pool(), ServerName: name}
}

func TestANamePassesBesideEndedOnes(t *testing.T) {
	withEachALPN(t, func(t *testing.T, protocol string) {
		s := newNamedSite(t, state.ClientCertificateRequired)
		vault := s.passThrough(vaultName)
		exchange(t, s.connect(vault), "whole")
		exchange(t, tls.Client(inPackets{s.dial(), t}, vault), "split")
		s.holds("vault", 2)
		s.visit(adminName, s.ann, protocol).want(t, adminName, "admin CN=ann")
		s.visit("", nil, protocol).want(t, wwwName, "www")
		s.visit("", nil, protocol).want(t, vaultName, "421")
		s.visit(wwwName, nil, protocol).want(t, vaultName, "421")
		if err := tls.Client(inPackets{s.dial(), t}, visitorConfig(wwwName, nil, protocol)).Handshake(); err != nil {
			t.Errorf("a split hello for an ended name: %v", err)
		}
		if got := s.frontend("vault").accepted.Load(); got != 2 {
			t.Errorf("the target has had %d clients, want 2", got)
		}
	})
}

func TestAnOpenConnectionReconnectsWhenItsNameBeginsToPass(t *testing.T) {
	s := newNamedSite(t, state.ClientCertificateRequired)
	v := s.visit(wwwName, nil, "h2")
	v.want(t, wwwName, "www")
	s.passThrough(wwwName)
	v.want(t, wwwName, "421")
	eventually(t, "a GOAWAY", func() bool { return v.h2.Available() == 0 })
}

func TestAHelloTakesTheSettingsOfItsEnd(t *testing.T) {
	s := newNamedSite(t, state.ClientCertificateRequired)
	s.passThrough(vaultName)
	c := s.dial()
	s.holds("", 1)
	s.apply(state.SetRoute{Pattern: vaultName, To: "www"})
	if err := tls.Client(c, &tls.Config{RootCAs: s.root.Pool(), ServerName: vaultName}).Handshake(); err != nil {
		t.Errorf("the listener does not end TLS: %v", err)
	}
}

func TestAHelloPassesIfItsListenerNoLongerEndsTLS(t *testing.T) {
	s := newNamedSite(t, state.ClientCertificateRequired)
	s.set(state.OptHTTP, state.Bool(false))
	vault := s.passThrough(vaultName)
	c := s.dial()
	s.holds("", 1)
	s.text(state.OptTLSCertificate, "")
	exchange(t, tls.Client(c, vault), "hello")
}

func TestAnOversizedHelloIsNotPassedOn(t *testing.T) {
	s := newNamedSite(t, state.ClientCertificateRequired)
	s.passThrough(vaultName)
	cfg := visitorConfig(vaultName, nil, "http/1.1")
	for len(cfg.NextProtos)*255 < clienthello.MaxSize {
		cfg.NextProtos = append(cfg.NextProtos, string(bytes.Repeat([]byte("x"), 255)))
	}
	s.visitWith(cfg).want(t, vaultName, "421")
	s.set(state.OptHTTP, state.Bool(false))
	s.visitWith(cfg).want(t, vaultName, noHandshake)
	if got := s.frontend("vault").accepted.Load(); got != 0 {
		t.Errorf("the target has had %d clients, want none", got)
	}
}

func TestSSHSharesAPortThatEndsTLS(t *testing.T) {
	s := newNamedSite(t, state.ClientCertificateRequired)
	s.route(state.NonTLS, "ssh", startServer(t, loopback, echo))
	exchange(t, s.dial(), "SSH-2.0-x\r\n")
	s.visit(wwwName, nil, "h2").want(t, wwwName, "www")
	s.holds("ssh", 1)
}

func TestTheListenersRulesApplyToPassingClients(t *testing.T) {
	here := netip.MustParsePrefix("127.0.0.1/32")
	list := func(addr string) state.Op {
		return state.AppendACL{List: 1, Entry: state.ACLEntry{Permit: true, Addr: netip.MustParseAddr(addr), Mask: netip.MustParseAddr("255.255.255.255")}}
	}
	required := state.Int(int(state.ClientCertificateRequired))
	for _, c := range []struct {
		name   string
		ops    []state.Op
		passes bool
	}{
		{"client_acl", []state.Op{list("192.0.2.1"), setIn("", state.OptClientACL, state.Int(1))}, false},
		{"a listed client", []state.Op{list("127.0.0.1"), setIn("", state.OptClientACL, state.Int(1))}, true},
		{"ban", []state.Op{state.SetBan{Prefix: here, Until: 1 << 60}}, false},
		{"proxy_in", trust("127.0.0.1"), false},
		{"maintenance", []state.Op{setIn("", state.OptMaintenance, state.Text("on"))}, false},
		{"maintenance of the target", []state.Op{setIn("vault", state.OptMaintenance, state.Text("on")), setIn("ssh", state.OptMaintenance, state.Text("on"))}, false},
		{"exempt from maintenance", []state.Op{list("127.0.0.1"), setIn("", state.OptMaintenance, state.Text("except 1"))}, true},
		{"maintenance of another target", []state.Op{setIn("www", state.OptMaintenance, state.Text("on"))}, true},

		// Validation refuses these, but two concurrent changes can produce them.
		{"path", []state.Op{state.SetRestriction{Rule: state.Restriction{Path: "/a", Kind: state.RestrictDeny}}}, false},
		{"certificates", []state.Op{setIn("", state.OptTLSClient, required)}, false},
		{"certificates of the target", []state.Op{setIn("vault", state.OptTLSClient, required), setIn("ssh", state.OptTLSClient, required)}, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newNamedSite(t, state.ClientCertificateRequired)
			vault := s.passThrough(vaultName)
			s.route(state.NonTLS, "ssh", startServer(t, loopback, echo))
			s.apply(c.ops...)
			for name, speak := range map[string]func(net.Conn) error{
				"TLS": func(conn net.Conn) error { return tls.Client(conn, vault).Handshake() },
				"SSH": func(conn net.Conn) error {
					io.WriteString(conn, "SSH-2.0-OpenSSH_9.2\r\n")
					_, err := conn.Read(make([]byte, 1))
					return err
				},
			} {
				conn, err := net.Dial("tcp", s.Address("")) // the reset of a ban may fail it
				if err == nil {
					conn.SetDeadline(time.Now().Add(time.Minute))
					err = speak(conn)
					conn.Close()
				}
				if (err == nil) != c.passes || timedOut(err) {
					t.Errorf("%s ends with %v, want it to pass: %t", name, err, c.passes)
				}
			}
		})
	}
}

func TestMaintenanceResetsOnlyNewPassingClients(t *testing.T) {
	s := newNamedSite(t, state.ClientCertificateRequired)
	s.route(state.NonTLS, "ssh", startServer(t, loopback, echo))
	open := s.dial()
	exchange(t, open, "before")
	s.text(state.OptMaintenance, "on")
	c := s.dial()
	io.WriteString(c, "SSH-2.0-x\r\n")
	wasReset(t, c)
	exchange(t, open, "after")
	s.visit(wwwName, nil, "h2").want(t, wwwName, "503")
}

func TestAPassingClientKeepsItsAddressThroughPROXYHeaders(t *testing.T) {
	const header = "PROXY TCP4 192.0.2.7 192.0.2.1 4000 443\r\n"
	s := newNamedSite(t, state.ClientCertificateRequired)
	s.route(state.NonTLS, "ssh", startServer(t, loopback, echo))
	s.apply(append(trust("127.0.0.1"), setIn("ssh", state.OptProxyOut, state.Int(int(state.ProxyV1))))...)
	c := s.dial()
	io.WriteString(c, header+"SSH")
	wantRead(t, c, header+"SSH")
	c = s.dial()
	io.WriteString(c, header)
	if err := tls.Client(c, visitorConfig(wwwName, nil, "h2")).Handshake(); err != nil {
		t.Errorf("an ended name behind a PROXY header: %v", err)
	}
}

func TestASlowHelloAtAListenerThatEndsTLSTimesOut(t *testing.T) {
	tier.NotQuick(t, "waits out a timeout")
	if !inOwnProcess(t) {
		return
	}
	s := newUnstartedProxy(t, Options{}, 0).impatient().startSafe()
	s.route(state.NonTLS, "ssh", startServer(t, loopback, echo))
	s.dial().Write(tlsRecordPrefix)
	s.refused(HandshakeTimeout, 1)
	s.holds("", 0)
}
