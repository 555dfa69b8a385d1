//go:build linux

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"pen/internal/base/wait"
	"pen/test/lib/lab"
)

// contender is a way to keep an address alive.
type contender struct {
	Name     string
	Config   string   // in a few words
	Programs []string // that must be there
	Package  string
	// How long it is looked at after a fault, and how long it is left in peace after
	// a repair.
	window, recovery time.Duration
	nodes            int // 0: 3
	build            func(l *lab.Lab) (programs, error)
}

// programs is a contender on the nodes of a lab.
type programs interface {
	// start starts what does not run on the node.
	start(n *lab.Node) error
	// proxy is the process that carries the traffic of the node.
	proxy(n *lab.Node) *lab.Process
	// rest waits until a fault can befall it: until all nodes could take the address.
	rest(ctx context.Context) error
	// retire ends the node's programs as an operator would.
	retire(n *lab.Node) error
	// transfer moves the address away from the node, whose proxy goes on running.
	transfer(ctx context.Context, n *lab.Node) error
}

const ours = "pen"

// router is the clients' router, a machine of the nodes' network. No route of the
// nodes is a default route.
const router = "10.0.0.100"

func contenders(bin string) []contender {
	return []contender{
		{
			Name: ours, Config: "defaults (`timing lan`)", Programs: []string{filepath.Join(bin, "pen"), filepath.Join(bin, "penctl")}, Package: "make build",
			window: 2 * time.Second, recovery: 1500 * time.Millisecond,
			build: func(l *lab.Lab) (programs, error) { return newPens(l, bin) },
		},
		{
			Name: "pen, two", Config: "two nodes, which decide by evidence when one is gone", nodes: 2, Programs: []string{filepath.Join(bin, "pen"), filepath.Join(bin, "penctl")}, Package: "make build",
			window: 3 * time.Second, recovery: 2 * time.Second,
			build: func(l *lab.Lab) (programs, error) { return newPens(l, bin, "gateway "+router) },
		},
		tunedKeepalived(),
	}
}

// keepalivedTuning has the lines by which the tuned keepalived differs from the default one.
const keepalivedTuning = "\tadvert_int 0.1\n\tgarp_master_delay 1\n"

// haproxyDescription is the part of a contender's Config that both keepaliveds share.
const haproxyDescription = "haproxy, polled once a second, with peers, a stick table and checks every 200 ms"

func tunedKeepalived() contender {
	return contender{
		Name:     "keepalived 0.1s + haproxy",
		Config:   "VRRPv3, advert_int 0.1, garp_master_delay 1; " + haproxyDescription,
		Programs: []string{"/usr/sbin/keepalived", "/usr/sbin/haproxy"},
		Package:  "keepalived haproxy",
		window:   2 * time.Second,
		recovery: 2500 * time.Millisecond,
		build:    newPair,
	}
}

// defaultKeepalived advertises once a second. A backup waits for up to 3.5 seconds before it takes
// over, and so does a returning node before it preempts.
func defaultKeepalived() contender {
	c := tunedKeepalived()
	c.Name = "keepalived 1s + haproxy"
	c.Config = "VRRPv3 with the default intervals; " + haproxyDescription
	c.window = 5 * time.Second
	c.recovery = 5500 * time.Millisecond
	c.build = func(l *lab.Lab) (programs, error) { return newPairWith(l, "") }
	return c
}

// timings returns the first contender, and the same with the slower values of `timing`.
func timings(bin string) []contender {
	all := contenders(bin)[:1]
	for _, timing := range []string{"vm", "wan"} {
		c := all[0]
		c.Name, c.Config, c.window = ours+", "+timing, "`timing "+timing+"`", 3*time.Second
		c.build = func(l *lab.Lab) (programs, error) { return newPens(l, bin, "timing "+timing) }
		all = append(all, c)
	}
	return all
}

// missing reports what has to be installed first.
func (c contender) missing() error {
	for _, p := range c.Programs {
		if _, err := os.Stat(p); err != nil {
			return fmt.Errorf("%s is not there (%s)", p, c.Package)
		}
	}
	return nil
}

// version returns the versions of the contender's programs.
func (c contender) version() string {
	var all []string
	for _, p := range c.Programs {
		if filepath.Base(p) == "penctl" {
			continue
		}
		flag := "--version"
		if filepath.Base(p) == "haproxy" {
			flag = "-v"
		}
		out, _ := exec.Command(p, flag).CombinedOutput()
		line, _, _ := strings.Cut(string(out), "\n")
		all = append(all, versionIn(line))
	}
	return strings.Join(all, ", ")
}

// versionIn finds the version in the first line of what programs say.
func versionIn(line string) string {
	for i, word := range strings.Fields(line) {
		if i > 0 && strings.ContainsAny(word, "0123456789") {
			return strings.TrimPrefix(word, "v")
		}
	}
	return strings.TrimSpace(line)
}

// pens is pen on all nodes.
type pens struct {
	*lab.Cluster
	nodes []*lab.Node
}

// newPens writes the files of the nodes, with more lines at their end.
func newPens(l *lab.Lab, bin string, more ...string) (programs, error) {
	c, err := l.NewCluster(bin, more...)
	return pens{c, l.Nodes}, err
}

func (p pens) start(n *lab.Node) error {
	if runs(p.Pen(n)) {
		return nil
	}
	return p.Start(n)
}

func (p pens) proxy(n *lab.Node) *lab.Process { return p.Pen(n) }

func (p pens) retire(n *lab.Node) error {
	p.Pen(n).Signal(syscall.SIGTERM)
	return nil
}

func (p pens) transfer(ctx context.Context, n *lab.Node) error {
	_, err := p.Ask(ctx, n, "cluster", "transfer")
	return err
}

// awaitProtected waits until the holder says that so many connections would survive it.
func (p pens) awaitProtected(ctx context.Context, l *lab.Lab, want int) error {
	for {
		holder, err := l.Holder(ctx)
		if err != nil {
			return err
		}
		text, err := p.Ask(ctx, holder, "cluster", "json")
		if err != nil {
			return err
		}
		var st struct {
			Survival struct {
				Protected   int            `json:"protected"`
				Unprotected map[string]int `json:"unprotected"`
			} `json:"survival"`
		}
		if err := json.Unmarshal([]byte(text), &st); err != nil {
			return fmt.Errorf("cluster json of %s: %w", holder.Name, err)
		}
		// Connections that were just closed may still be counted, but their replacements are young then.
		if st.Survival.Protected >= want && len(st.Survival.Unprotected) == 0 {
			return nil
		}
		if !wait.Sleep(ctx, 100*time.Millisecond) {
			return fmt.Errorf("%d of %d connections would survive %s, and not %v", st.Survival.Protected, want, holder.Name, st.Survival.Unprotected)
		}
	}
}

// rest asks all nodes until each says that all are eligible.
func (p pens) rest(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	for {
		why := p.restless(ctx)
		if why == nil {
			return nil
		}
		if !wait.Sleep(ctx, 50*time.Millisecond) {
			return fmt.Errorf("the cluster does not come to rest: %w", why)
		}
	}
}

func (p pens) restless(ctx context.Context) error {
	for _, n := range p.nodes {
		text, err := p.Ask(ctx, n, "cluster", "json")
		if err != nil {
			return err
		}
		var st struct {
			Members []struct {
				Eligible bool `json:"eligible"`
			} `json:"members"`
		}
		if err := json.Unmarshal([]byte(text), &st); err != nil {
			return fmt.Errorf("cluster json of %s: %w", n.Name, err)
		}
		ready := 0
		for _, m := range st.Members {
			if m.Eligible {
				ready++
			}
		}
		if ready != len(p.nodes) {
			return fmt.Errorf("%s: %d of %d nodes are eligible", n.Name, ready, len(p.nodes))
		}
	}
	return nil
}

func runs(p *lab.Process) bool { return p != nil && !p.Ended() }

// pair is keepalived with haproxy on all nodes.
type pair struct {
	lab       *lab.Lab
	priority  map[*lab.Node]int
	keepalive map[*lab.Node]*lab.Process
	haproxy   map[*lab.Node]*lab.Process
}

// newPair writes the files of the tuned keepalived, and of haproxy.
func newPair(l *lab.Lab) (programs, error) { return newPairWith(l, keepalivedTuning) }

// newPairWith is newPair with other lines for keepalived's intervals.
func newPairWith(l *lab.Lab, intervals string) (programs, error) {
	p := &pair{l, map[*lab.Node]int{}, map[*lab.Node]*lab.Process{}, map[*lab.Node]*lab.Process{}}
	for i, n := range l.Nodes {
		p.priority[n] = 150 - 10*i
		for name, text := range map[string]string{"haproxy.cfg": p.haproxyConfig(), "keepalived.conf": p.keepalivedConfig(n, intervals)} {
			if err := os.WriteFile(filepath.Join(n.Dir, name), []byte(text), 0o644); err != nil {
				return nil, err
			}
		}
		check := "#!/bin/sh\nkill -0 $(cat " + filepath.Join(n.Dir, "haproxy.pid") + ")\n"
		if err := os.WriteFile(filepath.Join(n.Dir, "check"), []byte(check), 0o755); err != nil {
			return nil, err
		}
	}
	return p, nil
}

func (p *pair) haproxyConfig() string {
	var b strings.Builder
	b.WriteString("global\n\tmaxconn 4000\ndefaults\n\tmode tcp\n\ttimeout connect 3s\n\ttimeout client 60s\n\ttimeout server 60s\npeers nodes\n")
	for _, n := range p.lab.Nodes {
		fmt.Fprintf(&b, "\tpeer %s %s:1024\n", n.Name, n.Addr)
	}
	fmt.Fprintf(&b, "listen web\n\tbind *:%d\n\tbalance roundrobin\n\toption redispatch\n\tstick-table type ip size 200k expire 30m peers nodes\n\tstick on src\n", lab.Port)
	for _, s := range p.lab.Servers {
		fmt.Fprintf(&b, "\tserver %s %s:%d check inter 200 fall 2\n", s.Name, s.Addr, lab.Port)
	}
	return b.String()
}

func (p *pair) keepalivedConfig(n *lab.Node, intervals string) string {
	return fmt.Sprintf(`global_defs {
	router_id %s
	vrrp_version 3
	script_user root
	enable_script_security
}
vrrp_script haproxy {
	script "%s"
	interval 1
}
vrrp_instance web {
	state BACKUP
	interface eth0
	virtual_router_id 51
	priority %d
%s	virtual_ipaddress {
		%s/24
	}
	track_script {
		haproxy
	}
}
`, n.Name, filepath.Join(n.Dir, "check"), p.priority[n], intervals, lab.VIP)
}

func (p *pair) start(n *lab.Node) error {
	if !runs(p.haproxy[n]) {
		if err := p.startHAProxy(n); err != nil {
			return err
		}
	}
	if runs(p.keepalive[n]) {
		return nil
	}
	// What a killed one left on the interface would weigh on the next round.
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	_, _ = n.Run(ctx, "ip", "addr", "del", lab.VIP.String()+"/24", "dev", "eth0")
	for range 10 {
		if err := p.startKeepalived(n); err != nil {
			return err
		}
		// Sometimes it takes its dead predecessor for a living one, and ends.
		if _, ended := p.keepalive[n].Wait(300 * time.Millisecond); !ended {
			return nil
		}
	}
	return fmt.Errorf("keepalived on %s does not start: %s", n.Name, p.keepalive[n].Log())
}

func (p *pair) startHAProxy(n *lab.Node) (err error) {
	if p.haproxy[n], err = n.Start("/usr/sbin/haproxy", "-db", "-f", "haproxy.cfg", "-L", n.Name); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(n.Dir, "haproxy.pid"), []byte(fmt.Sprint(p.haproxy[n].Pid)), 0o644)
}

func (p *pair) startKeepalived(n *lab.Node) (err error) {
	at := func(name string) string { return filepath.Join(n.Dir, name) }
	for _, name := range []string{"keepalived.pid", "vrrp.pid"} {
		_ = os.Remove(at(name))
	}
	p.keepalive[n], err = n.Start("/usr/sbin/keepalived", "--dont-fork", "--log-console", "--vrrp",
		"-f", at("keepalived.conf"), "-p", at("keepalived.pid"), "-r", at("vrrp.pid"))
	return err
}

// rest: keepalived does not tell. It has had its time.
func (p *pair) rest(context.Context) error { return nil }

func (p *pair) proxy(n *lab.Node) *lab.Process { return p.haproxy[n] }

func (p *pair) retire(n *lab.Node) error {
	if err := p.transfer(context.Background(), n); err != nil {
		return err
	}
	p.haproxy[n].Signal(syscall.SIGTERM)
	return nil
}

func (p *pair) transfer(_ context.Context, n *lab.Node) error {
	p.keepalive[n].Signal(syscall.SIGTERM)
	if _, ended := p.keepalive[n].Wait(10 * time.Second); !ended {
		return fmt.Errorf("keepalived on %s does not end", n.Name)
	}
	return nil
}

// edit replaces the first occurrence of old in a file.
func edit(path, old, text string) error {
	b, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return os.WriteFile(path, []byte(strings.Replace(string(b), old, text, 1)), 0o644)
}

// ready waits until there is a holder.
func ready(ctx context.Context, l *lab.Lab, c programs) (*lab.Node, error) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	n, err := l.Holder(ctx)
	if err != nil {
		for _, n := range l.Nodes {
			err = fmt.Errorf("%w\n%s: %s", err, n.Name, c.proxy(n).Log())
		}
	}
	return n, err
}
