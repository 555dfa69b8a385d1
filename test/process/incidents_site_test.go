//go:build linux

package process

import (
	"bufio"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pen/test/lib/names"
	"pen/test/lib/rig"
)

const siteName = "www.example.test"

// issued is a certificate with its key.
type issued struct {
	*x509.Certificate
	key ed25519.PrivateKey
}

// issue makes a certificate for a name and addresses. Without by, it is self-signed.
func issue(t testing.TB, by *issued, name string, left time.Duration, addresses ...net.IP) *issued {
	t.Helper()
	public, key, _ := ed25519.GenerateKey(nil)
	c := &issued{key: key, Certificate: &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, DNSNames: []string{name}, IPAddresses: addresses,
		NotBefore: time.Now().Add(-oneYear), NotAfter: time.Now().Add(left), IsCA: true, BasicConstraintsValid: true,
	}}
	if by == nil {
		by = c
	}
	der, err := x509.CreateCertificate(rand.Reader, c.Certificate, by.Certificate, public, by.key)
	if err == nil {
		c.Certificate, err = x509.ParseCertificate(der)
	}
	if err != nil {
		t.Fatal(err)
	}
	return c
}

const oneYear = 365 * 24 * time.Hour

func (c *issued) pem() string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw}))
}

func (c *issued) withKey() string {
	der, _ := x509.MarshalPKCS8PrivateKey(c.key)
	return c.pem() + string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
}

func (c *issued) listener(l net.Listener) net.Listener {
	return tls.NewListener(l, &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{c.Raw}, PrivateKey: c.key}}})
}

// headerListener closes the connections that do not begin with a PROXY header of version 1.
type headerListener struct{ net.Listener }

type bufferedConn struct {
	net.Conn
	r *bufio.Reader
}

func (c bufferedConn) Read(b []byte) (int, error) { return c.r.Read(b) }

func (l headerListener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		r := bufio.NewReader(c)
		if begin, _ := r.Peek(6); string(begin) == "PROXY " {
			r.ReadString('\n')
			return bufferedConn{c, r}, nil
		}
		c.Close()
	}
}

// webServer serves HTTP until the end of the test. wrap may be nil, and so may status, which means 200.
func webServer(t testing.TB, addr string, wrap func(net.Listener) net.Listener, status func(*http.Request) int) {
	t.Helper()
	l, err := net.Listen("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	if wrap != nil {
		l = wrap(l)
	}
	server := &http.Server{ErrorLog: log.New(io.Discard, "", 0), Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if status != nil {
			w.WriteHeader(status(r))
		}
	})}
	go server.Serve(l)
	t.Cleanup(func() { server.Close() })
}

// penctl returns the output of a command, and whether its status is 0.
func (d *daemon) penctl(command string) (string, bool) {
	out, err := exec.Command(rig.Penctl(d.t), append([]string{d.control}, strings.Fields(command)...)...).CombinedOutput()
	return string(out), err == nil
}

// An incidentSite is a node with the manual's two files, and its visitor.
type incidentSite struct {
	*daemon
	root, intermediate *issued
	lines              []string      // of site.conf
	launcher           []string      // what pen is started through
	names              *names.Server // nil: it has no name server of its own

	scheme, preamble string // how the visitor connects
}

func newIncidentSite(t *testing.T, lines string) *incidentSite {
	s := &incidentSite{daemon: place(t), root: issue(t, nil, "root", oneYear), scheme: "http"}
	s.control, s.intermediate = filepath.Join(s.dir, "ctl"), issue(t, s.root, "intermediate", oneYear)
	s.lines = strings.Split("listen "+s.address()+"; "+lines, "; ")
	s.write("pen.conf", "stored_config\n")
	s.write("root.pem", s.root.pem())
	s.write("other.pem", issue(t, nil, "other", oneYear).pem())
	return s
}

func (s *incidentSite) address() string { return s.block.Addr(1, 8443) }

func (s *incidentSite) write(name, text string) string { return rig.WriteFile(s.t, s.dir, name, text) }

func (s *incidentSite) save() string {
	return s.write("site.conf", strings.Join(s.expand(s.lines), "\n")+"\n")
}

func (s *incidentSite) launch() {
	argv := append(s.launcher, rig.Pen(s.t))
	argv = append(argv, s.expand(rig.AsRoot("-f", "-C", s.control, "-F", "{dir}/pen.conf", "--data-dir", "{dir}/data"))...)
	s.Process = rig.Start(s.t, s.dir, argv[0], argv[1:]...)
	s.answers()
}

func (s *incidentSite) run(command string) {
	s.t.Helper()
	if out, ok := s.penctl(command); !ok {
		s.t.Fatalf("penctl %s: %s", command, out)
	}
}

// visit returns nil if a client that verifies certificates gets the site's page.
func (s *incidentSite) visit() error {
	roots := x509.NewCertPool()
	roots.AddCert(s.root.Certificate)
	visitor := http.Client{Timeout: rig.Patience, Transport: &http.Transport{
		DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: roots},
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			c, err := new(net.Dialer).DialContext(ctx, network, s.address())
			if err == nil {
				io.WriteString(c, s.preamble)
			}
			return c, err
		},
	}}
	response, err := visitor.Get(s.scheme + "://" + siteName + "/page")
	if err != nil {
		return err
	}
	if response.Body.Close(); response.StatusCode != http.StatusOK {
		return fmt.Errorf("status %d", response.StatusCode)
	}
	return nil
}
