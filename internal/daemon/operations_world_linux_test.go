package daemon

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pen/cluster"
	"pen/cluster/clustertest"
	"pen/internal/admin/control"
	"pen/internal/base/wait"
	"pen/internal/config"
	"pen/internal/node/holder"
	"pen/internal/node/logs"
	"pen/state"
	"pen/test/lib/poll"
	"pen/test/lib/racedetector"
	"pen/test/lib/rig"
	"pen/vip"
)

// A situation is the state of the cluster in which an operation is tried, or a set of them.
type situation uint8

const (
	single     situation = 1 << iota
	quorum               // one of three nodes
	survivor             // one of two nodes, in fallback
	mixed                // beside a process of the previous release
	leaderless           // the only one of three anycast nodes that runs

	anyMember = quorum | survivor | mixed | leaderless
	separated = survivor | leaderless
)

var situations = []situation{single, quorum, survivor, mixed, leaderless}

func (s situation) String() string {
	return map[situation]string{single: "standalone", quorum: "quorum", survivor: "survivor", mixed: "previous release", leaderless: "leaderless"}[s]
}

// A world is the node under test and the rest of its cluster. The nodes are daemons in this
// process, with real disks. Their virtual address is on paper; test/cluster has real ones.
type world struct {
	t *testing.T
	situation
	dir     string
	network cluster.Network // nil in real time
	peers   []string
	vars    map[string]string // what $NAME stands for in rows
	nodes   []*testNode       // the first is under test; nil: stopped
	log     lockedText        // of all nodes
	old     string            // the control socket of the previous release

	arranging atomic.Bool // see arranger
}

// An arranger keeps changes on a leaderless node while the world arranges what a row needs. To
// bring the quorum back for each row would take minutes.
type arranger struct {
	*member
	w *world
}

func (a arranger) commit(ctx context.Context, c state.Command, forced bool) (state.Result, error) {
	if a.w.arranging.Load() && a.standing().noQuorum {
		return state.Result{}, a.node.Fallback.Keep(c)
	}
	return a.member.commit(ctx, c, forced)
}

// arrange runs f, in which a leaderless node accepts changes.
func (w *world) arrange(f func()) {
	w.arranging.Store(true)
	defer w.arranging.Store(false)
	f()
}

// lockedText is text that any goroutine may append to.
type lockedText struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lockedText) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *lockedText) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// A testNode is a daemon that runs in this process.
type testNode struct {
	*daemon
	ended <-chan struct{} // closed when it was asked to end
	stop  func()
}

// inWorld runs test in a new world. Time is virtual unless the test needs sockets, or another
// process.
func inWorld(t *testing.T, s situation, sockets bool, test func(*world)) {
	virtual := !sockets && s != mixed
	run := func(t *testing.T) {
		w := &world{t: t, situation: s, dir: t.TempDir()}
		if virtual {
			w.network = clustertest.NewNetwork()
			t.Cleanup(func() { time.Sleep(time.Minute) }) // gossip ends by its own timers, and a bubble waits for it
		}
		w.form()
		test(w)
		if s&separated != 0 && !w.nodes[0].clusterNode().Status().Quorum && !wait.IsClosed(w.nodes[0].ended) {
			w.reunite()
		}
	}
	if virtual {
		racedetector.BubbleOrSkip(t, run)
		return
	}
	if s == mixed && testing.Short() {
		t.Skip("builds and runs the previous release")
	}
	t.Parallel()
	run(t)
}

// form starts the nodes, and waits until they are in the world's situation.
func (w *world) form() {
	size := map[situation]int{single: 1, quorum: 3, survivor: 2, mixed: 2, leaderless: 3}[w.situation]
	for range size {
		w.peers = append(w.peers, w.clusterAddr())
	}
	w.vars = map[string]string{"DIR": w.dir, "SELF": w.peers[0], "OTHER": w.peers[size-1], "REST": strings.Join(w.peers[1:], " ")}
	w.writeFixtures()
	w.nodes = make([]*testNode, size)
	w.writeFile()
	w.t.Cleanup(func() {
		for i := range w.nodes {
			w.stopNode(i)
		}
	})
	for i := range size {
		if i > 0 && w.situation == mixed {
			w.writeFile("listen 127.0.0.3:$PORT0") // it must not need the port of the node under test to start
			w.old = filepath.Join(rig.Dir(w.t), "ctl")
			rig.Start(w.t, w.dir, filepath.Join(rig.LastRelease.Bin(w.t), "pen"), "-f", "-F", w.file(i), "-C", w.old)
		} else {
			w.startNode(i)
		}
	}
	if w.situation == single {
		return
	}
	level := state.NewestLevel
	if w.situation == mixed {
		level = state.Level(rig.LastRelease.Level)
	}
	w.await("the cluster to form", func() bool {
		s := w.nodes[0].clusterNode().Status()
		return w.nodes[0].Ready() == nil && s.LiveVoters == size && s.Level.Now == level
	})
	w.writeFile()
	w.works("reload")
	if w.takeAddress(); w.situation&separated != 0 {
		w.separate()
	}
}

// takeAddress makes the node under test the holder, which has the clients.
func (w *world) takeAddress() {
	w.await("the address", func() bool {
		if w.situation == leaderless || w.nodes[0].holds() {
			return true
		}
		w.ask("cluster transfer $SELF")
		return false
	})
}

func (n *testNode) holds() bool { return n.node.(*member).owner.Role().State == holder.Holding }

// paperAddresses is a holder.Announcer that touches no interface, and sees nothing of the network.
type paperAddresses struct {
	changed wait.Broadcast

	mu   sync.Mutex // guards want
	want vip.Desired
}

func (*paperAddresses) Run(ctx context.Context) error    { <-ctx.Done(); return nil }
func (*paperAddresses) SetAddresses([]vip.Address) error { return nil }
func (*paperAddresses) Announce()                        {}
func (*paperAddresses) Delays() holder.Delays            { return holder.Delays{Transfer: time.Second} }
func (p *paperAddresses) Changed() <-chan struct{}       { return p.changed.Next() }

func (p *paperAddresses) SetDesired(d vip.Desired) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if d.Hold != p.want.Hold || d.Answer != p.want.Answer {
		p.changed.Send()
	}
	p.want = d
}

func (p *paperAddresses) State() holder.AnnouncerState {
	p.mu.Lock()
	defer p.mu.Unlock()
	return holder.AnnouncerState{Held: p.want.Hold, Answering: p.want.Answer, Clear: !p.want.Hold, Connected: true}
}

// clusterAddr returns a free address for a node. rig.NewPort keeps its port's UDP side, so that one
// only reserves another.
func (w *world) clusterAddr() string {
	for {
		port := rig.NewPort(w.t) - 15000
		if port == config.DefaultClusterPort {
			continue // replies leave it out
		}
		addr := fmt.Sprint("127.0.0.1:", port)
		if l, err := net.Listen("tcp", addr); err == nil {
			l.Close()
			return addr
		}
	}
}

// writeFixtures writes the files that rows name.
func (w *world) writeFixtures() {
	countries := rig.Countries(time.Now(), map[netip.Prefix]string{netip.MustParsePrefix("192.0.2.0/24"): "SE"})
	var key strings.Builder
	cluster.GenerateKey().WriteTo(&key)
	w.put("key", key.String())
	version, _ := json.Marshal(ProgramVersion{StateLevel: state.NewestLevel})
	if err := rig.WriteProgram(filepath.Join(w.dir, "new-pen"), fmt.Appendf(nil, "#!/bin/sh\necho '%s'\n", version)); err != nil {
		w.t.Fatal(err)
	}
	w.put("more.conf", "timeout 9\n")
	for _, name := range []string{"a", "b"} {
		pem := rig.Certificate(w.t)
		w.put(name+".pem", pem)
		w.put(name+".key", pem)
		w.put("cas/"+name+".pem", pem)
		w.put(name+".crl", rig.RevocationList(w.t, pem))
		w.put(name+".txt", "secret\n")
		w.put(name+".users", "ann:$apr1$salt$VEpBc9VHGUKwI9.yg13Iu0\n")
		w.put(name+".keys", "ann 0123456789abcdef\n")
		w.put(name+".tsig", "hmac-sha256:pen:c2VjcmV0\n")
		w.put(name+".eab", "id c2VjcmV0\n")
		w.put(name+".tokens", "ann all "+strings.Repeat(name, 32)+"\n")
		w.put(name+".mmdb", string(countries))
		w.put(name+"/localhost.crt", rig.Certificate(w.t))
	}
}

func (w *world) put(name, text string) {
	path := filepath.Join(w.dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		w.t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		w.t.Fatal(err)
	}
}

// expand replaces the variables in text. Each of $PORT1, $PORT2, ... is a free port.
func (w *world) expand(text string) string {
	return os.Expand(text, func(name string) string {
		if name == strings.ToLower(name) { // a variable of header
			return "$" + name
		}
		if _, known := w.vars[name]; !known && strings.HasPrefix(name, "PORT") {
			w.vars[name] = strconv.Itoa(rig.NewPort(w.t))
		}
		return w.vars[name]
	})
}

func (w *world) file(node int) string { return filepath.Join(w.dir, fmt.Sprint("pen", node, ".conf")) }

// writeFile gives all nodes the base file with more lines, which " / " may separate too. A line
// replaces that of the base with the same subject.
func (w *world) writeFile(more ...string) {
	lines := strings.Split(w.expand(strings.Join(more, " / ")), " / ")
	for i := range w.nodes {
		base := []string{fmt.Sprint("data_dir ", w.dir, "/data", i), "allow_exit", w.expand("listen 127.0.0.2:$PORT0"), "server 0 address 127.0.0.1 port 1"}
		if os.Geteuid() == 0 {
			base = append(base, "user root") // or there is no control port
		}
		if w.situation != single {
			base = append(base, "cluster shop", "cluster_key key", "self "+w.peers[i], "peers "+strings.Join(w.peers, " "), "timing wan")
		}
		switch {
		case w.situation == leaderless:
			base = append(base, "announce route 113", "anycast 198.51.100.10")
		case w.situation == mixed && i > 0:
			// A process would put the vip on this machine. The files must still agree on what a vip implies.
			base = append(base, "drain_timeout 30")
		case w.situation != single:
			base = append(base, "vip 198.51.100.10/24 dev absent0")
		}
		base = slices.DeleteFunc(base, func(b string) bool {
			return slices.ContainsFunc(lines, func(l string) bool { return subjectOf(l) == subjectOf(b) })
		})
		w.put(filepath.Base(w.file(i)), strings.Join(append(base, lines...), "\n")+"\n")
	}
}

// subjectOf returns what a line of the file sets.
func subjectOf(line string) string {
	if word := keywordOf(line); word != "server" && word != "vip" {
		return word
	}
	return strings.Join(strings.Fields(line)[:2], " ")
}

// keywordOf returns the keyword of a statement, and the subcommand after `cluster`.
func keywordOf(line string) string {
	words := append(strings.Fields(strings.TrimPrefix(line, "no ")), "")
	if words[0] == "cluster" {
		return strings.TrimSpace(words[0] + " " + words[1])
	}
	return words[0]
}

// startNode is the start of a process, without privileges, signals and management ports. Only the
// node under test takes clients, and only in real time: the loops wait in the kernel.
func (w *world) startNode(i int) {
	must := func(err error) {
		w.t.Helper()
		if err != nil {
			w.t.Fatalf("start node %d: %v", i, err)
		}
	}
	line, err := config.ParseArgs([]string{"-F", w.file(i)})
	must(err)
	asked, end := context.WithCancel(context.Background())
	d := &daemon{
		end: end, file: &fileSettings{line: line}, started: time.Now(), program: filepath.Join(w.dir, "new-pen"), files: 1 << 20, hooks: noHooks,
		host: Host{Cluster: w.network, Kernel: func(vip.Config) holder.Announcer { return &paperAddresses{} }},
		log:  slog.New(slog.NewTextHandler(&w.log, nil)), logOutput: logs.NewOutput(io.Discard, 0), wakeup: wait.NewSignal(), sdUpdate: wait.NewSignal(),
	}
	if os.Getenv("PEN_LOG") != "" {
		d.log = slog.New(slog.NewTextHandler(w.t.Output(), nil)).With("n", i)
	}
	d.logs = logs.NewClients(d.log, io.Discard, func(string) error { return nil })
	ctx, cancel := context.WithCancel(context.Background())
	statements, err := config.ParseFile(w.file(i))
	must(err)
	plan, err := d.file.planStart(ctx, statements)
	must(err)
	plan.Local.Mentioned = plan.Mentioned
	d.lastLocal, d.witness = plan.Local, i > 0 // the others share this machine's ports, so they open none
	d.applyLocal(plan.Local)
	if w.situation == single {
		must(d.openStandalone(plan))
	} else {
		must(d.openMember(plan))
	}
	if w.situation == leaderless {
		d.committer = arranger{d.node.(*member), w}
	}
	seed, err := d.node.firstCommand(plan)
	must(err)
	must(d.openPorts(ctx, seed, d.local.Load(), nil))
	must(d.node.start(ctx, seed))
	if d.witness {
		d.hooks.configured(nil) // they may hold the address all the same
	}
	var parts sync.WaitGroup
	run := func(part func(context.Context) error) {
		parts.Go(func() {
			if err := part(ctx); err != nil {
				w.t.Errorf("node %d: %v", i, err)
			}
		})
	}
	run(d.node.run)
	run(d.reconcile)
	parts.Go(func() { d.commands.Run(ctx) })
	if w.network == nil {
		parts.Go(func() { d.dnsRefresher.Run(ctx) })
		parts.Go(func() { d.discoverer.Run(ctx) })
		parts.Go(func() { d.certificates.Run(ctx) })
		run(d.proxy.Run)
	}
	w.nodes[i] = &testNode{d, asked.Done(), func() {
		cancel()
		parts.Wait()
		d.closePorts()
		d.logs.Close()
		must(d.state.Close())
	}}
}

func (w *world) stopNode(i int) {
	if n := w.nodes[i]; n != nil {
		w.nodes[i] = nil
		n.stop()
	}
}

func (n *testNode) clusterNode() *cluster.Node { return n.node.(*member).node }

// separate stops the other nodes. The survivor of a pair has no gateway, so it needs an order.
func (w *world) separate() {
	w.stopNode(1)
	if w.situation == leaderless {
		w.stopNode(2)
		w.await("the loss of the leader", func() bool {
			leader, _ := w.nodes[0].clusterNode().Leader()
			return leader == "" && w.nodes[0].node.(*member).standing() == standing{asServing, true}
		})
		return
	}
	w.await("the loss of the quorum", func() bool {
		s := w.nodes[0].clusterNode().Status()
		return s.IsAlone() && s.Role != "Leader"
	})
	w.works("cluster takeover")
	w.await("fallback", func() bool { return w.nodes[0].node.(*member).owner.Role().Fallback })
}

// reunite brings a second node back, which must get all that the first has changed alone.
func (w *world) reunite() {
	m := w.nodes[0].node.(*member)
	before := m.node.View()
	w.startNode(1)
	w.await("the other node to get the forced changes", func() bool {
		theirs := w.nodes[1].state.View()
		return m.node.Fallback.Forced() == 0 && w.nodes[1].Ready() == nil && len(config.Differences(before, theirs)) == 0 &&
			theirs.Drained(m.node.ID()) == before.Drained(m.node.ID()) && slices.Equal(theirs.Tickets(), m.node.View().Tickets())
	})
}

// patience is how long anything may take; it is spent only by tests that fail.
const patience = time.Minute

func (w *world) await(what string, done func() bool) {
	w.t.Helper()
	poll.Until(w.t, patience, done, func() string {
		return what + "\n" + w.ask("cluster") + w.ask("servers")
	}, poll.Every(20*time.Millisecond))
}

// ask returns the reply of the node under test.
func (w *world) ask(command string) string { return ask(w.nodes[0].daemon, w.expand(command)) }

// askOthers returns the replies of the other nodes that run.
func (w *world) askOthers(command string) (replies []string) {
	for _, n := range w.nodes[1:] {
		if n != nil {
			replies = append(replies, ask(n.daemon, w.expand(command)))
		}
	}
	if w.old != "" {
		reply, _ := rig.Ask(w.old, w.expand(command)) // an error is an empty reply
		// That node has no vip, so its `config` turns the settings that need one into comments.
		replies = append(replies, strings.ReplaceAll(reply, "# no effect: ", ""))
	}
	return replies
}

// works returns the reply to a command that must not be refused. On a survivor it is forced if the
// refusal says so, and on a leaderless node it is arranged.
func (w *world) works(command string) (reply string) {
	w.t.Helper()
	w.arrange(func() { reply, _ = w.try(command) })
	if strings.HasPrefix(reply, control.Refusal) {
		w.t.Fatalf("%s: %s", w.expand(command), reply)
	}
	return reply
}

// try returns the reply to a command. If a survivor refuses it and names `cluster force`, nothing
// may have changed, and try takes that way out.
func (w *world) try(command string) (reply string, forced bool) {
	w.t.Helper()
	before := w.ask("config")
	reply = w.ask(command)
	if w.situation != survivor || !needsForce.matches(reply) {
		return reply, false
	}
	if after := w.ask("config"); after != before {
		w.t.Errorf("%s was refused, but has changed\n%sto\n%s", command, before, after)
	}
	return w.ask("cluster force " + command), true
}
