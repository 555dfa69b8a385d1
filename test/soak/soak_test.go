//go:build linux

package soak

import (
	"context"
	"crypto/tls"
	"flag"
	"fmt"
	"io"
	"log"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"pen/test/lib/rig"
)

var (
	firstSeed = flag.Uint64("seed", 0, "play this seed instead of the fixed ones; with -seeds, the first of them")
	newSeeds  = flag.Int("seeds", 0, "play this many seeds in a row, from -seed or a random one")

	quiet = log.New(io.Discard, "", 0)
)

// fixedSeeds run with the other tests. Those with a comment find that in the programs of 1.2.0.
var fixedSeeds = []uint64{
	1,  // a first POST crosses a close; a reload misses the pool; keep-alive before a close
	9,  // surplus bytes reach the next client; REFUSED_STREAM repeats a POST
	10, // an unread body reaches the next client; the loops' pools exceed max
	12, // all of these but the repeated POST
	36, // a queued client waits for idle ones
	3, 6, 19, 20, 721594860,
}

func TestMain(m *testing.M) { os.Exit(rig.Main(m)) }

func TestSoak(t *testing.T) {
	var mu sync.Mutex // guards total
	total := map[outcome]int{}
	t.Cleanup(func() { t.Logf("all seeds:\n%s", table(total)) })
	for _, seed := range rig.Seeds(fixedSeeds, *firstSeed, *newSeeds) {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, newPlan(seed))
			w.play()
			w.checkLeaks()
			counts := w.report()
			mu.Lock()
			defer mu.Unlock()
			for o, n := range counts {
				total[o] += n
			}
		})
	}
}

func table(counts map[outcome]int) (text string) {
	for _, o := range slices.Sorted(maps.Keys(counts)) {
		text += fmt.Sprintf("%7d  %s\n", counts[o], o)
	}
	return text
}

// world is a pen with the servers and clients of a plan.
type world struct {
	*plan
	t         *testing.T
	ctx       context.Context // ends when the clients hang, or are done
	cancel    context.CancelFunc
	block     rig.Block
	dir       string
	pen       *rig.Process
	sockets   int // that pen has without clients
	serverTLS *tls.Config
	servers   []*server
	restarts  []restart

	reloadsBegun, reloadsDone atomic.Int32
	progress                  atomic.Int32 // calls and bulk transfers that have ended
	stalled                   atomic.Bool  // this process has not run for a second

	mu sync.Mutex // guards the evidence of the calls, and the links of the servers
}

type restart struct {
	server       int
	began, ended time.Time
}

func newWorld(t *testing.T, p *plan) *world {
	w := &world{plan: p, t: t, block: rig.NewBlock(t), dir: rig.Dir(t)}
	w.ctx, w.cancel = context.WithCancel(t.Context())
	t.Cleanup(w.explain)
	pem := rig.Certificate(t)
	rig.WriteFile(t, w.dir, "site.pem", pem)
	pair, err := tls.X509KeyPair([]byte(pem), []byte(pem))
	if err != nil {
		t.Fatal(err)
	}
	w.serverTLS = &tls.Config{Certificates: []tls.Certificate{pair}, NextProtos: []string{"h2", "http/1.1"}}
	for i := range p.services() * serversPerService {
		s := &server{world: w, index: i}
		if err := s.start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(s.stop)
		w.servers = append(w.servers, s)
	}
	w.startBulkServer()
	command := append([]string{rig.Pen(t)}, rig.AsRoot("-f", "-C", w.block.Control(), "-F", w.writeConfig(p.dialings[0]))...)
	if p.oneLoop { // pen has a loop for each processor that it may use
		command = append([]string{"taskset", "-c", strconv.Itoa(anyCPU(t))}, command...)
	}
	w.pen = rig.Start(t, w.dir, command[0], command[1:]...)
	if !w.await(func() bool { return w.pen.Exited() || w.ask("pid") != "" }) || w.pen.Exited() {
		t.Fatal("pen does not answer")
	}
	w.sockets = w.countSockets()
	return w
}

// anyCPU returns one of the processors that this process may use.
func anyCPU(t *testing.T) int {
	var set unix.CPUSet
	if err := unix.SchedGetaffinity(0, &set); err != nil {
		t.Fatal(err)
	}
	for cpu, skip := 0, rand.IntN(set.Count()); ; cpu++ {
		if set.IsSet(cpu) {
			if skip--; skip < 0 {
				return cpu
			}
		}
	}
}

func (w *world) writeConfig(d dialing) string {
	return rig.WriteFile(w.t, w.dir, "pen.conf", w.config(w.block, d))
}

// ask returns pen's reply to a command, or nothing.
func (w *world) ask(command string) string {
	reply, _ := rig.Ask(w.block.Control(), command)
	return reply
}

// await reports whether cond comes true in 20 seconds or more. It counts its own steps instead of
// reading a clock, so that a stall of the machine uses up only one of them.
func (w *world) await(cond func() bool) bool {
	for range 2000 {
		if cond() {
			return true
		}
		began := time.Now()
		if time.Sleep(10 * time.Millisecond); time.Since(began) > time.Second {
			w.stalled.Store(true)
		}
	}
	return false
}

func (w *world) play() {
	var watching sync.WaitGroup
	defer watching.Wait()
	defer w.cancel()
	watching.Go(w.endIfHung)
	clients := make([]*client, len(w.clients))
	for i, p := range w.clients {
		clients[i] = &client{world: w, protocol: p, cookies: map[string]string{}}
	}
	batches := slices.Collect(slices.Chunk(w.calls, callsPerRound))
	for _, r := range w.rounds {
		var playing sync.WaitGroup
		for i, cl := range clients {
			calls := batches[i]
			playing.Go(func() { cl.play(calls) })
		}
		for range w.bulk {
			playing.Go(w.playBulk)
		}
		w.disturb(r)
		playing.Wait()
		batches = batches[len(clients):]
	}
}

// endIfHung closes the clients' connections if no call ends any more.
func (w *world) endIfHung() {
	for w.ctx.Err() == nil {
		seen := w.progress.Load()
		if !w.await(func() bool { return w.progress.Load() > seen || w.ctx.Err() != nil }) {
			w.cancel()
		}
	}
}

// disturb does what is to happen while the clients play a round.
func (w *world) disturb(r round) {
	time.Sleep(2 * time.Millisecond) // to meet requests in flight
	if r.reload != nil {
		w.writeConfig(*r.reload)
		w.reloadsBegun.Add(1)
		// A server that is restarting must not have the reload refused.
		if !w.await(func() bool { _, err := rig.Ask(w.block.Control(), "reload anyway"); return err == nil }) {
			w.t.Error("no reply to reload")
		}
		w.reloadsDone.Add(1)
	}
	if r.restart >= 0 {
		s, began := w.servers[r.restart], time.Now()
		s.stop()
		if !w.await(func() bool { return s.start() == nil }) { // a new process may hold a copy of the listener
			w.t.Errorf("server %d cannot listen again", r.restart)
		}
		w.restarts = append(w.restarts, restart{r.restart, began, time.Now()})
	}
}

var countedConns = regexp.MustCompile(`\bconn (\d+)`)

// checkLeaks checks that pen holds nothing once the clients have gone. It stops the servers.
func (w *world) checkLeaks() {
	for service := range w.services() {
		var reply string
		if !w.await(func() bool {
			reply = w.ask(fmt.Sprintf("service s%d servers", service))
			return slices.Equal(countedConns.FindAllString(reply, -1), slices.Repeat([]string{"conn 0"}, serversPerService))
		}) {
			w.t.Errorf("WRONG: connections are still counted:\n%s", reply)
		}
	}
	for _, s := range w.servers {
		s.stop() // or pen would keep idle connections for some seconds
	}
	if !w.await(func() bool { return w.countSockets() <= w.sockets }) {
		w.t.Errorf("WRONG: pen has %d sockets, and had %d at the start", w.countSockets(), w.sockets)
	}
	if w.pen.Exited() {
		w.t.Error("WRONG: pen has ended")
	}
}

func (w *world) countSockets() (n int) {
	names, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", w.pen.Pid()))
	for _, name := range names {
		if to, _ := os.Readlink(name); strings.HasPrefix(to, "socket:") {
			n++
		}
	}
	return n
}

// report judges all calls and servers, and returns the number of calls by outcome.
func (w *world) report() map[outcome]int {
	w.mu.Lock()
	defer w.mu.Unlock()
	counts := map[outcome]int{}
	for _, c := range w.calls {
		o := w.judge(c)
		if counts[o]++; o.isWrong() && o != wrongNotSent && counts[o] <= 3 {
			w.t.Errorf("%s: %s", o, c.describe())
		}
	}
	for _, s := range w.servers {
		if most, limit := w.mostConnections(s), max(w.max, w.hard); limit > 0 && most > limit {
			w.t.Errorf("WRONG: more connections than the limit: server %d had %d, want at most %d", s.index, most, limit)
		}
	}
	if counts[whole] == 0 {
		w.t.Error("WRONG: no call was served")
	}
	if w.t.Failed() {
		w.t.Logf("outcomes:\n%s", table(counts))
	}
	return counts
}

// explain prints what repeats a failure.
func (w *world) explain() {
	if !w.t.Failed() {
		return
	}
	w.t.Logf("repeat with: go test ./test/soak -seed %d -count 20\none loop %t, faults %v, clients %q, reloads %+v\n%s",
		w.seed, w.oneLoop, w.faults, w.clients, w.dialings[1:], w.config(w.block, w.dialings[0]))
	if w.pen != nil {
		w.t.Logf("pen's log:\n%s", w.pen.Stderr())
	}
}
