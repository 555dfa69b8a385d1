//go:build linux

package released

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"pen/test/lib/lab"
	"pen/test/lib/rig"
)

func (s siteSample) path() string { return filepath.Join("testdata", "site-"+s.name+".tar.gz") }

// siteRecord is what the release said of a site.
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
	if s.withheld {
		requests = append(requests, "GET 88", "GET 89", "GET 3129", "CONNECT 3129")
	}
	if s.refused {
		requests = append(requests, "GET 95", "GET 96", "GET 97", "GET 98", "GET 99")
	}
	all := map[string]string{}
	for _, request := range requests {
		all[request] = p.status(request)
	}
	return all
}

// status returns the HTTP status for a request such as "GET 80". A failure is the status 000. options are
// those of curl.
func (p *place) status(request string, options ...string) string {
	method, port, _ := strings.Cut(request, " ")
	url := "http://" + lab.VIP.String() + ":" + port
	curl := append([]string{"curl", "-s", "-m", "5", "-o", os.DevNull, "-w", "%{http_code}", "-X", method, url}, options...)
	status, _ := p.RunClient(p.t.Context(), curl...)
	return status
}

// start lets the release of p start the site without state, and returns the servers of some clients.
func (s siteSample) start(p *place) (servers map[string]string) {
	own, text := sharedLine.ReplaceAllString(p.config, ""), s.text()
	for _, n := range p.Nodes {
		for name, content := range siteFiles(p.t) {
			must(p.t, os.WriteFile(filepath.Join(n.Dir, name), []byte(content), 0o600))
		}
		if s.stored {
			rig.WriteFile(p.t, n.Dir, "pen.cfg", own+"stored_config\n")
			rig.WriteFile(p.t, n.Dir, "site.conf", text)
		} else {
			// The state has absolute paths. These are the same on all nodes, and in every lab.
			rig.WriteFile(p.t, n.Dir, "pen.cfg", own+fileName.ReplaceAllString(text, "/proc/self/cwd/$0"))
		}
	}
	must(p.t, p.c.Start(p.Nodes...))
	first := p.Nodes[0]
	if s.nodes > 1 {
		p.until(first, "conn_max auto", "cluster", "log") // the new cluster has risen to its level
	}
	if s.stored {
		p.until(first, "", "pid")
		p.ask(first, "apply", "site.conf")
	}
	servers = map[string]string{}
	p.visit(servers)
	p.askAll(first, siteCommands)
	return servers
}

// fileName matches the names of siteFiles.
var fileName = regexp.MustCompile(`\w+\.(pem|keys|txt)\b`)

// upgrade lets the release of p take over the site s.from, and returns the servers of its clients.
func (s siteSample) upgrade(p *place) (servers map[string]string) {
	said := unpack[siteRecord](p, siteNamed(s.from).path())
	first := p.Nodes[0]
	must(p.t, os.Remove(filepath.Join(first.Dir, "backup")))
	must(p.t, p.c.Start(p.Nodes...))
	p.awaitHolder()
	if s.nodes > 1 {
		p.awaitQuorum()
	}
	if !s.stored {
		p.ask(first, "reload") // it brings a cluster the defaults that need no level
	}
	if s.risen {
		p.until(first, "state level 12", "cluster", "level")
	}
	return said.Servers
}

// write lets the last release run the site, and stores what it leaves.
func (s siteSample) write(t *testing.T) {
	p := newPlace(t, s.nodes, rig.LastRelease.Bin(t))
	first := p.Nodes[0]
	var said siteRecord
	if s.from == "" {
		said.Servers = s.start(p)
	} else {
		said.Servers = s.upgrade(p)
	}
	if s.withheld {
		p.until(first, "state failed", "service", "failing", "servers")
	}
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
	p.hasKeptTunnels = s.risen
	p.lacksDefaults = s.from != "" && s.stored && !s.risen
	return p, unpack[siteRecord](p, s.path())
}

func anySite(siteSample) bool { return true }

// eachSite runs f as a parallel subtest for each of the chosen sites.
func eachSite(t *testing.T, isChosen func(siteSample) bool, f func(t *testing.T, s siteSample)) {
	for _, s := range sites {
		if !isChosen(s) {
			continue
		}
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

// A stored site starts with its own files, whatever faults they have, and takes its own backup.
func TestSitesOpen(t *testing.T) {
	eachSite(t, anySite, func(t *testing.T, s siteSample) {
		p, said := s.unpack(t)
		must(t, p.c.Start(p.Nodes...))
		first := p.Nodes[0]
		s.awaitMigration(p)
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

// A file that `write` of a release has generated starts a node without stored state, and `include` takes it.
func TestWrittenFilesLoad(t *testing.T) {
	// Without stored state, nothing withholds a default that the file does not mention.
	isWhole := func(s siteSample) bool { return !s.stored && (!s.withheld || s.from != "") }
	eachSite(t, isWhole, func(t *testing.T, s siteSample) {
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

// same compares the settings and the listeners' answers with those of the release.
func (s siteSample) same(p *place, said siteRecord) {
	p.t.Helper()
	p.hasConfig(said.Config, p.ask(p.Nodes[0], "config"))
	for request, got := range s.statuses(p) {
		if want := said.Statuses[request]; got != want {
			p.t.Errorf("%s: got status %s, want %s", request, got, want)
		}
	}
}
