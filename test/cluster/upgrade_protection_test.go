//go:build linux

package cluster

import (
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"

	"pen/test/lab"
	"pen/test/rig"
)

// protectedServices has a service whose server reports the forwarding headers, and one whose server is down.
const protectedServices = `service echo
listen 81
http
server 0 address 10.0.1.1 port 8081
service dead
listen 82
http
server 0 address 10.0.1.1 port 1
`

// The last release protects only by the header rules and http_errors that its edition has stored. So they
// stay while it can take over, whatever an upgraded node loads. The protection outlasts their removal.
func TestLastReleaseKeepsTheEditionsProtection(t *testing.T) {
	rig.Slow(t)
	t.Parallel()
	for _, site := range []releasedSite{
		{nodes: 3, edition: true, more: protectedServices},
		{nodes: 3, edition: true, more: protectedServices, stored: true},
	} {
		t.Run(site.String(), func(t *testing.T) {
			s := site.begin(t)
			s.echoForwardingHeaders(t, "10.0.1.1:8081")
			upgraded, old := s.Nodes[0], s.Nodes[1]
			s.exchange(t, upgraded, rig.Bin(t))
			s.isProtectedBy(t, upgraded, "after the upgrade")

			for i, edit := range []struct {
				name    string
				edition bool
			}{{"an edit", true}, {"the removal of the edition", false}} {
				timeout := fmt.Sprint("timeout ", 7+i)
				site.edition = edit.edition
				site.more = protectedServices + timeout + "\n"
				site.write(s)
				s.ask(t, upgraded, site.load()...)
				s.hasSettings(t, "service dead "+timeout)
				s.isProtectedBy(t, old, "after "+edit.name)
			}

			for _, n := range s.others(upgraded) {
				s.exchange(t, n, rig.Bin(t))
			}
			s.until(t, fmt.Sprintf("state level %d, and %d in 24 h", rig.LastRelease.Level, rig.NewestLevel))
			s.ask(t, upgraded, "cluster", "level")
			s.level(t, rig.NewestLevel)
			s.isProtectedBy(t, upgraded, "after the rise")
		})
	}
}

// echoForwardingHeaders runs a server that answers with the headers that a client could forge.
func (s *suite) echoForwardingHeaders(t testing.TB, addr string) {
	var ln net.Listener
	must(t, s.OnServers(func() (err error) {
		ln, err = net.Listen("tcp", addr)
		return err
	}))
	server := &http.Server{ReadHeaderTimeout: rig.Patience, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, "%q %q %q", r.Header.Values("X-Real-IP"), r.Header.Values("X-Forwarded-Host"), r.Header.Values("Forwarded"))
	})}
	go server.Serve(ln)
	t.Cleanup(func() { server.Close() })
}

// isProtectedBy makes a node the holder. Forged headers must not pass it, and a failed server must give an
// error status instead of a close.
func (s *suite) isProtectedBy(t testing.TB, n *lab.Node, when string) {
	t.Helper()
	if s.holder(t) != n {
		s.moveTo(n)
	}
	client, url := lab.ClientAddr(1).String(), "http://"+lab.VIP.String()
	got, err := s.RunClient(t.Context(), "curl", "-sS", "-m", "5", "--interface", client,
		"-H", "X-Real-IP: 192.0.2.1", "-H", "X-Forwarded-Host: forged.example", "-H", "Forwarded: for=192.0.2.1", url+":81")
	if want := fmt.Sprintf("[%q] [] []", client); err != nil || got != want {
		t.Errorf("%s, through %s: the server got %s, %v, want %s", when, n.Name, got, err, want)
	}
	got, err = s.RunClient(t.Context(), "curl", "-sS", "-m", "9", "-w", "%{http_code}", url+":82")
	if err != nil || !strings.HasSuffix(got, "503") {
		t.Errorf("%s, through %s: a failed server gives %q, %v, want status 503", when, n.Name, got, err)
	}
}
