//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"pen/internal/admin/control"
	"pen/test/lib/lab"
	"pen/test/lib/names"
)

// clients is how many look on. One comes every 5 ms.
const clients = 200

// play is an episode of a plan on a cluster of its own.
type play struct {
	*lab.Lab
	*lab.Cluster
	episode episode
	watch   *lab.Watch
	writer  *writer
	world   *world
	judge   *judge
	six     *six // nil: there is no IPv6
	names   *names.Server
	tracked []*http.Server // by node
	logs    logReader
	tally   *tally
	say     func(format string, args ...any)

	connections *connections
	drains      []drainWatch // by node
	sent        *lab.Senders
	senders     senderJudge

	cutting sync.Mutex // guards cuts, and the network's
	cuts    map[int][]lab.Cut
}

// registers are services that nobody uses, but for their settings.
const registers = "service regs\nlisten 81\nserver 0 address 10.0.1.1 port 81\n" +
	"service more\nlisten 82\nserver 0 address 10.0.1.1 port 81\n"

// gateway is the clients' router. Two nodes ask it whether they are on the network.
const gateway, gateway6 = "10.0.0.100", "fd00:0:0:a::100"

// begin builds the network and waits until the cluster serves all clients.
func begin(bin string, limit time.Duration, e episode, t *tally, say func(string, ...any)) (p *play, err error) {
	l, err := lab.New(lab.Config{Nodes: e.lineup.nodes()})
	if err != nil {
		return nil, err
	}
	p = &play{Lab: l, episode: e, logs: logReader{}, tally: t, say: say, cuts: map[int][]lab.Cut{}}
	if err := p.prepare(bin, limit); err != nil {
		for _, text := range p.panics() {
			err = errors.Join(err, errors.New(text))
		}
		return nil, errors.Join(err, p.leave())
	}
	return p, nil
}

// leave ends all that looks on and writes, and removes the network.
func (p *play) leave() error {
	if p.writer != nil {
		p.writer.pause()
	}
	if p.six != nil {
		p.six.end()
	}
	if p.connections != nil {
		p.connections.close()
	}
	if p.sent != nil {
		p.sent.Close()
	}
	if p.names != nil {
		p.names.Close()
	}
	for _, s := range p.tracked {
		s.Close()
	}
	return p.Close()
}

// prepare makes the nodes a cluster. Without the hash only the replicated table
// tells where a client belongs.
func (p *play) prepare(bin string, limit time.Duration) (err error) {
	lines := []string{"no hash", "timing lan", trackLines, registers + services(p.episode.dual())}
	if p.episode.lineup == pair {
		lines = append(lines, "gateway "+gateway)
	}
	if p.episode.dual() {
		lines = append(lines, "vip "+lab.VIP6.String()+"/64")
	}
	if err := p.Dual(); err != nil { // a reload may add the first address of IPv6
		return err
	}
	if p.Cluster, err = p.NewCluster(bin, lines...); err != nil {
		return err
	}
	for _, n := range p.Nodes {
		if err := errors.Join(n.Disk(), n.SetClock(0)); err != nil {
			return err
		}
	}
	if err := p.name(); err != nil {
		return err
	}
	text, last := p.Config, p.Nodes[len(p.Nodes)-1]
	if p.episode.lineup == witness {
		text = strings.Replace(text, " "+last.Addr.String()+"\n", " "+last.Addr.String()+":witness\n", 1)
	}
	for n := range p.Nodes {
		if err := p.file(n, text); err != nil {
			return err
		}
	}
	p.world = newWorld(p.episode.lineup)
	if err := p.serveTracked(); err != nil {
		return err
	}
	if p.connections, err = newConnections(p.Lab, p.episode.dual(), p.say); err != nil {
		return err
	}
	if err := p.Start(p.Nodes...); err != nil {
		return err
	}
	if p.watch, err = p.Watch(clients); err != nil {
		return err
	}
	if p.sent, err = p.Senders(); err != nil {
		return err
	}
	p.drains, p.senders.held = make([]drainWatch, len(p.Nodes)), make([]time.Time, len(p.Nodes))
	for _, n := range p.Nodes {
		p.senders.names = append(p.senders.names, n.Name)
	}
	p.judge = &judge{limit: limit, since: time.Now(), pair: p.episode.lineup == pair}
	if p.episode.dual() {
		if p.six, err = discover(p.Lab, limit); err != nil {
			return err
		}
	}
	p.writer = newWriter(p)
	if err := errors.Join(p.awaitSteady(), p.awaitPromotion()); err != nil {
		return err
	}
	p.writer.start()
	return nil
}

// awaitSteady waits until the cluster is well and every client was there.
func (p *play) awaitSteady() error {
	if err := p.well(); err != nil {
		return err
	}
	began, seen := time.Now(), map[int]bool{}
	for len(seen) < clients && time.Since(began) < wellTime { // a second, unless the machine is busy
		time.Sleep((clients + 20 - time.Duration(len(seen))) * 5 * ms)
		for _, v := range p.watch.Sight(began, time.Now()).Visits {
			seen[v.Client] = true
		}
	}
	return p.writer.open()
}

// forget is for a cluster that begins anew.
func (p *play) forget() { p.judge.forget() }

// round lets the faults of a round happen, and says what must not have been.
func (p *play) round(r round) []string {
	wrong := p.playRound(r)
	return append(p.panics(), wrong...) // notWell stays last
}

// panics are those in the nodes' logs since the last call.
func (p *play) panics() (wrong []string) {
	for _, n := range p.Nodes {
		wrong = append(wrong, p.logs.panics(n.Name, n.Dir)...)
	}
	return wrong
}

func (p *play) playRound(r round) (wrong []string) {
	retimes := r.strikes[0].kind.retimes
	if retimes {
		defer p.allowSlowTiming()()
	}
	from, promised := time.Now(), p.promise(r)
	wrong = p.strikeAll(r)
	if r.strikes[0].kind.readdresses {
		if err := p.reloadAll(p.all()); err != nil {
			return append(wrong, err.Error(), notWell)
		}
	}
	healed := time.Now()
	if err := p.well(); err != nil {
		p.look(r, from, healed, time.Now(), &wrong)
		return append(wrong, err.Error(), notWell)
	}
	well := time.Now()
	if retimes {
		if err := p.restoreTiming(); err != nil {
			return append(wrong, err.Error(), notWell)
		}
	}
	if r.strikes[0].kind.anew {
		if err := p.awaitSteady(); err != nil {
			return append(wrong, err.Error())
		}
	}
	if r.strikes[0].kind.readdresses || slices.ContainsFunc(extras[:], func(a netip.Prefix) bool { return hasAddress(p.Config, a) }) {
		if err := p.extrasServed(); err != nil {
			wrong = append(wrong, err.Error())
		}
	}
	judgeConnections := p.endRound()
	wrong = append(wrong, p.equal()...)
	wrong = append(wrong, p.writer.close()...)
	v := p.look(r, from, healed, well, &wrong)
	promised.void = v.disturbed()
	wrong = append(wrong, judgeConnections(promised)...)
	p.writer.start()
	return wrong
}

// notWell ends an episode.
const notWell = "the episode ends here"

// look judges what was seen since the last look.
func (p *play) look(r round, from, healed, well time.Time, wrong *[]string) verdict {
	to := time.Now()
	s := p.watch.Sight(p.judge.since, to)
	duties := p.world.duties(p.judge.since, to)
	p.judge.served = r.promises(p.episode.lineup, func(k *kind) when { return k.served })
	var owners []string
	for _, a := range s.Answers {
		owners = append(owners, a.Nodes...)
	}
	p.judge.outages = p.world.suffered(p.judge.since, owners)
	p.judge.illnesses, p.judge.bound = p.world.illnessesSince(p.judge.since), trackBound+heartbeat
	if r.strikes[0].kind.retimes {
		p.judge.bound = trackBound + slowHeartbeat
	}
	v := p.judge.look(s, duties, p.world.excuses(), to)
	if r.promises(p.episode.lineup, func(k *kind) when { return k.stays }) && v.moved() {
		*wrong = append(*wrong, fmt.Sprintf("the address was with %s, and nothing was a reason to move it; the nodes say %q",
			strings.Join(slices.Sorted(maps.Keys(v.owners)), " and "), p.statuses()[0].LastMove.Reason))
	}
	*wrong = append(*wrong, v.wrong...)
	if len(v.missed) > 0 { // a lapse shorter than the observer's pace shows nowhere else
		for i, s := range p.statuses() {
			*wrong = append(*wrong, fmt.Sprintf("the fence of %s has lapsed %d times since its start", p.Nodes[i].Name, s.Address.Lapsed))
		}
	}
	if p.six != nil {
		p.six.judge.illnesses, p.six.judge.bound = p.judge.illnesses, p.judge.bound
		*wrong = append(*wrong, p.six.look(p.Lab, duties, to, &v)...)
	}
	*wrong = append(*wrong, p.lookAtSenders(r, to, &v)...)
	p.tally.round(r, v, from, healed, well)
	p.say("         %s", v.summary(from, healed, well))
	return v
}

// strikeAll begins and ends the faults, each at its time.
func (p *play) strikeAll(r round) (wrong []string) {
	roles := p.roles()
	began := time.Now()
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, s := range r.strikes {
		wg.Go(func() {
			time.Sleep(time.Until(began.Add(s.at)))
			n := roles[s.role]
			p.say("%s  fault %d: %s%s", time.Now().Format("15:04:05.000"), s.number, s, p.named(s.role, n))
			if err := p.strike(s, n); err != nil {
				mu.Lock()
				defer mu.Unlock()
				wrong = append(wrong, fmt.Sprintf("fault %d: %v", s.number, err))
			}
		})
	}
	wg.Wait()
	return wrong
}

func (p *play) strike(s strike, n int) error {
	undo, err := s.kind.do(p, s, n)
	if err != nil {
		err = fmt.Errorf("%s: %w", s.kind.name, err)
	}
	if undo == nil {
		return err
	}
	time.Sleep(s.lasts)
	if e := undo(); e != nil {
		err = errors.Join(err, fmt.Errorf("the end of %s: %w", s.kind.name, e))
	}
	return err
}

func (p *play) named(r role, n int) string {
	if r == nobody {
		return ""
	}
	return " on " + p.Nodes[n].Name
}

// roles are the nodes by what they are now.
func (p *play) roles() [4]int {
	is := max(p.owner(), 0)
	roles := [4]int{-1, is}
	next := second
	for n := range p.Nodes {
		if n != is {
			roles[next] = n
			next++
		}
	}
	return roles
}

// owner is the node that answers for the address; -1: none does.
func (p *play) owner() int {
	s := p.watch.Sight(time.Now().Add(-300*ms), time.Now())
	for _, a := range slices.Backward(s.Answers) {
		for n, node := range p.Nodes {
			if len(a.Nodes) > 0 && a.Nodes[0] == node.Name {
				return n
			}
		}
	}
	return -1
}

// ask gives a command to a node.
func (p *play) ask(ctx context.Context, n int, words ...string) (string, error) {
	reply, err := control.Client{Addr: p.Control(p.Nodes[n]), Timeout: 3 * time.Second}.Ask(ctx, words...)
	switch {
	case err != nil:
		return "", err
	case control.Refused(reply):
		return "", errors.New(strings.TrimSpace(string(reply)))
	}
	return string(reply), nil
}

// insist gives a command until a node carries it out.
func (p *play) insist(words ...string) error { return p.persist(p.all(), words...) }

// keep copies what the nodes have said.
func (p *play) keep(dir string) error {
	for _, n := range p.Nodes {
		logs, err := filepath.Glob(filepath.Join(n.Dir, "*.log"))
		if err != nil {
			return err
		}
		to := filepath.Join(dir, n.Name)
		if err := os.MkdirAll(to, 0o755); err != nil {
			return err
		}
		for _, log := range logs {
			text, err := os.ReadFile(log)
			if err == nil {
				err = os.WriteFile(filepath.Join(to, filepath.Base(log)), text, 0o644)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}
