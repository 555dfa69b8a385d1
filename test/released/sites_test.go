//go:build linux

package released

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"pen/test/lab"
	"pen/test/rig"
)

// siteSample is a sample that 1.9.0 has made from configuration files. Its archive has the directory of each
// node, with these files and the stored state. The first node's also has a backup and, without
// stored_config, a file of `write`.
type siteSample struct {
	name    string
	nodes   int    // 1 stands alone
	stored  bool   // it has stored_config
	edition string // empty: none
	top     string // lines above the first service
	faulty  bool   // it has lines that 1.9.0 accepts, and that a new site must not have
}

var sites = []siteSample{
	{name: "alone-plain", nodes: 1},
	{name: "alone-edition-2027", nodes: 1, edition: "2027"},
	{name: "alone-stored-edition-2027.1", nodes: 1, stored: true, edition: "2027.1"},
	{name: "alone-faulty", nodes: 1, faulty: true},
	{name: "pair-plain", nodes: 2, top: "drain_timeout 0\n"},
	{name: "pair-edition-2027.1", nodes: 2, edition: "2027.1"},
	{name: "pair-stored-edition-2027", nodes: 2, stored: true, edition: "2027"},
	{name: "pair-faulty", nodes: 2, faulty: true},
	{name: "pair-stored-faulty", nodes: 2, stored: true, faulty: true},
	{name: "pair-stored-faulty-edition-2027.1", nodes: 2, stored: true, edition: "2027.1", faulty: true},
}

// siteServices has a service for each case in which a default or an edition acts differently.
const siteServices = `acl proxies permit 10.0.0.0/8
service site
listen 80
http
no hash
divert method DELETE gone
server 0 address 10.0.1.1 port 80
server 1 address 10.0.1.2 port 80
server 2 address 10.0.1.3 port 80
service gone
http
respond 410
service chosen
listen 81
tracking 3600
on_down_after 4
server 0 address 10.0.1.1 port 80
service changed
listen 82
server 0 address 10.0.1.1 port 80
service kept
listen 83
on_down keep
server 0 address 10.0.1.1 port 80
service primary
listen 6379
health redis primary
server 0 address 10.0.1.1 port 6379
service dns
protocol udp
listen 53
server 0 address 10.0.1.1 port 53
service behind
listen 84
http
client_from X-Forwarded-For proxies
server 0 address 10.0.1.1 port 80
service bare
listen 3128
http
server 0 address 10.0.1.1 port 80
service empty
listen 85
http
server 0 address 10.0.1.1 port 1
`

// siteCommands change a site after its files have been loaded.
var siteCommands = []string{
	"service changed tracking 7200", "service changed on_down_after 9",
	"service added", "service added server 0 address 10.0.1.2 port 80", "service added listen 86",
}

// faultyServices has faults that 1.9.0 accepts with or without an edition.
const faultyServices = `service opened
listen 90
acl office permit 192.0.2.0/24
acl office deny 198.51.100.7
client_acl office
server 0 address 10.0.1.1 port 80
service front
listen 91
http
client_conn_max 20
route * site
divert method POST gone
service silent
listen 92
http
no http_errors
no header request X-Forwarded-Host
server 0 address 10.0.1.1 port 80
service careless
listen 93
timeout 3
timeout 4
health tcp
health_interval 2000
server 0 address 10.0.1.1 port 80 prio 1
server 1 address 10.0.1.2 port 80 prio 2
`

// These are the faults that 1.9.0 accepts only without an edition.
const (
	misplacedACL = "acl staff permit 192.0.2.0/24\nclient_acl staff\n"
	idleCA       = "service clear\nlisten 94\nssl_servers_ca_file ca.pem\nserver 0 address 10.0.1.1 port 80\n"
)

// text returns the lines that all nodes of the site share.
func (s siteSample) text() string {
	switch {
	case s.edition != "" && s.faulty:
		return "edition " + s.edition + "\n" + s.top + siteServices + faultyServices
	case s.edition != "":
		return "edition " + s.edition + "\n" + s.top + siteServices
	case s.faulty:
		return s.top + misplacedACL + siteServices + faultyServices + idleCA
	}
	return s.top + siteServices
}

func (s siteSample) path() string { return filepath.Join("testdata", "site-"+s.name+".tar.gz") }

// siteRecord is what 1.9.0 said of a site.
type siteRecord struct {
	Config    string            // the reply to `config`
	Revisions string            // the reply to `revisions`, with stored_config
	Servers   map[string]string // of the clients, by address
	Statuses  map[string]string // by request, see statuses
}

// statuses returns the HTTP status that a client gets from each listener whose server answers.
func (s siteSample) statuses(p *place) map[string]string {
	requests := []string{"GET 80", "DELETE 80", "GET 81", "GET 82", "GET 83", "GET 84", "GET 86", "GET 3128"}
	if s.faulty {
		requests = append(requests, "GET 90", "GET 91", "POST 91", "GET 92", "GET 93")
	}
	if s.faulty && s.edition == "" {
		requests = append(requests, "GET 94")
	}
	all := map[string]string{}
	for _, request := range requests {
		method, port, _ := strings.Cut(request, " ")
		// A failure is the status 000.
		all[request], _ = p.RunClient(p.t.Context(), "curl", "-s", "-m", "5", "-o", os.DevNull, "-w", "%{http_code}", "-X", method, "http://"+lab.VIP.String()+":"+port)
	}
	return all
}

// write lets 1.9.0 run the site, and stores what it leaves.
func (s siteSample) write(t *testing.T) {
	p := newPlace(t, s.nodes, rig.LastRelease.Bin(t))
	own := sharedLine.ReplaceAllString(p.config, "")
	for _, n := range p.Nodes {
		rig.WriteFile(t, n.Dir, "ca.pem", certificate(t))
		if s.stored {
			rig.WriteFile(t, n.Dir, "pen.cfg", own+"stored_config\n")
			rig.WriteFile(t, n.Dir, "site.conf", s.text())
		} else {
			// The state has absolute paths. This one is the same on all nodes, and in every lab.
			rig.WriteFile(t, n.Dir, "pen.cfg", own+strings.ReplaceAll(s.text(), "ca.pem", "/proc/self/cwd/ca.pem"))
		}
	}
	must(t, p.c.Start(p.Nodes...))
	first := p.Nodes[0]
	if s.nodes > 1 {
		p.until(first, "conn_max auto", "cluster", "log") // the new cluster has risen to its level
	}
	if s.stored {
		p.until(first, "", "pid")
		p.ask(first, "apply", "site.conf")
	}
	said := siteRecord{Servers: map[string]string{}}
	p.visit(said.Servers)
	p.askAll(first, siteCommands)
	time.Sleep(3 * time.Second) // clients' visits are written
	said.Statuses = s.statuses(p)
	said.Config = p.ask(first, "config")
	if s.stored {
		said.Revisions = p.ask(first, "revisions")
	} else {
		p.ask(first, "write", filepath.Join(first.Dir, "written.cfg"))
	}
	p.ask(first, "cluster", "backup", filepath.Join(first.Dir, "backup"), "clients")

	text, err := json.MarshalIndent(said, "", "\t")
	must(t, err)
	rig.WriteFile(t, p.Dir, "said.json", string(text))
	args := []string{"-C", p.Dir, "-czSf", s.path(), "--exclude", "control", "--exclude", "pen-*.log", "said.json"}
	for _, n := range p.Nodes {
		p.c.Pen(n).Signal(syscall.SIGKILL)
		p.c.Pen(n).Wait(rig.Patience)
		args = append(args, filepath.Base(n.Dir))
	}
	if out, err := exec.Command("tar", args...).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

// unpack puts the site's files and state into a new lab, and starts nothing.
func (s siteSample) unpack(t *testing.T) (*place, siteRecord) {
	t.Helper()
	p := newPlace(t, s.nodes, rig.Bin(t))
	p.hasEdition = s.edition != ""
	return p, unpack[siteRecord](p, s.path())
}

// eachSite runs f as a parallel subtest for each site.
func eachSite(t *testing.T, f func(t *testing.T, s siteSample)) {
	for _, s := range sites {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			rig.NeedRoot(t)
			if _, err := os.Stat(s.path()); os.IsNotExist(err) && *update {
				s.write(t)
			}
			f(t, s)
		})
	}
}

// A site of 1.9.0 starts with its own files, whatever faults they have, and takes its own backup.
func TestSitesOpen(t *testing.T) {
	eachSite(t, func(t *testing.T, s siteSample) {
		p, said := s.unpack(t)
		must(t, p.c.Start(p.Nodes...))
		first := p.Nodes[0]
		p.awaitHolder()
		if len(p.Nodes) == 1 { // its DNS service makes it rise by itself, a moment after its start
			p.raiseLevel()
		}
		s.same(p, said)
		p.hasClients(said.Servers)
		if s.stored {
			if got := p.ask(first, "revisions"); got != said.Revisions {
				t.Errorf("revisions: got\n%s\nwant\n%s", got, said.Revisions)
			}
		}

		p.ask(first, "service", "site", "timeout", "1")
		p.ask(first, "cluster", "restore", filepath.Join(first.Dir, "backup"))
		s.same(p, said)
		p.hasClients(said.Servers)
	})
}

// A file that `write` of 1.9.0 has generated starts a node without stored state, and `include` takes it.
func TestWrittenFilesLoad(t *testing.T) {
	eachSite(t, func(t *testing.T, s siteSample) {
		if s.stored {
			return
		}
		p, said := s.unpack(t)
		first := p.Nodes[0]
		written, err := os.ReadFile(filepath.Join(first.Dir, "written.cfg"))
		must(t, err)
		for _, n := range p.Nodes {
			must(t, os.RemoveAll(n.DataDir()))
			rig.WriteFile(t, n.Dir, "pen.cfg", string(written))
		}
		must(t, p.c.Start(p.Nodes...))
		p.awaitHolder()
		s.same(p, said)

		p.ask(first, "service", "site", "timeout", "1")
		p.ask(first, "service", "changed", "tracking", "5")
		p.ask(first, "include", filepath.Join(first.Dir, "written.cfg"))
		s.same(p, said)
	})
}

// same compares the settings and the listeners' answers with those of 1.9.0.
func (s siteSample) same(p *place, said siteRecord) {
	p.t.Helper()
	p.hasConfig(said.Config, p.ask(p.Nodes[0], "config"))
	for request, got := range s.statuses(p) {
		if want := said.Statuses[request]; got != want {
			p.t.Errorf("%s: got status %s, want %s", request, got, want)
		}
	}
}
