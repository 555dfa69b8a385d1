//go:build linux

package cluster

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"pen/test/lab"
	"pen/test/poll"
	"pen/test/rig"
)

// The last release can store a target's ssl_client_certificate, and would serve that target to everybody. So
// no way leads to such settings while it can take over.
func TestTLSByNameWaitsForTheLastRelease(t *testing.T) {
	rig.Slow(t)
	t.Parallel()
	dir := t.TempDir()
	ca := rig.WriteFile(t, dir, "staff.pem", rig.NewAuthority(t, "staff").PEM())
	server := fmt.Sprintf("server a 10.0.1.1:%d\n", lab.Port)
	front := "service front\nlisten 443\nhttp\nssl_certificate " + rig.WriteFile(t, dir, "www.pem", rig.Certificate(t)) + "\nroute * closed\n"
	targets := "service closed\nrespond 404\nservice vault\n" + server + "service admin\n" + server
	demand := "ssl_client_certificate require\nssl_ca_file " + ca + "\n"
	for _, site := range []releasedSite{{nodes: 3}, {nodes: 3, stored: true}} {
		t.Run(site.String(), func(t *testing.T) {
			site.more = front + targets + demand // a spare service, which both releases accept
			s := site.begin(t)
			old := s.Nodes[2]
			for _, n := range s.others(old) {
				s.exchange(t, n, rig.Bin(t))
			}
			upgraded := s.Nodes[0]
			routes := []string{"route admin.test admin", "route vault.test vault passthrough", "route @nontls vault"}
			for _, route := range routes {
				s.refuses(t, upgraded, "service front "+route, "state level 12")
				site.more = front + route + "\n" + targets + demand
				site.write(s)
				s.refuses(t, upgraded, strings.Join(site.load(), " "), "state level 12")
			}

			// An edit followed by a restart is no way round.
			site.more = front + routes[0] + "\n" + targets + demand
			site.write(s)
			s.exchange(t, upgraded, rig.Bin(t))
			if s.holder(t) != old {
				s.moveTo(old)
			}
			s.answersAdmin(t, "404")

			s.exchange(t, old, rig.Bin(t))
			s.until(t, fmt.Sprintf("state level %d, and %d in 24 h", rig.LastRelease.Level, rig.NewestLevel))
			s.ask(t, upgraded, "cluster", "level")
			s.level(t, rig.NewestLevel)
			s.ask(t, upgraded, site.load()...)
			s.answersAdmin(t, "certificate required")
			holder := s.Pen(s.holder(t))
			holder.Signal(syscall.SIGKILL)
			holder.Wait(rig.Patience)
			s.answersAdmin(t, "certificate required")
			s.restart(t)
			s.well(t)

			site.more = front + targets + demand // a file with which the last release gets as far as the state
			site.write(s)
			s.refusesTheLastRelease(t)
		})
	}
}

// answersAdmin waits until curl, which has no certificate, prints want for the name admin.test. It must
// never be served.
func (s *suite) answersAdmin(t testing.TB, want string) {
	t.Helper()
	var got string
	poll.Until(t, rig.Patience, func() bool {
		out, err := s.RunClient(t.Context(), "curl", "-sSk", "-m", "5", "--noproxy", "*", "-o", "/dev/null", "-w", "status %{http_code}",
			"--connect-to", "::"+lab.VIP.String()+":", "https://admin.test/")
		got = out + errText(err)
		if strings.Contains(got, "status 200") {
			t.Fatal("a client without a certificate is served")
		}
		return strings.Contains(got, want)
	}, func() string { return fmt.Sprintf("got %q, want %q", got, want) })
}
