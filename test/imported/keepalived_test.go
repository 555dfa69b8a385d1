//go:build linux

package imported

import (
	"fmt"
	"iter"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"pen/test/lib/lab"
	"pen/test/lib/rig"
	"pen/test/lib/tier"
)

// A scenario is played twice, with the same expectations: by keepalived and haproxy on two nodes,
// and by pen with the import of the first node's files.
type scenario struct {
	name             string
	script, instance string // lines of these blocks; CHECK is the path of checkProgram
	haproxy          bool
	play             func(*pair)
}

const first, second = 0, 1

var scenarios = []scenario{
	{name: "a failed check takes a node out", script: `script "CHECK 'a b' c&d"`, play: func(p *pair) {
		p.wantInFile(first, "runs", " root [a b][c&d]\n")
		p.fail(first).wantHolder(second)
		p.fail(second).wantHolder()
		p.pass(first).wantHolder(first)
	}},
	{name: "fall and rise", script: "script CHECK\nfall 3\nrise 2", play: func(p *pair) {
		p.fail(first).wantHolder(second)
		p.wantVerdictAfter("fail", "FAULT", 2)
		p.pass(first).wantHolder(first)
		p.wantVerdictAfter("pass", "BACKUP", 1)
	}},
	{name: "a weight leaves a holder", script: "script CHECK\nweight -60", play: func(p *pair) {
		p.fail(first).wantHolder(second)
		p.fail(second).awaitRuns(second)
		p.await("a holder", func() bool { return len(p.holders()) == 1 })
	}},
	{name: "nopreempt, and another user", script: "script CHECK\nuser daemon", instance: "nopreempt", play: func(p *pair) {
		p.wantInFile(first, "runs", " daemon []\n")
		for range 3 { // preemption moves the address back every time, a stalled machine rarely
			p.fail(first).wantHolder(second)
			if p.pass(first).awaitRuns(first); slices.Equal(p.holders(), []int{second}) {
				return
			}
		}
		p.t.Error("the first node takes the address back")
	}},
	{name: "a check of the balancer's port", script: `script "/usr/bin/curl -sf http://127.0.0.1/"`, haproxy: true, play: func(p *pair) {
		p.await("a reply from the standby", func() bool {
			_, err := p.RunClient(p.t.Context(), "curl", "-sfm", "5", p.Nodes[second].Addr.String())
			return err == nil
		})
	}},
	{name: "a check of haproxy and more", script: `script "/bin/sh -c 'pidof haproxy && CHECK'"`, haproxy: true, play: func(p *pair) {
		p.fail(first).wantHolder(second)
	}},
}

// The programs work in the directory of their node, and write the time before each line.
const (
	programHead   = "#!/bin/bash\ncd \"${0%/*}/$HOSTNAME/shared\"\n"
	notifyProgram = programHead + `echo "$EPOCHREALTIME $3 $1 $2 $UID" >>roles`
	checkProgram  = programHead + `[ -e broken ] && result=fail || result=pass
printf -v arguments '[%s]' "$@"
echo "$EPOCHREALTIME $result $(id -un) $arguments" >>runs
[ $result = pass ]`
)

const keepalivedFile = `vrrp_script check {
interval 1
timeout 30
%s
}
vrrp_instance site {
state BACKUP
interface eth0
virtual_router_id 1
version 3
advert_int 0.3
priority %d
%s
virtual_ipaddress {
10.0.0.10/24
}
track_script {
check
}
notify NOTIFY
}
`

const haproxyFile = `defaults
timeout connect 1m
timeout client 1m
timeout server 1m
listen web
bind *:80
server web1 10.0.1.1:80
`

func TestKeepalived(t *testing.T) {
	rig.Slow(t)
	tier.NeedRoot(t)
	for _, program := range []string{"keepalived", "haproxy", "curl"} {
		tier.NeedProgram(t, program)
	}
	// The labs only wait, so all run at once, whatever -parallel says.
	var playing sync.WaitGroup
	defer playing.Wait()
	for _, s := range scenarios {
		for name, start := range map[string]func(*pair, int){"keepalived": (*pair).startKeepalived, "pen": (*pair).startPen} {
			playing.Go(func() { t.Run(s.name+"/"+name, func(t *testing.T) { s.play(newPair(t, s, start)) }) })
		}
	}
}

// A pair is two nodes, and a third machine for pen's witness.
type pair struct {
	*lab.Lab
	scenario
	t *testing.T
}

// newPair returns when the first node holds the address and the second stands by.
func newPair(t *testing.T, s scenario, start func(*pair, int)) *pair {
	p := &pair{must(lab.New(lab.Config{Servers: 1})), s, t}
	t.Cleanup(func() { p.Close() })
	check, notify := filepath.Join(p.Dir, "check"), filepath.Join(p.Dir, "report")
	rig.WriteProgram(check, []byte(checkProgram))
	rig.WriteProgram(notify, []byte(notifyProgram))
	for i, n := range p.Nodes {
		os.Mkdir(p.shared(i, ""), 0o777)
		os.Chmod(p.shared(i, ""), 0o777)
		text := fmt.Sprintf(keepalivedFile, s.script, 150-50*i, s.instance)
		rig.WriteFile(t, n.Dir, "keepalived.conf", strings.NewReplacer("CHECK", check, "NOTIFY", notify).Replace(text))
		rig.WriteFile(t, n.Dir, "haproxy.cfg", haproxyFile)
	}
	start(p, first)
	p.wantHolder(first)
	p.wantInFile(first, "roles", " MASTER INSTANCE site 0\n")
	start(p, second)
	p.wantInFile(second, "roles", " BACKUP INSTANCE site 0\n")
	return p
}

func (p *pair) start(node int, argv ...string) {
	process := must(p.Nodes[node].Start(argv...))
	p.t.Cleanup(func() {
		if p.t.Failed() {
			p.t.Logf("%s on node %d:\n%s", argv[0], node, process.Log())
		}
	})
}

func (p *pair) startKeepalived(node int) {
	if p.haproxy {
		p.start(node, "haproxy", "-db", "-n", "100", "-f", "haproxy.cfg")
	}
	in := p.Nodes[node].Dir + "/"
	p.start(node, "keepalived", "--dont-fork", "--log-console", "--no-syslog", "--vrrp", "-f", in+"keepalived.conf", "-p", in+"main.pid", "-r", in+"vrrp.pid")
}

func (p *pair) startPen(node int) {
	const witness = 2
	etc := filepath.Join(p.Dir, "etc")
	if node == first {
		files := []string{"--import", "keepalived.conf"}
		if p.haproxy {
			files = append(files, "haproxy.cfg")
		}
		_, report := runPen(p.t, p.Nodes[first].Dir, 1, append(files, "--peers", "10.0.0.11,10.0.0.12,10.0.0.13:witness", "--output", etc)...)
		if strings.Contains(report, ": danger: ") {
			p.t.Errorf("the import reports a danger:\n%s", report)
		}
		rig.WriteFile(p.t, etc, "lab.conf", "timing wan\ninclude pen.conf\n")
		p.startPen(witness)
	}
	p.start(node, pen(p.t), "-f", "-u", "nobody", "-F", filepath.Join(etc, "lab.conf"), "--data-dir", p.shared(node, "data"))
}

func (p *pair) shared(node int, name string) string {
	return filepath.Join(p.Nodes[node].Dir, "shared", name)
}

func (p *pair) read(node int, name string) string {
	text, _ := os.ReadFile(p.shared(node, name))
	return string(text)
}

// fail lets a node's check fail from now on, and pass ends that.
func (p *pair) fail(node int) *pair {
	os.WriteFile(p.shared(node, "broken"), nil, 0o644)
	return p
}

func (p *pair) pass(node int) *pair {
	os.Remove(p.shared(node, "broken"))
	return p
}

func (p *pair) await(what string, cond func() bool) {
	p.t.Helper()
	if !eventually(cond) {
		p.t.Fatalf("want %s; the nodes %v have the address", what, p.holders())
	}
}

func (p *pair) holders() (nodes []int) {
	for i, n := range p.Nodes {
		n.Host().Do(func() error {
			all, err := net.InterfaceAddrs()
			if slices.ContainsFunc(all, func(a net.Addr) bool { return strings.HasPrefix(a.String(), lab.VIP.String()+"/") }) {
				nodes = append(nodes, i)
			}
			return err
		})
	}
	return nodes
}

func (p *pair) wantHolder(nodes ...int) {
	p.t.Helper()
	p.await(fmt.Sprint("the address on ", nodes), func() bool { return slices.Equal(p.holders(), nodes) })
}

func (p *pair) wantInFile(node int, name, text string) {
	p.t.Helper()
	p.await(fmt.Sprintf("%q in the %s of node %d", text, name, node), func() bool { return strings.Contains(p.read(node, name), text) })
}

// awaitRuns waits for more runs of a node's check than a move would take.
func (p *pair) awaitRuns(node int) {
	p.t.Helper()
	runs := func() int { return strings.Count(p.read(node, "runs"), "\n") }
	before := runs()
	p.await("more runs of the check", func() bool { return runs() >= before+4 })
}

// wantVerdictAfter checks for how many intervals the first node's check had its last result before
// the node took a role. A busy machine stretches time and skips runs, so the lower bound is one of
// time and the upper bound one of runs.
func (p *pair) wantVerdictAfter(result, role string, intervals float64) {
	p.t.Helper()
	var began, decided float64
	var runs []float64
	for at, word := range p.events("runs") {
		if runs = append(runs, at); word != result {
			began, runs = at+1, nil // when the next run was due
		}
	}
	p.await("the role "+role, func() bool {
		for at, word := range p.events("roles") {
			if decided = at; word == role && at > began-1 {
				return true
			}
		}
		return false
	})
	n, _ := slices.BinarySearch(runs, decided)
	took := decided - began
	p.t.Logf("%s after %.1f s and %d runs", role, took, n)
	if most := int(4*intervals) + 1; took < 0.6*intervals && n < most || n > most+3 {
		p.t.Errorf("want about %v s, and no more than %d runs", intervals, most)
	}
}

// events yields the time and the first word of each line that a program of the first node wrote.
func (p *pair) events(name string) iter.Seq2[float64, string] {
	return func(yield func(float64, string) bool) {
		for l := range strings.Lines(p.read(first, name)) {
			if f := strings.Fields(l); !yield(must(strconv.ParseFloat(f[0], 64)), f[1]) {
				return
			}
		}
	}
}
