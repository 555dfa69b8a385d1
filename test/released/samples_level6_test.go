//go:build linux

package released

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"

	"pen/test/lib/lab"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// level6 are the commands for those things of state level 6 that one command stores.
var level6 = []string{
	"service db health_fast_interval 0.5", "service db server 0 health_port 8008", "service db server db2 10.0.1.2:5432",
	"service shop route static* gone", "service shop header request set X-Cert $client_cert", "service gone respond 410 it is gone",
	"service dns", "service dns protocol udp", "service dns udp_dns",
	"service brief", "service brief tracking 1", "service brief server 0 address 10.0.1.2 port 80", "service brief listen 81",
}

// numbered is a service in the file. Its servers get each other's numbers, and keep their slots.
func numbered(first, second int) string {
	return fmt.Sprintf("service numbered\nserver %d address 10.0.1.2 port 80 name one\nserver %d address 10.0.1.3 port 80 name two\n", first, second)
}

// withStoredFiles is a service whose files exist only in a revision when the sample is opened.
const withStoredFiles = "service secure\nlisten 443\nhttp\nssl_certificate site.pem\nerror_page 503 sorry.html\n"

var sharedLine = regexp.MustCompile(`(?m)^(listen|server|no hash).*\n`)

// writeFiles gives each node the lab's configuration with more services. With stored, the shared lines
// go to site.conf.
func (p *place) writeFiles(services string, stored bool) {
	for _, n := range p.Nodes {
		own := p.config + services
		if stored {
			own = sharedLine.ReplaceAllString(p.config, "") + "stored_config\n"
			rig.WriteFile(p.t, n.Dir, "site.conf", strings.Join(sharedLine.FindAllString(p.config, -1), "")+services)
		}
		rig.WriteFile(p.t, n.Dir, "pen.cfg", own)
	}
}

// reloadWith is writeFiles and a reload of each node.
func (p *place) reloadWith(services string, stored bool) {
	p.writeFiles(services, stored)
	for _, n := range p.Nodes {
		p.ask(n, "reload")
	}
}

// storeRenumbered stores server numbers that differ from their slots.
func (p *place) storeRenumbered(n *lab.Node) {
	p.reloadWith(numbered(0, 1), false)
	p.ask(n, "service", "numbered", "server", "one", "state", "maint")
	p.reloadWith(numbered(1, 0), false)
}

// storeRevisions makes a revision, drops it, and makes three more. A cluster also changes its key.
func (p *place) storeRevisions(n *lab.Node) {
	services := numbered(1, 0)
	p.reloadWith(services, true)
	p.ask(n, "apply", "site.conf")
	p.reloadWith(services, false)
	p.ask(n, "revisions", "drop")

	services = withDNSChallenge + services + withStoredFiles + withRevocations + withPasswords + withGatewayPages + withKeys
	p.writeLevel7Files(n.Dir)
	for name, text := range level12Files {
		rig.WriteFile(p.t, n.Dir, name, text)
	}
	rig.WriteFile(p.t, n.Dir, "users", users)
	p.reloadWith(services, true)
	rig.WriteFile(p.t, n.Dir, "site.pem", certificate(p.t))
	rig.WriteFile(p.t, n.Dir, "sorry.html", "sorry\n")
	p.ask(n, "apply", "site.conf")
	p.ask(n, "replace", "sorry.html=site.conf")
	p.ask(n, "rollback")
	p.storeRenewal(n)
	if len(p.Nodes) > 1 {
		p.addClusterKey()
	}
}

// addClusterKey restarts all nodes with a second key, for which the leader encrypts the revisions.
// Only that key stays in the files.
func (p *place) addClusterKey() {
	key, err := p.Nodes[0].Run(p.t.Context(), filepath.Join(p.bin, "pen"), "--genkey")
	must(p.t, err)
	for _, n := range p.Nodes {
		p.c.Pen(n).Signal(syscall.SIGKILL)
		p.c.Pen(n).Wait(rig.Patience)
	}
	p.setClusterKey(key + p.clusterKey())
	must(p.t, p.c.Start(p.Nodes...))
	poll.Until(p.t, 3*rig.Patience, func() bool {
		return strings.Contains(p.c.Pen(p.Nodes[0]).Log()+p.c.Pen(p.Nodes[1]).Log(), "revisions encrypted for the present")
	}, func() string { return fmt.Sprintf("the revisions keep their key:\n%s", p.c.Pen(p.Nodes[0]).Log()) })
	p.setClusterKey(key)
}

func (p *place) clusterKey() string {
	key, err := os.ReadFile(filepath.Join(p.Nodes[0].Dir, "cluster.key"))
	must(p.t, err)
	return string(key)
}

func (p *place) setClusterKey(key string) {
	for _, n := range p.Nodes {
		must(p.t, os.WriteFile(filepath.Join(n.Dir, "cluster.key"), []byte(key), 0o600))
	}
}

// storeRebalanced stores clients that `rebalance` has moved.
func (p *place) storeRebalanced(n *lab.Node) {
	p.ask(n, "server", "0", "state", "maint")
	p.visit(map[string]string{})
	p.ask(n, "server", "0", "state", "ready")
	p.until(n, " clients 6 ", "services")
	if got := p.ask(n, "rebalance"); strings.HasPrefix(got, "moved 0 ") {
		p.t.Fatalf("rebalance: %s", got)
	}
}

// storeExpiring stores a client that expires in a second, and which the table then retains.
func (p *place) storeExpiring(n *lab.Node) {
	c, err := p.Connect(netip.AddrPortFrom(lab.VIP, 81).String(), rig.Patience)
	must(p.t, err)
	defer c.Close()
	p.until(n, " conn 1 ", "service", "brief", "servers")
}

// servesStoredFiles checks that a client gets the error page of the revision, over TLS.
func (p *place) servesStoredFiles(want string) {
	p.t.Helper()
	var got string
	poll.Expect(p.t, rig.Patience, func() bool {
		got, _ = p.RunClient(p.t.Context(), "curl", "-sSk", "-m", "5", "https://"+lab.VIP.String())
		return got == want
	}, func() string { return fmt.Sprintf("the stored error page: got %q, want %q", got, want) })
}
