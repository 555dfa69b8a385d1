//go:build linux

package cluster

import (
	"context"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"pen/internal/base/wait"
	"pen/test/lib/lab"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

const shopName = "shop.example.com"

// site is a cluster that orders its certificates from Pebble.
type site struct {
	*suite
	ca *rig.Pebble
}

// prepareSite writes the file of a site with a CA. The lab's own service has port 80.
func prepareSite(t *testing.T, nodes int) site {
	rig.Slow(t)
	s := prepareOf(t, lab.Config{Nodes: nodes})
	ca := rig.NewPebble(t, rig.PebbleConfig{Host: lab.ClientsRouter, Site: lab.VIP, HTTPPort: 80, TLSPort: 443, Lifetime: 90 * 86400, In: s.OnClients})
	var err error
	s.Cluster, err = s.NewCluster(rig.Bin(t), append(ca.Lines(), "http", "acme_account admin@example.com",
		"service shop", "listen 443", "http", "acme "+shopName, fmt.Sprintf("server 0 address %s port %d", s.Servers[0].Addr, lab.Port))...)
	must(t, err)
	return site{s, ca}
}

// startSite returns a site that serves its first certificate.
func startSite(t *testing.T, nodes int) (site, *x509.Certificate) {
	s := prepareSite(t, nodes)
	must(t, s.Start(s.Nodes...))
	first := s.ca.Await(t, shopName, nil)
	s.well(t)
	return s, first
}

// end stops pen on a node with a signal, and waits for that.
func (s site) end(t *testing.T, n *lab.Node, signal syscall.Signal) {
	s.Pen(n).Signal(signal)
	if _, ended := s.Pen(n).Wait(time.Minute); !ended {
		t.Fatalf("pen on %s does not end", n.Name)
	}
}

// serves checks that the site still serves cert, and that the CA has issued no more than that many.
func (s site) serves(t *testing.T, when string, cert *x509.Certificate, issued int) {
	t.Helper()
	if got := s.ca.Await(t, shopName, nil); !got.Equal(cert) || s.ca.Issued() != issued {
		t.Fatalf("%s: got serial %x of %d certificates, want %x of %d", when, got.SerialNumber, s.ca.Issued(), cert.SerialNumber, issued)
	}
}

// sees waits until a node's reply to a command has a text, and returns the reply.
func (s site) sees(t *testing.T, n *lab.Node, command, want string) (reply string) {
	t.Helper()
	poll.Until(t, time.Minute, func() bool {
		reply, _ = s.Ask(t.Context(), n, strings.Fields(command)...)
		return strings.Contains(reply, want)
	}, func() string { return fmt.Sprintf("%s on %s: got %q, want %q in it", command, n.Name, reply, want) })
	return reply
}

func TestAnOrderSurvivesTheLeaderAtEachStep(t *testing.T) {
	s, cert := startSite(t, 3)
	issued := 1
	for _, step := range []string{"/sign-me-up", "/order-plz", "/my-order/", "/authZ/", "/chalZ/", "/finalize-order/", "/certZ/"} {
		leader := s.holder(t)
		victim, killed := s.Pen(leader), make(chan struct{})
		var once sync.Once
		// The CA carries the step out, and the leader dies before it hears of that.
		s.ca.Intercept(func(w http.ResponseWriter, r *http.Request, pass http.Handler) {
			if strings.HasPrefix(r.URL.Path, step) {
				once.Do(func() {
					pass.ServeHTTP(httptest.NewRecorder(), r)
					victim.Signal(syscall.SIGKILL)
					victim.Wait(time.Minute)
					close(killed)
					panic(http.ErrAbortHandler)
				})
			}
			pass.ServeHTTP(w, r)
		})
		// Whatever its settings, Pebble reuses one authorization in a hundred, which skips two steps.
		for orders := 0; !wait.IsClosed(killed); orders++ {
			if orders == 3 {
				t.Fatalf("no request for %s", step)
			}
			s.ask(t, s.others(leader)[0], "certificates", "renew", shopName)
			cert, issued = s.ca.Await(t, shopName, cert), issued+1
			poll.Holds(5*time.Second, func() bool { return wait.IsClosed(killed) }) // not if the step was skipped
		}
		s.restart(t)
		s.well(t)
		s.serves(t, "after a kill at "+step, cert, issued)
	}
}

func TestTheBackoffOfAFailingRenewalOutlivesTheLeader(t *testing.T) {
	s, cert := startSite(t, 3)
	var orders atomic.Int32
	s.ca.Intercept(func(w http.ResponseWriter, r *http.Request, pass http.Handler) {
		if r.URL.Path != "/order-plz" {
			pass.ServeHTTP(w, r)
			return
		}
		orders.Add(1)
		w.Header().Set("Content-Type", "application/problem+json")
		w.Header().Set("Retry-After", "3600")
		w.WriteHeader(http.StatusTooManyRequests)
		fmt.Fprint(w, `{"type": "urn:ietf:params:acme:error:rateLimited", "detail": "too many\ncertificates"}`)
	})
	// A new leader asks for renewal information at once.
	s.ca.AskForRenewal(t, cert)
	s.end(t, s.holder(t), syscall.SIGKILL)
	s.restart(t)
	s.well(t)
	leader := s.holder(t)
	before := s.sees(t, leader, "certificates", "failures 1 error new order: rateLimited: too many certificates")
	s.end(t, leader, syscall.SIGKILL)
	s.restart(t)
	s.well(t)
	for _, n := range s.Nodes {
		s.sees(t, n, "certificates", before)
		s.sees(t, n, "facts", "the certificate of "+shopName+" is not renewed, and expires in 89 days")
	}
	if s.serves(t, "after the failure", cert, 1); orders.Load() != 1 {
		t.Errorf("got %d orders, want 1", orders.Load())
	}
}

func TestCertificatesSurviveANewClusterKeyAndARestore(t *testing.T) {
	s, cert := startSite(t, 3)
	oldBackup, newBackup := filepath.Join(s.Dir, "old.backup"), filepath.Join(s.Dir, "new.backup")
	s.ask(t, s.holder(t), "cluster", "backup", oldBackup)
	keyFile := func(n *lab.Node) string { return filepath.Join(n.Dir, "cluster.key") }
	oldKey, err := os.ReadFile(keyFile(s.Nodes[0]))
	must(t, err)
	newKey, err := s.Nodes[0].Run(t.Context(), rig.Pen(t), "--genkey")
	must(t, err)
	for _, keys := range []string{newKey + string(oldKey), newKey} {
		holder := s.holder(t)
		for _, n := range append([]*lab.Node{holder}, s.others(holder)...) { // the order that the manual advises against
			s.end(t, n, syscall.SIGTERM)
			must(t, os.WriteFile(keyFile(n), []byte(keys), 0o600))
			s.restart(t)
			s.well(t)
			s.serves(t, "during the change of the key", cert, 1)
		}
	}
	s.ask(t, s.holder(t), "cluster", "restore", oldBackup)
	s.serves(t, "after restoring a backup under the old key", cert, 1)

	s.ask(t, s.holder(t), "cluster", "backup", newBackup)
	for _, n := range s.Nodes {
		s.end(t, n, syscall.SIGKILL)
		must(t, os.RemoveAll(filepath.Join(n.Dir, "data")))
		rig.WriteFile(t, n.Dir, "pen.cfg", strings.Replace(s.Config, "acme "+shopName+"\n", "", 1))
	}
	s.restart(t)
	s.well(t)
	s.sees(t, s.holder(t), "cluster restore "+newBackup, "restored what") // once the state level has risen
	s.serves(t, "after restoring into a new cluster", cert, 1)
	s.ask(t, s.holder(t), "certificates", "renew", shopName)
	s.ca.Await(t, shopName, cert)
	if n := s.ca.Count("is a replacement of"); n != 1 {
		t.Errorf("got %d orders that replace a certificate, want 1, by the restored account", n)
	}
}

func TestTheSurvivorOfAPairRenews(t *testing.T) {
	s, cert := startSite(t, 2)
	lost := s.holder(t)
	survivor := s.others(lost)[0]
	s.end(t, lost, syscall.SIGKILL)
	s.sees(t, survivor, "cluster takeover", "")
	s.serves(t, "on the survivor", cert, 1)
	for range 2 {
		s.ask(t, survivor, "certificates", "renew", shopName)
		cert = s.ca.Await(t, shopName, cert)
	}
	want := s.ask(t, survivor, "certificates")
	s.restart(t)
	s.well(t)
	s.sees(t, lost, "certificates", want)
	s.ask(t, survivor, "cluster", "drain", survivor.Addr.String())
	poll.Until(t, time.Minute, func() bool { return s.holder(t) == lost }, "the address does not move")
	s.serves(t, "on the node that has returned", cert, 3)
}

const completeSite = `acme_account admin@example.com

service plain
listen 80
http
redirect https

service shop
listen 443
http
acme shop.example.com
cookie route
header request set X-Real-IP $client
header response set Strict-Transport-Security max-age=31536000
server 0 address 10.0.1.1 port 8080
server 1 address 10.0.1.2 port 8080
`

func TestOneFileIsACompleteSite(t *testing.T) {
	rig.Slow(t)
	s := prepareOf(t, lab.Config{Nodes: 1})
	n := s.Nodes[0]
	ca := rig.NewPebble(t, rig.PebbleConfig{Host: lab.ClientsRouter, Site: n.Addr, HTTPPort: 80, TLSPort: 443, Lifetime: 90 * 86400, In: s.OnClients})
	var ln net.Listener
	must(t, s.OnServers(func() (err error) { ln, err = net.Listen("tcp4", ":8080"); return err }))
	defer ln.Close()
	go http.Serve(ln, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.Header.Get("X-Real-IP")) }))
	rig.WriteFile(t, n.Dir, "pen.cfg", strings.Join(ca.Lines(), "\n")+"\n"+completeSite)
	must(t, s.Start(n))
	ca.Await(t, shopName, nil)

	browser := &http.Client{Timeout: rig.Patience, Transport: &http.Transport{
		TLSClientConfig: ca.ClientConfig(shopName),
		DialContext: func(_ context.Context, _, addr string) (net.Conn, error) {
			return ca.Dial(strings.Replace(addr, shopName, n.Addr.String(), 1))
		},
	}}
	defer browser.CloseIdleConnections()
	resp, err := browser.Get("http://" + shopName)
	must(t, err)
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	if resp.TLS == nil || string(body) != lab.ClientsRouter.String() || len(resp.Cookies()) != 1 || resp.Header.Get("Strict-Transport-Security") != "max-age=31536000" {
		t.Errorf("got %q from %s with %v; want the client's address over TLS, with a cookie and HSTS", body, resp.Request.URL, resp.Header)
	}
}
