//go:build linux

package process

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"pen/test/lib/rig"
)

// A siteProtocol is what a listener and its clients speak.
type siteProtocol struct {
	lines  string // of the listener
	offers siteNeed

	datagrams, secure, http2 bool
}

const (
	withTLS            = "ssl_certificate {dir}/cert.pem"
	withClientsOfStaff = withTLS + "; ssl_ca_file {dir}/staff.pem; ssl_client_certificate require"
)

var siteProtocols = map[string]siteProtocol{
	"tcp":    {offers: streams},
	"udp":    {lines: "protocol udp", datagrams: true},
	"tls":    {lines: withTLS, offers: hostNames, secure: true},
	"http1":  {lines: "http", offers: requests},
	"mutual": {lines: "http; " + withClientsOfStaff, offers: requests, secure: true},
	"http2":  {lines: "http; " + withTLS, offers: requests, secure: true, http2: true},

	"passthrough": {lines: "http; " + withTLS, offers: unopened, secure: true},
	"nontls":      {lines: "http; " + withTLS, offers: unopened},
}

// A siteClient does all that the restrictions name. It posts two bytes to /admin with a malformed
// X-Forwarded-For and no password. It speaks only TLS 1.2 with AES, and has a revoked certificate.
type siteClient struct {
	siteProtocol
	identity *tls.Config
	number   int // selects its address
}

func (c *siteClient) address() string {
	return fmt.Sprintf("127.0.%d.%d", 1+c.number/250, 1+c.number%250)
}

// isServedTwice reports whether two connections are served at a time. The second comes while the first is
// receiving its response, and so has been routed.
func (c *siteClient) isServedTwice(front string) bool {
	for range 2 {
		conn, err := c.dial(front)
		if err != nil {
			return false
		}
		defer conn.Close()
		if !c.isServed(conn) {
			return false
		}
	}
	return true
}

func (c *siteClient) dial(front string) (net.Conn, error) {
	source := net.ParseIP(c.address())
	switch {
	case strings.HasPrefix(front, "/"):
		return net.Dial("unix", front)
	case c.datagrams:
		return (&net.Dialer{LocalAddr: &net.UDPAddr{IP: source}}).Dial("udp", front)
	}
	return (&net.Dialer{LocalAddr: &net.TCPAddr{IP: source}, Control: rig.NoPort}).Dial("tcp", front)
}

func (c *siteClient) isServed(conn net.Conn) bool {
	if c.datagrams {
		conn.SetDeadline(time.Now().Add(300 * time.Millisecond)) // a refusal is silence
		io.WriteString(conn, "a datagram")
		_, err := conn.Read(make([]byte, 64))
		return err == nil
	}
	conn.SetDeadline(time.Now().Add(rig.Patience))
	if c.secure {
		conn = tls.Client(conn, c.tlsConfig())
	}
	response, err := c.post(conn) //nolint:bodyclose // the response stays open until its connection closes
	return err == nil && response.StatusCode == http.StatusOK
}

func (c *siteClient) tlsConfig() *tls.Config {
	config := c.identity.Clone()
	config.ServerName = "a.test"
	config.MaxVersion = tls.VersionTLS12
	config.CurvePreferences = nil
	config.CipherSuites = []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256}
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &config.Certificates[0], nil }
	if c.http2 {
		config.NextProtos = []string{"h2"}
	}
	return config
}

func (c *siteClient) post(conn net.Conn) (*http.Response, error) {
	request, err := http.NewRequest(http.MethodPost, "https://a.test/admin/a", strings.NewReader("ab"))
	if err != nil {
		return nil, err
	}
	request.Header.Set("X-Forwarded-For", "nonsense")
	if c.http2 {
		transport := http.Transport{
			Protocols:   new(http.Protocols),
			DialContext: func(context.Context, string, string) (net.Conn, error) { return conn, nil },
		}
		transport.Protocols.SetUnencryptedHTTP2(true) // conn does the encryption
		h2, err := transport.NewClientConn(request.Context(), "http", "a.test:443")
		if err != nil {
			return nil, err
		}
		return h2.RoundTrip(request)
	}
	if err := request.Write(conn); err != nil {
		return nil, err
	}
	return http.ReadResponse(bufio.NewReader(conn), request)
}

// startSiteServers serves datagrams and HTTP at an address, over TLS if secure is set. It refuses /gate, and
// keeps each other response open.
func startSiteServers(t *testing.T, address string, secure bool) {
	ln, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	if secure {
		text := []byte(rig.Certificate(t))
		pair, err := tls.X509KeyPair(text, text)
		if err != nil {
			t.Fatal(err)
		}
		ln = tls.NewListener(ln, &tls.Config{Certificates: []tls.Certificate{pair}})
	}
	server := &http.Server{ErrorLog: log.New(io.Discard, "", 0), Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/gate" {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		io.Copy(io.Discard, r.Body)
		http.NewResponseController(w).Flush()
		<-r.Context().Done()
	})}
	go server.Serve(ln)
	t.Cleanup(func() { server.Close() })

	datagrams, err := net.ListenPacket("udp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { datagrams.Close() })
	go func() {
		for b := make([]byte, 64); ; {
			n, from, err := datagrams.ReadFrom(b)
			if err != nil {
				return
			}
			datagrams.WriteTo(b[:n], from)
		}
	}()
}
