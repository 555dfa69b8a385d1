//go:build linux

package clusters

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"pen/test/lib/lab"
	"pen/test/lib/rig"
)

// The services. All clients speak HTTP, and all services have the same servers.
const (
	tcpPort   = 143 // plain TCP, sticky by address
	webPort   = 80  // HTTP, sticky by cookie
	quietPort = 81  // the same, for slow pages and long polls alone

	// These are like the first two, for writers alone. Only they get the operator's commands.
	tcpStorePort = 5432
	webStorePort = 82
)

var tcpPorts, webPorts = []uint16{tcpPort, tcpStorePort}, []uint16{webPort, quietPort, webStorePort}

func serviceName(port uint16) string { return fmt.Sprint("port", port) }

// contender is the software on the nodes of one site.
type contender interface {
	install(*site)
	start(*site, *lab.Node) []*lab.Process
	// ready reports whether the standbys could take over from the holder.
	ready(*site) bool
}

// peers is keepalived with haproxy.
type peers struct{ advertInterval string }

var defaultPeers, tunedPeers = peers{"1"}, peers{"0.1"}

const keepalivedFile = `global_defs {
	vrrp_version 3
}
vrrp_instance shop {
	state BACKUP
	nopreempt
	interface eth0
	virtual_router_id 51
	priority %d
	advert_int %s
	virtual_ipaddress {
		%s/24
	}
}
`

const haproxyDefaults = `global
	maxconn 1000
	nbthread 1
defaults
	balance roundrobin
	retries 3
	option redispatch
	timeout connect 5s
	timeout client 5m
	timeout server 5m
`

func (p peers) install(s *site) {
	file := haproxyDefaults + "peers nodes\n"
	for _, n := range s.proxies() {
		file += fmt.Sprintf("\tpeer %s %s:1024\n", n.Name, n.Addr)
	}
	for _, port := range tcpPorts {
		file += fmt.Sprintf("listen %s\n\tbind *:%d\n\tmode tcp\n\tstick-table type ip size 10k expire 1h peers nodes\n\tstick on src\n", serviceName(port), port)
		file += s.serverLines("\tserver %s %s:8080 check\n")
	}
	for _, port := range webPorts {
		file += fmt.Sprintf("listen %s\n\tbind *:%d\n\tmode http\n\tcookie route insert indirect\n\toption httpchk GET /health\n", serviceName(port), port)
		file += s.serverLines("\tserver %s %s:8080 check cookie %[1]s\n")
	}
	for i, n := range s.proxies() {
		rig.WriteFile(s.t, n.Dir, "haproxy.cfg", file)
		rig.WriteFile(s.t, n.Dir, "keepalived.conf", fmt.Sprintf(keepalivedFile, 150-50*i, p.advertInterval, lab.VIP))
	}
}

// serverLines formats each server's name and address.
func (p *plan) serverLines(format string) (lines string) {
	for i := range serverCount {
		lines += fmt.Sprintf(format, serverName(i), p.serverIP(i))
	}
	return lines
}

func (peers) start(s *site, n *lab.Node) []*lab.Process {
	if !slices.Contains(s.proxies(), n) {
		return nil
	}
	haproxy, err := n.Start("haproxy", "-db", "-f", "haproxy.cfg", "-L", n.Name)
	s.must(err)
	run, err := os.MkdirTemp(n.Dir, "run") // as empty as after a boot
	s.must(err)
	keepalived, err := n.Start("keepalived", "--dont-fork", "--log-console", "--no-syslog", "--vrrp",
		"-f", n.Dir+"/keepalived.conf", "-p", run+"/main.pid", "-r", run+"/vrrp.pid")
	s.must(err)
	return []*lab.Process{haproxy, keepalived}
}

func (peers) ready(s *site) bool {
	return !slices.ContainsFunc(s.proxies(), func(n *lab.Node) bool {
		conn, err := s.lab.Connect(fmt.Sprintf("%s:%d", n.Addr, webPort), patience)
		return err != nil || conn.Close() != nil || !strings.Contains(s.programs[n][1].Log(), "Entering BACKUP")
	})
}

// sourceVIP is the address from which `survive` connects to the servers.
const sourceVIP = "vip 10.0.1.10/24\n"

// pens is pen, from a directory.
type pens struct {
	bin     string
	cluster *lab.Cluster
}

func (p *pens) install(s *site) {
	var err error
	p.cluster, err = s.lab.NewCluster(p.bin)
	s.must(err)
	var members []string
	for _, n := range s.lab.Nodes {
		members = append(members, n.Addr.String())
	}
	if s.shape == witnessed {
		members[2] += ":witness"
	}
	write := recipeFile
	if s.source == imported || s.source == importedSurviving {
		write = p.importedFile
	}
	file := write(s, members)
	for _, n := range s.lab.Nodes {
		rig.WriteFile(s.t, n.Dir, "pen.cfg", file)
	}
}

func (p *pens) importedFile(s *site, members []string) string {
	defaultPeers.install(s)
	var report strings.Builder
	cmd := exec.Command(filepath.Join(p.bin, "pen"), "--import", "haproxy.cfg", "keepalived.conf", "--peers", strings.Join(members, ","))
	cmd.Dir, cmd.Stderr = s.lab.Nodes[0].Dir, &report
	file, err := cmd.Output()
	if len(file) == 0 { // a warning alone is an exit status of 1
		s.t.Fatalf("%s: %v\n%s", cmd, err, &report)
	}
	if s.source == importedSurviving {
		service := "\nservice " + serviceName(tcpPort) + "\n"
		if !strings.Contains(string(file), service) {
			s.t.Fatalf("the import lacks %q:\n%s", service, file)
		}
		return sourceVIP + strings.Replace(string(file), service, service+"survive\n", 1)
	}
	return string(file)
}

var (
	sessionRecipe = regexp.MustCompile("(?ms)^```pen\n(.*?)^stored_config$.*?^## A web application with sessions$.*?^```pen\n(.*?)^service .*?^service shop\n(.*?)^server ")
	localLines    = regexp.MustCompile(`(?m)^(peers|listen|ssl_certificate|route|response_timeout) .*\n`)
)

// recipeFile returns the manual's recipe for sessions in one file and without TLS, and checked TCP services.
// A server has as long to respond as the peers give it.
func recipeFile(s *site, members []string) string {
	page, err := os.ReadFile("../../../docs/recipes.md")
	s.must(err)
	parts := sessionRecipe.FindSubmatch(localLines.ReplaceAll(page, nil))
	if parts == nil {
		s.t.Fatal("the manual has no recipe for sessions")
	}
	servers := s.serverLines("server %s %s:8080\n")
	file := fmt.Sprintf("%s%speers %s\n", parts[1], parts[2], strings.Join(members, " "))
	plain := "retries 3\nhealth tcp\nhealth_fall 3\nhealth_fast_interval 2\n"
	if s.source == surviving {
		file, plain = file+sourceVIP, plain+"survive\n"
	}
	for _, port := range tcpPorts {
		file += fmt.Sprintf("service %s\nlisten %s:%d\n%s%s", serviceName(port), lab.VIP, port, plain, servers)
	}
	for _, port := range webPorts {
		file += fmt.Sprintf("service %s\nlisten %d\nresponse_timeout 5m\n%s%s", serviceName(port), port, parts[3], servers)
	}
	return file
}

func (p *pens) start(s *site, n *lab.Node) []*lab.Process {
	if s.source == surviving || s.source == importedSurviving {
		s.must(n.AddClsact())
	}
	s.must(p.cluster.Start(n))
	return []*lab.Process{p.cluster.Pen(n)}
}

// takeOut takes a server out of the writers' services, as the manual does for a deployment.
func (p *pens) takeOut(s *site, server string) {
	for _, port := range []uint16{tcpStorePort, webStorePort} {
		ask := func(command string) report {
			line := "service " + serviceName(port) + " server " + server + " " + command
			reply, err := p.cluster.Ask(s.t.Context(), s.holder(), strings.Fields(line)...)
			if err != nil && strings.Contains(reply, "cluster force") {
				reply, err = p.cluster.Ask(s.t.Context(), s.holder(), strings.Fields("cluster force "+line)...)
			}
			return report{s.now(), port, server, command, reply, err != nil}
		}
		reports := []report{ask("state maint")}
		if !reports[0].failed { // otherwise new clients may come after `close`
			reports = []report{ask("close"), ask("wait 1")}
		}
		s.mu.Lock()
		s.record.reports = append(s.record.reports, reports...)
		s.mu.Unlock()
	}
}

func (p *pens) ready(s *site) bool {
	var status struct {
		Members []struct {
			Role     string
			Eligible bool
		}
	}
	text, err := p.cluster.Ask(s.t.Context(), s.holder(), "cluster", "json")
	if err != nil || json.Unmarshal([]byte(text), &status) != nil {
		return false
	}
	ready := 0
	for _, m := range status.Members {
		if m.Role == "witness" || m.Role == "voter" && m.Eligible {
			ready++
		}
	}
	return ready == len(s.lab.Nodes)
}
