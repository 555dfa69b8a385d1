package health

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"pen/internal/base/ciphers"
)

// tlsHandshake is a handshake and nothing more.
type tlsHandshake struct{}

func (tlsHandshake) talk(ctx context.Context, c *conn, s *Server) error {
	t, err := handshake(ctx, c, s, "")
	if err == nil {
		t.Close()
	}
	return err
}

// lenientTLS returns a configuration that accepts any certificate, and old versions and ciphers. A check
// must not fail a server that its clients can use, and what they trust and offer is unknown here.
func lenientTLS(s *Server) *tls.Config {
	return &tls.Config{
		ServerName:         s.tlsName(),
		InsecureSkipVerify: true,
		MinVersion:         tls.VersionTLS10,
		CipherSuites:       ciphers.Lenient(),
	}
}

// handshake makes a TLS handshake over c. protocol is offered by ALPN unless it is empty.
func handshake(ctx context.Context, c *conn, s *Server, protocol string) (net.Conn, error) {
	if s.Secure {
		s.sawCertificate(Validity{})
		return c, nil
	}
	asked := false
	settings := lenientTLS(s) // checkCertificate checks dates and name
	settings.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		asked = true
		return &tls.Certificate{}, nil
	}
	if protocol != "" {
		settings.NextProtos = []string{protocol}
	}
	t := tls.Client(c, settings)
	err := t.HandshakeContext(ctx)
	if err == nil {
		return t, checkCertificate(t.ConnectionState().PeerCertificates, s)
	}
	_, plain := errors.AsType[tls.RecordHeaderError](err)
	op, broken := errors.AsType[*net.OpError](err)
	alert := broken && op.Op == "remote error"
	switch {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case plain:
		if name := detectProtocol(c.head); name != "" && name != "TLS" {
			return nil, mismatch("the server speaks %s without TLS at this port", name)
		}
		return nil, mismatch("the server speaks no TLS at this port: %s", quote(c.head))
	case alert && asked && protocol == "":
		return t, nil // it demands a client certificate, so it is alive
	case broken && !alert, errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return nil, err
	}
	return nil, failed("TLS handshake: %s", strings.ReplaceAll(err.Error(), "tls: ", ""))
}

// started is what the clock said when this process began.
var started = time.Now()

// outOfDate returns an error if a certificate is outside its validity period both by the wall clock
// (now) and by the start time plus the monotonic time since (steady). By now alone a clock jump
// would take all servers down; steady alone is wrong if the clock was corrected after the start.
func outOfDate(c *x509.Certificate, now, steady time.Time) error {
	switch {
	case !steady.Before(c.NotBefore) && !steady.After(c.NotAfter):
	case now.After(c.NotAfter):
		return failed("its certificate expired on %s", c.NotAfter.UTC().Format(time.DateOnly))
	case now.Before(c.NotBefore):
		return failed("its certificate is not valid before %s", c.NotBefore.UTC().Format(time.DateTime))
	}
	return nil
}

// Validity is the period in which a certificate is valid. The zero value stands for no certificate.
type Validity struct{ From, Until time.Time }

// UsesTLS reports whether the check begins with a TLS handshake.
func (c *Check) UsesTLS() bool {
	request, _ := c.talk.(httpRequest)
	return request.tls || c.talk == talker(tlsHandshake{})
}

func (s *Server) sawCertificate(v Validity) {
	if s.SawCertificate != nil {
		s.SawCertificate(v)
	}
}

// checkCertificate returns an error if the certificate is for another name than s.Host, or if clients
// would refuse it for its dates.
func checkCertificate(chain []*x509.Certificate, s *Server) error {
	if len(chain) == 0 {
		return nil
	}
	own, host := chain[0], s.Host
	s.sawCertificate(Validity{own.NotBefore, own.NotAfter})
	if err := outOfDate(own, time.Now(), started.Add(time.Since(started))); err != nil && !s.PortForChecks {
		return err
	}
	switch {
	case host == "" || own.VerifyHostname(host) == nil:
		return nil
	case len(own.DNSNames) == 0 && len(own.IPAddresses) == 0:
		return failed("its certificate has no subject alternative name, so it is not for %s", host)
	}
	return failed("its certificate is for %s, not for %s", namesOf(own), host)
}

// namesOf are the names of a certificate, as far as a line has room for them.
func namesOf(c *x509.Certificate) string {
	names := c.DNSNames
	for _, ip := range c.IPAddresses {
		names = append(names, ip.String())
	}
	more := ""
	if len(names) > 3 {
		names, more = names[:3], fmt.Sprintf(" and %d more", len(names)-3)
	}
	return quote([]byte(strings.Join(names, ", "))) + more
}
