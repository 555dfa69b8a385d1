//go:build linux

package rig

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/net/dns/dnsmessage"

	"pen/test/lib/poll"
)

// PebbleConfig says where a Pebble runs and validates.
type PebbleConfig struct {
	Host              netip.Addr // at which pen reaches it
	Site              netip.Addr // that all names resolve to
	HTTPPort, TLSPort int        // at which it validates
	Lifetime          int        // of certificates, in seconds
	// NameServer is the address at which it looks names up; empty: its own, which knows Site.
	NameServer string
	// ExternalAccounts are HMAC keys by ID. If there are any, a new account needs one.
	ExternalAccounts map[string]string
	// In runs a function in the network namespace of the CA; nil: that of the test.
	In func(func() error) error
}

// Pebble is Let's Encrypt's test CA, with a name server of its own. pen talks to it through a
// reverse proxy, at which a test can watch and disturb each step of an order.
type Pebble struct {
	Directory string // for acme_server
	CAFile    string // for acme_ca_file

	config     PebbleConfig
	process    *Process
	management string
	client     *http.Client
	roots      *x509.CertPool

	mu        sync.Mutex // guards intercept
	intercept Interceptor
}

// An Interceptor handles a request to the CA. It calls pass to let the CA answer.
type Interceptor func(w http.ResponseWriter, r *http.Request, pass http.Handler)

// NewPebble starts a CA that runs until the test ends.
func NewPebble(t testing.TB, c PebbleConfig) *Pebble {
	t.Helper()
	bin, err := exec.LookPath("pebble")
	Need(t, err == nil, "pebble (go -C test/tools/pebble install tool)")
	if c.In == nil {
		c.In = func(f func() error) error { return f() }
	}
	dir, address := Dir(t), fmt.Sprint("127.0.0.1:", NewPort(t))
	p := &Pebble{config: c, management: fmt.Sprint("127.0.0.1:", NewPort(t)), roots: x509.NewCertPool()}
	p.CAFile = WriteFile(t, dir, "ca.pem", Certificate(t, c.Host.AsSlice()))
	p.client = &http.Client{Timeout: Patience, Transport: &http.Transport{
		DialContext:     func(_ context.Context, _, addr string) (net.Conn, error) { return p.Dial(addr) },
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
	}}
	t.Cleanup(p.client.CloseIdleConnections)
	settings, _ := json.Marshal(map[string]any{"pebble": map[string]any{
		"listenAddress": address, "managementListenAddress": p.management, "certificate": p.CAFile, "privateKey": p.CAFile,
		"httpPort": c.HTTPPort, "tlsPort": c.TLSPort, "keyAlgorithm": "ecdsa",
		"externalAccountBindingRequired": len(c.ExternalAccounts) > 0, "externalAccountMACKeys": c.ExternalAccounts,
		"profiles": map[string]any{"default": map[string]any{"validityPeriod": c.Lifetime}},
	}})
	resolver, front := p.listen(t, "127.0.0.1"), p.listen(t, c.Host.String())
	go serveNames(resolver, c.Site)
	cmd := exec.Command(bin, "-config", WriteFile(t, dir, "pebble.json", string(settings)), "-dnsserver", cmp.Or(c.NameServer, resolver.Addr().String()))
	cmd.Env = []string{"PEBBLE_VA_NOSLEEP=1", "PEBBLE_WFE_NONCEREJECT=0", "PEBBLE_AUTHZREUSE=0"}
	_ = c.In(func() error { p.process = StartCmd(t, dir, cmd); return nil })
	poll.Until(t, Patience, func() bool {
		_, err := p.fetch(address+"/dir", nil)
		root, _ := p.fetch(p.management+"/roots/0", nil)
		return err == nil && p.roots.AppendCertsFromPEM(root)
	}, func() string {
		return fmt.Sprintf("pebble does not answer: %s%s", p.process.Stdout(), p.process.Stderr())
	})
	p.serveFront(t, front, address)
	return p
}

func (p *Pebble) listen(t testing.TB, host string) (ln net.Listener) {
	if err := p.config.In(func() (err error) { ln, err = net.Listen("tcp", net.JoinHostPort(host, "0")); return err }); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	return ln
}

// serveFront starts the reverse proxy. It keeps the Host, from which Pebble makes its URLs.
func (p *Pebble) serveFront(t testing.TB, ln net.Listener, pebble string) {
	quiet := log.New(io.Discard, "", 0)
	pass := &httputil.ReverseProxy{
		Rewrite:   func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host = "https", pebble },
		Transport: p.client.Transport, ErrorLog: quiet,
	}
	p.intercept = func(w http.ResponseWriter, r *http.Request, pass http.Handler) { pass.ServeHTTP(w, r) }
	server := &http.Server{ErrorLog: quiet, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p.mu.Lock()
		intercept := p.intercept
		p.mu.Unlock()
		intercept(w, r, pass)
	})}
	go server.ServeTLS(ln, p.CAFile, p.CAFile)
	t.Cleanup(func() { server.Close() })
	p.Directory = "https://" + ln.Addr().String() + "/dir"
}

// Intercept gives all further requests to f.
func (p *Pebble) Intercept(f Interceptor) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.intercept = f
}

// Lines returns the lines with which pen uses this CA.
func (p *Pebble) Lines() []string {
	return []string{"acme_server " + p.Directory, "acme_ca_file " + p.CAFile}
}

// Count returns how often the CA has logged a text.
func (p *Pebble) Count(text string) int { return strings.Count(p.process.Stdout(), text) }

// Issued returns how many certificates the CA has issued.
func (p *Pebble) Issued() int { return p.Count("Issued certificate serial") }

// Dial connects from the CA's network namespace.
func (p *Pebble) Dial(addr string) (c net.Conn, err error) {
	err = p.config.In(func() error { c, err = net.DialTimeout("tcp", addr, time.Second); return err })
	return c, err
}

// ClientConfig returns the configuration of a client that trusts this CA alone.
func (p *Pebble) ClientConfig(name string) *tls.Config {
	return &tls.Config{RootCAs: p.roots, ServerName: name}
}

// Served returns the certificate that a client gets for a name at the site, if it is valid.
func (p *Pebble) Served(name string) (*x509.Certificate, error) {
	c, err := p.Dial(netip.AddrPortFrom(p.config.Site, uint16(p.config.TLSPort)).String())
	if err != nil {
		return nil, err
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(5 * time.Second))
	secure := tls.Client(c, p.ClientConfig(name))
	if err := secure.Handshake(); err != nil {
		return nil, err
	}
	return secure.ConnectionState().PeerCertificates[0], nil
}

// Await waits until a name is served with a valid certificate other than old, which may be nil.
func (p *Pebble) Await(t testing.TB, name string, old *x509.Certificate) (cert *x509.Certificate) {
	t.Helper()
	var err error
	for end := time.Now().Add(2 * time.Minute); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		if cert, err = p.Served(name); err == nil && !cert.Equal(old) {
			return cert
		}
	}
	t.Fatalf("no new certificate for %s: %v", name, err)
	return nil
}

// AskForRenewal moves the renewal window (ARI) of a certificate into the past.
func (p *Pebble) AskForRenewal(t testing.TB, cert *x509.Certificate) {
	t.Helper()
	info, _ := json.Marshal(map[string]any{"suggestedWindow": map[string]any{"start": time.Now().Add(-2 * time.Hour), "end": time.Now().Add(-time.Hour)}})
	body, _ := json.Marshal(map[string]string{"certificate": string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Raw})), "ariResponse": string(info)})
	if _, err := p.fetch(p.management+"/set-renewal-info/", body); err != nil {
		t.Fatal(err)
	}
}

// fetch makes a GET request, or with a body a POST.
func (p *Pebble) fetch(url string, body []byte) ([]byte, error) {
	r, err := http.NewRequest(http.MethodGet, "https://"+url, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	if body != nil {
		r.Method = http.MethodPost
	}
	resp, err := p.client.Do(r)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s", url, resp.Status)
	}
	return io.ReadAll(resp.Body)
}

// serveNames gives all names one IPv4 address, except those that begin with "nowhere". Pebble asks
// over TCP, one question for each connection.
func serveNames(ln net.Listener, site netip.Addr) {
	for {
		c, err := ln.Accept()
		if err != nil {
			return
		}
		c.SetDeadline(time.Now().Add(Patience))
		var size uint16
		binary.Read(c, binary.BigEndian, &size)
		b, _ := io.ReadAll(io.LimitReader(c, int64(size)))
		var m dnsmessage.Message
		if m.Unpack(b) == nil && len(m.Questions) == 1 {
			if q := m.Questions[0]; q.Type == dnsmessage.TypeA && !strings.HasPrefix(q.Name.String(), "nowhere") {
				m.Answers = []dnsmessage.Resource{{Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class}, Body: &dnsmessage.AResource{A: site.As4()}}}
			}
			m.Response = true
			b, _ = m.Pack()
			c.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(b))), b...))
		}
		c.Close()
	}
}
