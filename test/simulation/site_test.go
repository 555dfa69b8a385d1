package simulation

import (
	"bytes"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing/synctest"
	"time"

	"pen/cluster"
)

// A site is the world of one history.
type site struct {
	features []string // the words of the script's first line
	dir      string
	began    time.Time

	// mu guards everything in the site. The goroutine that plays the steps holds it, except while it
	// waits. Methods that the daemons call take it.
	mu       sync.Mutex
	machines []*machine // a pair has a third, which is off
	clone    *machine
	rewired  sync.Cond // see rewire
	clients  *stack
	ports    int
	sessions []*session
	servers  servers
	ca       authority

	routerDown    bool // the one that a pair probes; the clients come through another
	connections   []*connection
	steadyClients []*steadyClient
	strangers     []*stranger
	lullUntil     time.Time // the steady clients stay away until then

	provider       map[netip.Addr]*machine
	providerFailed map[*machine]time.Time
	notifiedHolder *machine
	tenures        []*tenure // in the order of their beginning

	lastEvent   string
	lastEventAt time.Time
	onEvent     func(text string)
	reached     map[string]int // see result

	memory
	storedSite
	databaseSite
}

func newSite(dir string, features []string) *site {
	s := &site{
		features: features, dir: dir, began: time.Now(), onEvent: func(string) {},
		provider: map[netip.Addr]*machine{}, providerFailed: map[*machine]time.Time{}, reached: map[string]int{},
	}
	s.playedAt = s.began
	s.rewired.L, s.slowestSync = &s.mu, s.newDisk().syncTime
	s.clients = s.newStack(nil, netip.MustParseAddr("192.0.2.1"))
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: s.dialNameServer}
	var key bytes.Buffer
	cluster.GenerateKey().WriteTo(&key)
	must(os.WriteFile(filepath.Join(dir, "key"), key.Bytes(), 0o600))
	for _, name := range []string{"notify", "provider", "check"} {
		must(os.Symlink("/bin/sh", filepath.Join(dir, name))) // they are looked at, but not run
	}
	if s.is("tls") {
		writeCertificate(filepath.Join(dir, "shop.pem"), year)
	}
	for i := range byte(3) {
		m := s.newMachine(fmt.Sprint("n", i+1), netip.AddrFrom4([4]byte{10, 0, 0, i + 1}))
		if s.is("track-one") && i > 0 {
			m.brokenCheck = m.file.check
		}
		s.machines = append(s.machines, m)
	}
	return s
}

func (s *site) newMachine(name string, addr netip.Addr) *machine {
	m := &machine{name: name, file: s.firstFile(), disk: s.newDisk(), off: true, cutFrom: map[*machine]bool{}, heardSince: map[*machine]time.Time{}}
	m.process = newProcess(s.newStack(m, addr))
	if m.dead = true; s.is("tls") {
		renewCertificate(m)
	}
	return m
}

func (s *site) firstFile() file {
	f := file{peers: 3, vips: 1, timing: "wan", check: 1}
	if s.is("pair") {
		f.peers = 2
	}
	for timing := range heartbeatTimeouts {
		if s.is(timing) {
			f.timing = timing
		}
	}
	return f
}

func (s *site) is(feature string) bool { return slices.Contains(s.features, feature) }
func (s *site) tracks() bool           { return s.is("track") || s.is("track-one") }

func (s *site) hasFlows() bool { return s.is("udp") || s.is("survive") }

func (s *site) lock() (unlock func()) {
	s.mu.Lock()
	return s.mu.Unlock
}

func (s *site) unlocked(f func()) {
	s.mu.Unlock()
	defer s.mu.Lock()
	f()
}

func (s *site) sleep(d time.Duration) { s.unlocked(func() { time.Sleep(d) }) }

// awaitIdle returns when no process is in the middle of changing a file.
func (s *site) awaitIdle() { s.unlocked(synctest.Wait) }

func (s *site) any(f func(*machine) bool) bool { return slices.ContainsFunc(s.machines, f) }

func (s *site) all(f func(*machine) bool) (all []*machine) {
	for _, m := range s.machines {
		if f(m) {
			all = append(all, m)
		}
	}
	return all
}

func (s *site) machineAt(a netip.Addr) *machine {
	if a == cloneAddress {
		return s.clone
	}
	for _, m := range s.machines {
		if m.addr == a {
			return m
		}
	}
	return nil
}

// rewire lets all that waits for a network, a disk or a process look again.
func (s *site) rewire() {
	for _, m := range s.machines {
		m.rewire()
	}
	if s.clone != nil {
		s.clone.rewire()
	}
	s.rewired.Broadcast()
	s.judgeAnswers()
}

func (s *site) trace(format string, args ...any) {
	fmt.Fprintf(os.Stderr, "%8.3f %s\n", time.Since(s.began).Seconds(), fmt.Sprintf(format, args...))
}

// event records a line of a node's log, or a change in its kernel.
func (s *site) event(m *machine, format string, args ...any) {
	if m.isClone() {
		s.trace("  clone "+format, args...)
		return
	}
	s.lastEvent, s.lastEventAt = m.name+" "+fmt.Sprintf(format, args...), time.Now()
	s.trace("  %s", s.lastEvent)
	s.judgeEvent(s.lastEvent)
	s.onEvent(s.lastEvent)
}

// await waits for the next event that contains text, for a few seconds at most.
func (s *site) await(text string) {
	timer := time.NewTimer(3 * time.Second)
	s.onEvent = func(event string) {
		if strings.Contains(event, text) {
			timer.Reset(0)
		}
	}
	s.unlocked(func() { <-timer.C })
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}
