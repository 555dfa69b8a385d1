//go:build linux

package process

import (
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// acmeSite is a standalone pen with a CA.
type acmeSite struct {
	*rig.Process
	t            *testing.T
	ca           *rig.Pebble
	dir, control string
	plain, https string // addresses
}

// newACMESite starts a CA whose certificates last that many seconds.
func newACMESite(t *testing.T, lifetime int) *acmeSite {
	t.Parallel()
	host := netip.MustParseAddr(rig.NewBlock(t).Host(1))
	httpPort, tlsPort := rig.NewPort(t), rig.NewPort(t)
	s := &acmeSite{t: t, dir: rig.Dir(t), plain: fmt.Sprint(host, ":", httpPort), https: fmt.Sprint(host, ":", tlsPort)}
	s.control = filepath.Join(s.dir, "ctl")
	s.ca = rig.NewPebble(t, rig.PebbleConfig{Host: netip.MustParseAddr("127.0.0.1"), Site: host, HTTPPort: httpPort, TLSPort: tlsPort, Lifetime: lifetime})
	t.Cleanup(func() {
		if t.Failed() && s.Process != nil {
			t.Log(s.Stderr())
		}
	})
	return s
}

// start runs pen with these lines, which " / " separates.
func (s *acmeSite) start(lines string) {
	all := append(s.ca.Lines(), "acme_account admin@example.com")
	file := rig.WriteFile(s.t, s.dir, "pen.conf", strings.Join(append(all, strings.Split(lines, " / ")...), "\n")+"\n")
	s.Process = rig.Start(s.t, s.dir, rig.Pen(s.t), rig.AsRoot("-f", "-F", file, "-C", s.control)...)
}

// sees waits until the output of penctl has a text.
func (s *acmeSite) sees(command, want string) {
	s.t.Helper()
	var out []byte
	poll.Until(s.t, time.Minute, func() bool {
		cmd := exec.Command(rig.Penctl(s.t), strings.Fields(command)...)
		cmd.Env = append(rig.Env(), "PENCTL="+s.control)
		out, _ = cmd.CombinedOutput()
		return strings.Contains(string(out), want)
	}, func() string { return fmt.Sprintf("%s: got %q, want %q in it", command, out, want) })
}

func TestASiteGetsItsCertificateByHTTP(t *testing.T) {
	s := newACMESite(t, 90*86400)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "shop") }))
	defer server.Close()
	backend := netip.MustParseAddrPort(server.Listener.Addr().String())
	lines := fmt.Sprintf("data_dir data / service plain / listen %s / http / redirect https / "+
		"service shop / listen %s / http / acme nowhere.example.com Shop.example.com / server 0 address 127.0.0.1 port %d", s.plain, s.https, backend.Port())
	s.start(lines)
	cert := s.ca.Await(t, "shop.example.com", nil)
	if s.ca.Count("Attempting to validate w/ HTTP: http://shop.example.com") == 0 {
		t.Error("the name was not validated by http-01")
	}
	transport := &http.Transport{TLSClientConfig: s.ca.ClientConfig("shop.example.com"), ForceAttemptHTTP2: true}
	defer transport.CloseIdleConnections()
	resp, err := (&http.Client{Transport: transport}).Get("https://" + s.https)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if body, _ := io.ReadAll(resp.Body); string(body) != "shop" || resp.ProtoMajor != 2 {
		t.Errorf("got %q by %s, want the server's response by HTTP/2", body, resp.Proto)
	}
	s.sees("certificates", "shop.example.com service shop state valid expires "+cert.NotAfter.UTC().Format(time.RFC3339))
	s.sees("-o json certificates", `"expires":null,"failures":`)
	s.sees("-o table certificates", "valid    in 89 days")
	s.sees("doctor", "nowhere.example.com has no certificate yet: challenge ")
	s.sees("certificates renew other.example.com", "no service that listens has acme other.example.com")

	s.Kill()
	s.start(lines)
	if again := s.ca.Await(t, "shop.example.com", nil); !again.Equal(cert) || s.ca.Issued() != 1 {
		t.Errorf("after a restart: got serial %x of %d certificates, want %x of 1", again.SerialNumber, s.ca.Issued(), cert.SerialNumber)
	}
}

func TestACertificateRenewsItselfByTLSALPN(t *testing.T) {
	rig.Slow(t)
	s := newACMESite(t, 12)
	s.start(fmt.Sprintf("listen %s / acme shop.example.com / dummy", s.https))
	s.ca.Await(t, "shop.example.com", s.ca.Await(t, "shop.example.com", nil))
	if s.ca.Count("is a replacement of") == 0 {
		t.Error("the renewal has not named the certificate that it replaces")
	}
}

func TestTheOtherChallengeIsTriedAfterAFailure(t *testing.T) {
	rig.Slow(t)
	s := newACMESite(t, 90*86400)
	// The CA does not reach the plain service, and the file's certificate serves meanwhile.
	rig.WriteFile(t, s.dir, "old.pem", rig.Certificate(t))
	s.start(fmt.Sprintf("listen %s / ssl_certificate old.pem / acme shop.example.com / dummy / service plain / listen 127.0.0.1:%d / http / redirect https", s.https, rig.NewPort(t)))
	s.sees("certificates", "failures 1 error challenge http-01: connection: ")
	s.sees("certificates", "next_attempt never failures 0") // the file's
	s.ca.Await(t, "shop.example.com", nil)
	c, err := tls.Dial("tcp", s.https, &tls.Config{InsecureSkipVerify: true})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if got := c.ConnectionState().PeerCertificates[0].Subject.CommonName; got != "localhost" {
		t.Errorf("without a name: got the certificate of %q, want that of the file", got)
	}
}

// A client that poses as the CA is asked for no certificate, so it must get no further.
func TestAChallengeHandshakeReachesNoServer(t *testing.T) {
	s := newACMESite(t, 90*86400)
	checked := make(chan struct{})
	s.ca.Intercept(func(w http.ResponseWriter, r *http.Request, pass http.Handler) {
		if strings.HasPrefix(r.URL.Path, "/chalZ/") {
			select {
			case <-checked:
			case <-t.Context().Done():
			}
		}
		pass.ServeHTTP(w, r)
	})
	rig.WriteFile(t, s.dir, "clients.pem", rig.Certificate(t))
	s.start(fmt.Sprintf("listen %s / acme shop.example.com / ssl_client_certificate require / ssl_ca_file clients.pem / dummy", s.https))
	get := func(protocols ...string) (reply string, err error) {
		c, err := tls.Dial("tcp", s.https, &tls.Config{InsecureSkipVerify: true, ServerName: "shop.example.com", NextProtos: protocols})
		if err != nil {
			return "", err
		}
		defer c.Close()
		c.SetDeadline(time.Now().Add(rig.Patience))
		io.WriteString(c, "GET / HTTP/1.0\r\n\r\n")
		b, _ := io.ReadAll(c)
		return string(b), nil
	}
	var reply string
	var err error
	poll.Until(t, time.Minute, func() bool {
		reply, err = get("acme-tls/1")
		return err == nil
	}, func() string { return "during the challenge: " + err.Error() })
	if reply != "" {
		t.Fatalf("during the challenge: got %q, want a handshake and nothing more", reply)
	}
	close(checked)
	s.ca.Await(t, "shop.example.com", nil)
	if reply, _ := get(); reply != "" {
		t.Errorf("without a client certificate: got %q, want nothing", reply)
	}
}

func TestACMEWorksInAChroot(t *testing.T) {
	rig.NeedRoot(t)
	s := newACMESite(t, 90*86400)
	s.start(fmt.Sprintf("chroot %s / listen %s / acme shop.example.com / dummy", rig.Dir(t), s.https))
	s.ca.Await(t, "shop.example.com", nil)
}

func TestMistakesWithACMEAreReported(t *testing.T) {
	t.Parallel()
	const site = "acme_account a@example.com / listen 127.0.0.1:8443 / dummy / "
	for lines, want := range map[string]string{
		"listen 127.0.0.1:8443 / acme a.test":         "acme needs acme_account EMAIL",
		site + "acme a.test":                          "acme without data_dir",
		site + "acme *.a.test":                        "a wildcard needs a DNS challenge",
		site + "acme a*.a.test":                       "the whole first label",
		site + "acme_dns exec hook":                   "not the absolute path",
		site + "acme_dns rfc2136 127.0.0.1:0":         "is not a name server's HOST",
		site + "acme_dns rfc2136 127.0.0.1:1":         "needs acme_dns_key_file",
		site + "acme_dns_domains *.a.test":            "leave out the *",
		site + "acme_dns_delay 60":                    "no effect without acme_dns",
		site + "acme_eab_file pen.conf":               "it must hold the key ID",
		site + "acme 192.0.2.1":                       "that is an address",
		site + "acme a.test,b.test":                   "separate names with spaces",
		site + "acme bücher.test":                     "begins with xn--",
		site + "acme a.test / protocol udp":           "protocol udp and acme cannot be combined",
		site + "acme a.test / ssl_key a.key":          "ssl_key has no effect without ssl_certificate",
		site + "acme a.test / ssl_ca_file absent.pem": "absent.pem: no such file",
		site + "service b / acme a.test":              "acme has no effect without listen",
		site + "acme_account admin":                   "expected a mail address",
		site + "acme_server http://127.0.0.1/dir":     "begins with https://",
		site + "acme_ca_file absent.pem":              "acme_ca_file: read ",
	} {
		file := rig.WriteFile(t, t.TempDir(), "pen.conf", strings.ReplaceAll(lines, " / ", "\n")+"\n")
		if out, _ := exec.Command(rig.Pen(t), "--check", "-F", file).CombinedOutput(); !strings.Contains(string(out), want) {
			t.Errorf("%s: got %q, want %q in it", lines, out, want)
		}
	}
}
