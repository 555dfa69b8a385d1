//go:build linux

package deploy

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"pen/test/lib/lab"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// TestDailyOperations builds the cluster of getting-started.md, and types every command of
// operations.md while clients send requests. None of these may fail.
func TestDailyOperations(t *testing.T) {
	rig.Slow(t)
	o := gettingStarted(t)
	o.addsOwnCertificate()
	o.well()
	o.load = o.startLoad()
	jobs := map[string]func(){
		"Deploy a new version":        o.deploys,
		"Deploy a canary":             o.triesACanary,
		"Show a maintenance page":     o.closesForMaintenance,
		"Block a client":              o.bans,
		"Find out why a client fails": o.explainsARefusal,
		"Find the slowest server":     func() { o.next(o.standby(), "RESPONSE", "ERRORS", "web1", "web2") },
		"Change the file":             o.changesTheFile,
		"Change the nodes' own files": o.changesOwnFiles,
		"Undo a change":               o.undoes,
		"Back up and restore":         o.restores,
		"Take a node out":             o.drainsANode,
		"Replace a node":              o.replacesTheHolder,
		"Change the cluster key":      o.changesTheKey,
	}
	for _, m := range regexp.MustCompile(`(?m)^## (.*)$`).FindAllStringSubmatch(string(docsPage(t, "operations.md")), -1) {
		heading := m[1]
		if jobs[heading] == nil {
			t.Fatalf("no test does the job %q", heading)
		}
		o.open("operations.md", heading)
		jobs[heading]()
		delete(jobs, heading)
		o.load.sample(t, 20)
		sent, failures := o.load.take()
		t.Logf("%-28s %5d requests, %d failed", heading, sent, len(failures))
		if len(failures) > 0 {
			t.Errorf("%s: the first request that failed: %v", heading, failures[0])
		}
		if len(o.blocks) > 0 {
			t.Errorf("%s: nobody has typed %q", heading, o.blocks)
		}
	}
	for heading := range jobs {
		t.Errorf("the page lacks the job %q", heading)
	}
}

// operator works through a section of the manual.
type operator struct {
	*site
	load   *load
	editor string   // for penctl edit
	blocks []string // of commands that are still to be typed
}

// open turns to a section of a page, and returns its text.
func (o *operator) open(page, heading string) string {
	o.t.Helper()
	text := first(o.t, "(?ms)^## "+regexp.QuoteMeta(heading)+"$(.*?)(?:^## |\\z)", docsPage(o.t, page))
	o.blocks = blocks(o.t, text, "sh")
	return text
}

func (o *operator) nextBlock() string {
	o.t.Helper()
	if len(o.blocks) == 0 {
		o.t.Fatal("the section has no more commands")
	}
	block := o.blocks[0]
	o.blocks = o.blocks[1:]
	return block
}

// next types the next block on m. Its output must contain all of want.
func (o *operator) next(m *machine, want ...string) {
	o.t.Helper()
	o.typeBlock(m, o.nextBlock(), want...)
}

// typeBlock acts for systemd and the deployment script, and gives all other lines to a shell. The
// page's office is where the load comes from, and its unwanted client is the visitor.
func (o *operator) typeBlock(m *machine, block string, want ...string) {
	o.t.Helper()
	inLab := strings.NewReplacer("198.51.100.0/24", "10.0.2.0/24", "203.0.113.7", "10.0.0.100", "/var/lib/pen", m.at("state"))
	var out string
	for line := range strings.Lines(inLab.Replace(block)) {
		switch line = strings.TrimSpace(line); line {
		case "systemctl stop pen":
			m.stop()
		case "systemctl restart pen":
			m.stop()
			fallthrough
		case "systemctl start pen":
			o.start(m)
			o.well()
		case "ssh web1 ./deploy":
			o.Servers[0].Stop()
			o.load.sample(o.t, 100)
			must(o.t, o.Servers[0].Start())
		default:
			out += m.inside("export VISUAL='" + o.editor + "' CURL_CA_BUNDLE=" + o.Dir + "/www.crt; " + line)
		}
	}
	for _, w := range want {
		if !strings.Contains(out, w) {
			o.t.Errorf("%s: got %q, want %q", block, out, w)
		}
	}
}

// start runs ExecStart in the machine's own /etc.
func (o *operator) start(m *machine) {
	o.t.Helper()
	c := o.unit.cage(o.t)
	c.User, c.Env = m.user, []string{"NOTIFY_SOCKET=" + m.at("notify")}
	line := strings.Join(m.here(o.unit.one(o.t, "ExecStart")), " ")
	caged := c.write(o.t, m.Dir, strings.Fields(strings.Replace(line, m.at("etc"), "/etc/pen", 1))...)
	var err error
	m.pen, err = m.Start(append(m.door(), "exec "+strings.Join(caged, " "))...)
	must(o.t, err)
	m.hear("READY=1")
}

func (o *operator) standby() *machine { return o.others(o.holder(o.nodes...))[0] }

// visitorGets waits until a client outside the office gets that status; 000 is none.
func (o *operator) visitorGets(status string) {
	o.t.Helper()
	o.clientEnds([]string{"curl", "-s", "--cacert", o.Dir + "/www.crt", "-w", "status %{http_code}", "https://10.0.0.10/"}, status != "000", "status "+status)
}

// slowTiming is added to the page's settings, because the machines share their processors.
const slowTiming = "timing wan"

// gettingStarted starts that page's cluster of three nodes.
func gettingStarted(t *testing.T) *operator {
	t.Helper()
	return startedAs(t, "Start three machines", 3)
}

// startedAs follows a section of getting-started.md, without the packages: see test/packages.
func startedAs(t *testing.T, section string, nodes int) *operator {
	t.Helper()
	needPrograms(t, "curl", "openssl")
	o := &operator{site: newSiteWith(t, nodes, "", readUnit(t, "pen.service"))}
	for i, m := range o.nodes {
		m.installed(4100 + i)
		must(t, os.Symlink(m.at("run"), m.at("system/run/pen")))
	}
	a := o.nodes[0]
	printed := a.inside("pen --init --" + slowTiming + first(t, `(?m)^pen --init(.*)$`, []byte(o.open("getting-started.md", section))))
	lines := regexp.MustCompile(`(?m)^  (.*)$`).FindAllStringSubmatch(printed, nodes+1)
	for _, line := range lines[:nodes] {
		a.inside(line[1])
	}
	for _, m := range o.nodes {
		o.start(m)
	}
	a.inside(lines[nodes][1])
	o.well()
	o.answers(address, "web")
	return o
}

func TestGettingStartedWithACME(t *testing.T) {
	rig.Slow(t)
	o := gettingStarted(t)
	ca := rig.NewPebble(t, rig.PebbleConfig{Host: lab.ClientsRouter, Site: lab.VIP, HTTPPort: 80, TLSPort: 443, Lifetime: 90 * 86400, In: o.OnClients})
	a, files := o.nodes[0], blocks(t, o.open("getting-started.md", "Add HTTPS"), "pen")
	text := strings.Replace(files[0], "ssl_certificate fullchain.pem", files[1]+"acme_server "+ca.Directory+"\nacme_ca_file "+ca.CAFile, 1)
	must(t, os.WriteFile(a.at("etc/site.conf"), []byte(text), 0o644))
	o.next(a)
	ca.Await(t, "www.example.com", nil) // which verifies it
	o.clientGets([]string{"curl", "-sSfkL", "--connect-to", "::10.0.0.10:", "http://www.example.com/"}, "web")
}

func (o *operator) addsOwnCertificate() {
	t, a := o.t, o.nodes[0]
	text := blocks(t, o.open("getting-started.md", "Add HTTPS"), "pen")[0]
	must(t, os.WriteFile(a.at("etc/site.conf"), []byte(text), 0o644))
	o.certificate()
	o.shell(fmt.Sprintf("cp www.crt %s; cp www.key %s", a.at("etc/fullchain.pem"), a.at("etc/privkey.pem")))
	o.oneCommand(a, "+ privkey.pem", "revision 2")
	o.visitorGets("200")
	o.next(a, "web1", "web2")
	o.clientGets([]string{"curl", "-s", "-w", "%{redirect_url}", "http://10.0.0.10/a"}, "https://10.0.0.10/a")
}

// wantShare checks which percentage of the next connections a server of the lab answers. The margin
// is for requests in flight.
func (o *operator) wantShare(server string, percent int) {
	o.t.Helper()
	const n, margin = 400, 3 * loadClients
	got := o.load.sampleOf(o.t, &o.load.fresh, n)
	if want := n * percent / 100; got[server] < want-margin || got[server] > want+margin {
		o.t.Errorf("got %v, want %d %% from %s", got, percent, server)
	}
}

func (o *operator) awaitAnswerFrom(server string) {
	o.t.Helper()
	poll.Until(o.t, patience, func() bool { return o.load.sample(o.t, 20)[server] > 0 }, func() string {
		return fmt.Sprintf("%s gets no requests", server)
	})
}

func (o *operator) deploys() {
	o.awaitAnswerFrom("web1")
	o.next(o.standby())
	o.holder(o.nodes...).says("state up", "service site server web1")
	// A failover would hide from the clients that the stopped server was still in use.
	o.holder(o.nodes...).says("\nfailovers 0\n", "service site counters")
	o.next(o.standby())
}

func (o *operator) triesACanary() {
	m := o.standby()
	o.next(m)
	o.awaitAnswerFrom("web3")
	o.wantShare("web3", 10)
	o.next(m)
	o.holder(o.nodes...).says("weight 90", "service site servers")
	o.wantShare("web3", 50)
	o.next(m)
	o.Servers[2].Stop()
	m.says("no difference", "diff")
}

func (o *operator) closesForMaintenance() {
	o.next(o.standby())
	o.visitorGets("503")
	o.load.sample(o.t, 50)
	o.next(o.standby())
	o.visitorGets("200")
}

func (o *operator) bans() {
	m := o.standby()
	o.next(m, "10.0.0.100")
	o.visitorGets("000")
	o.next(m)
	o.visitorGets("200")
	before := m.inside("penctl acl office")
	o.next(m)
	if after := m.inside("penctl acl office"); after != before {
		o.t.Errorf("got the list %q, want %q", after, before)
	}
}

func (o *operator) explainsARefusal() {
	m := o.standby()
	m.inside("penctl service site client_acl office")
	o.visitorGets("000")
	o.next(m, "refusal denied list office")
	m.inside("penctl revert")
	o.visitorGets("200")
}

func (o *operator) changesTheFile() {
	a := o.nodes[0]
	a.inside("echo idle_timeout 300 >>/etc/pen/site.conf")
	o.next(a, "idle_timeout 300", "nothing was done")
	o.next(a, "idle_timeout 300")
	o.nodes[1].says("300", "service site idle_timeout")
	for _, m := range o.nodes {
		m.says("no difference", "diff")
	}
}

func (o *operator) changesOwnFiles() {
	a := o.nodes[0]
	a.inside("echo access_log_format json >>/etc/pen/pen.conf")
	o.next(a, "+ access_log_format json")
	for _, m := range o.nodes {
		m.says("json", "access_log_format")
	}
}

func (o *operator) undoes() {
	a := o.nodes[0]
	a.inside("VISUAL='sed -i s/300/77/' penctl edit")
	o.next(a, "idle_timeout 77")
	o.next(a)
	a.says("300", "service site idle_timeout")
}

func (o *operator) restores() {
	m := o.standby()
	o.next(m)
	m.inside("penctl service site no server web2")
	o.next(m)
	m.says("no difference", "diff")
}

func (o *operator) drainsANode() {
	a, b := o.nodes[0], o.nodes[1]
	if !a.holds() {
		b.inside("penctl cluster transfer " + a.Addr.String())
		o.holder(a)
		o.well()
	}
	o.load.sample(o.t, 50)
	o.next(b, "can be switched off")
	a.kill()
	o.load.sample(o.t, 50)
	o.start(a)
	o.next(b)
	o.well()
}

func (o *operator) replacesTheHolder() {
	m := o.holder(o.nodes...)
	m.inside("penctl service site server web1 max 77")
	o.next(m)
	m.says("max 77", "service site servers")
}

func (o *operator) changesTheKey() {
	key := func(m *machine) string { return m.inside("cat /etc/pen/cluster.key") }
	before := key(o.nodes[0])
	o.next(o.nodes[0])
	for range 2 {
		block, holder := o.nextBlock(), o.holder(o.nodes...)
		for _, m := range append(o.others(holder), holder) {
			o.typeBlock(m, block)
		}
	}
	for _, m := range o.nodes {
		if after := key(m); after == before || len(after) != len(before) {
			o.t.Errorf("%s does not have exactly one new key", m.Name)
		}
	}
}
