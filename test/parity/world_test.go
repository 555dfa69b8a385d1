//go:build linux

package parity

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"pen/test/lib/lab"
)

const (
	patience  = time.Minute // bounds every wait; only a failing seed uses it up
	firstPort = 10000       // of the clients
	nobody    = 65534
)

var (
	clientNet   = netip.MustParsePrefix("10.2.0.0/16")
	penBackAddr = netip.MustParseAddr("10.0.1.11")
)

// proxy is pen or the peer.
type proxy struct {
	node      *lab.Node
	process   *lab.Process
	heartbeat net.Conn
}

// world is a lab with the proxies, servers and clients of a plan.
type world struct {
	*plan
	t       *testing.T
	bin     string
	ctx     context.Context // closes all sockets
	wg      sync.WaitGroup
	played  chan struct{} // closed after the last round
	lab     *lab.Lab
	proxies []*proxy
	servers []*server

	lastAddr netip.Addr
	lastPort uint16
	commands []finding
	planned  time.Duration // what this round has waited on purpose

	mu       sync.Mutex // guards the rest, with all messages and links
	round    int
	delays   [rounds]time.Duration // how much longer than planned each round took
	messages []*message            // by id; each of pen's is followed by its twin
}

func (w *world) pen() *proxy  { return w.proxies[0] }
func (w *world) peer() *proxy { return w.proxies[1] }

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func closeWith(ctx context.Context, c io.Closer) { context.AfterFunc(ctx, func() { c.Close() }) }

// building admits a few labs at a time, so that many starts do not stall the seeds that are playing.
var building = make(chan struct{}, 3)

// newWorld builds a world that lasts until the test ends.
func newWorld(t *testing.T, p *plan, bin string) *world {
	building <- struct{}{}
	defer func() { <-building }()
	w := &world{plan: p, t: t, bin: bin, ctx: t.Context(), played: make(chan struct{}), lastAddr: clientNet.Addr(), lastPort: firstPort}
	var err error
	w.lab, err = lab.New(lab.Config{Nodes: 2, Servers: len(p.roles)})
	w.must(err)
	t.Cleanup(func() { w.wg.Wait(); w.must(w.lab.Close()) })
	w.must(w.lab.ClientHost().IP(fmt.Sprintf("route add local %s dev lo", clientNet)))
	// Otherwise one proxy could use up the ICMP errors that the other needs.
	w.must(w.lab.ServerHost().Set("ipv4/icmp_ratemask", "0"))
	// Small buffers, so that a slow reader soon holds back the proxy.
	const buffers = "4096 65536 65536"
	w.must(w.lab.ClientHost().Set("ipv4/tcp_rmem", buffers))
	for _, n := range w.lab.Nodes {
		w.must(n.Host().Set("ipv4/tcp_wmem", buffers))
		w.must(n.Host().IP(fmt.Sprintf("route add %s via %s", clientNet, lab.ClientsRouter)))
		w.proxies = append(w.proxies, &proxy{node: n})
	}
	for i := range p.roles {
		w.servers = append(w.servers, &server{world: w, number: i})
		w.servers[i].start()
	}
	return w
}

func (w *world) startProxies() {
	dir := w.pen().node.Dir
	w.must(os.Chown(dir, nobody, nobody))
	w.launch(w.pen(), w.penFile(), filepath.Join(w.bin, "pen"), "-f", "-u", "nobody", "-F", dir+"/conf", "-C", dir+"/ctl")
	if w.udp() {
		w.launch(w.peer(), w.nginxFile(), "nginx", "-e", "stderr", "-p", w.peer().node.Dir, "-c", "conf")
	} else {
		w.launch(w.peer(), w.haproxyFile(), "haproxy", "-db", "-f", "conf")
	}
}

func (w *world) writeFile(p *proxy, text string) {
	w.must(os.WriteFile(filepath.Join(p.node.Dir, "conf"), []byte(text), 0o644))
}

func (w *world) launch(p *proxy, file string, argv ...string) {
	w.writeFile(p, file)
	var err error
	p.process, err = p.node.Start(argv...)
	w.must(err)
	for range patience / roundTime {
		if _, ended := p.process.Wait(roundTime); ended {
			break
		}
		if p.heartbeat, err = w.lab.ClientHost().Dial(w.ctx, "tcp", netip.AddrPortFrom(p.node.Addr, heartbeatPort)); err == nil {
			closeWith(w.ctx, p.heartbeat)
			w.awaitHeartbeat(p)
			return
		}
	}
	w.t.Fatalf("%s does not start: %v\n%s", argv[0], err, p.process.Log())
}

func (w *world) awaitHeartbeat(p *proxy) {
	p.heartbeat.SetDeadline(time.Now().Add(patience))
	io.WriteString(p.heartbeat, "HEAD / HTTP/1.1\r\nHost: heartbeat\r\n\r\n")
	response, err := http.ReadResponse(bufio.NewReaderSize(p.heartbeat, 512), &http.Request{Method: http.MethodHead})
	if err != nil {
		w.t.Fatalf("round %d: heartbeat through %s: %v\n%s", w.round, p.node.Addr, err, p.process.Log())
	}
	response.Body.Close()
}

// play plays all rounds, and then gives late answers time for as long as something is amiss.
func (w *world) play() {
	groups := make([][]*client, len(w.habits))
	for round := range rounds {
		began := time.Now()
		w.begin(round)
		var due []*client
		for i, h := range w.habits {
			// Rare clients come at the start, and near the end of each phase.
			if round == 0 || (round+phase-warmUp+3)%h.every == 0 {
				if round == 0 || h.fresh {
					groups[i] = w.newClients(h)
				}
				due = append(due, groups[i]...)
			}
		}
		w.sendDuring(w.events[round], due)
		w.endRound()
		w.mu.Lock()
		w.delays[round] = max(w.delays[round], time.Since(began)-w.planned)
		w.mu.Unlock()
	}
	close(w.played)
	for range 10 {
		for range inFlight {
			w.endRound()
		}
		if _, failures := w.verdict(); len(failures) == 0 {
			return
		}
	}
}

// begin gives the servers their status of a round.
func (w *world) begin(round int) {
	w.mu.Lock()
	w.round, w.planned = round, 0
	w.mu.Unlock()
	for i, s := range w.servers {
		from, to := w.status[max(round-1, 0)][i], w.status[round][i]
		if from.fault != to.fault {
			s.change(from.fault, to.fault)
		}
		s.operate(from, to)
	}
}

func (w *world) endRound() {
	for _, p := range w.proxies {
		w.awaitHeartbeat(p)
	}
	w.rest(roundTime)
}

// delayNear returns the longest delay within a phase of a round.
func (w *world) delayNear(round int) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Max(w.delays[max(round-phase, 0):min(round+phase, rounds)])
}

// rest makes the round longer.
func (w *world) rest(d time.Duration) {
	w.planned += d
	time.Sleep(d)
}

// awaitRound holds up a slow client until a round, or the last one, has begun.
func (w *world) awaitRound(round int) {
	for w.ctx.Err() == nil {
		w.mu.Lock()
		left := min(round, rounds-1) - w.round
		w.mu.Unlock()
		if left <= 0 {
			return
		}
		time.Sleep(time.Duration(left) * roundTime)
	}
}

// dawdle holds up a slow server, but not beyond the last round.
func (w *world) dawdle(d time.Duration) {
	select {
	case <-time.After(d):
	case <-w.played:
	case <-w.ctx.Done():
	}
}
