package simulation

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"pen/internal/admin/control"
	"pen/internal/admin/doctor"
	"pen/internal/base/inet"
	"pen/internal/base/notice"
	"pen/internal/config"
	"pen/internal/daemon"
	"pen/internal/host/program"
)

// A machine is the truth about a node.
type machine struct {
	*process // the latest; dead if pen does not run
	name     string
	file     file
	disk     disk
	dirs     int     // numbers its data directories
	installs int     // how often it was reinstalled
	tenure   *tenure // its latest; nil: none
	blank    bool    // it is reinstalled, and not known to have a vote again

	off, isolated, noServers, noRoute, noToken bool
	noCarrier                                  bool // it is isolated, and knows it
	cutFrom                                    map[*machine]bool
	brokenCheck                                int // see file.check; 0: none
	checkHangs                                 bool
	drained                                    knowledge
	drainedAt                                  time.Time
	unsavedUndrains                            []*machine // a restart may forget them
	badCertificate                             bool       // its file is missing or expired
	lostCertificateAt                          time.Time
	soundSince, storingSince                   time.Time // see judgeHolding
	heardSince                                 map[*machine]time.Time
}

// A process is one run of pen.
type process struct {
	*kernel
	handle          control.Handler
	terminate       func()
	started         time.Time
	up, startFailed bool // neither: it is starting
	logWasStuck     bool // at its start
	first, loaded   file // at its start, and since its last reload

	lastPass                     time.Time // of its tracked check
	knowsHeld                    bool      // it has seen a holder with both addresses
	hasTaken                     bool      // the provider has accepted a `take`
	notified                     string
	notices                      []notice.Notice // of its last reply
	stopping, upgrading, ordered bool            // by SIGTERM, `upgrade` and `cluster takeover`

	// When answers, mayReset, hasFlaw and hasRival were last true.
	answeredAt, mayResetAt, flawAt, rivalAt time.Time
}

// A file is what differs between the configuration files of a site.
type file struct {
	peers, vips int
	timing      string
	check       int // the argument of the tracked program
}

func (m *machine) String() string  { return m.name }
func (m *machine) path() string    { return filepath.Join(m.site.dir, m.name+".conf") }
func (m *machine) dataDir() string { return fmt.Sprintf("%s/%s.%d", m.site.dir, m, m.dirs) }

func (m *machine) writeFile() {
	s, f := m.site, m.file
	var text bytes.Buffer
	add := func(wanted bool, lines string, args ...any) {
		if wanted {
			fmt.Fprintf(&text, strings.ReplaceAll(lines, "; ", "\n")+"\n", args...)
		}
	}
	peers := []string{"10.0.0.1:prio=3", "10.0.0.2:prio=2", "10.0.0.3:prio=1"}
	if s.is("witness") {
		peers[2] = "10.0.0.3:witness"
	}
	add(true, "cluster shop; cluster_key key; data_dir %s; self %s; peers %s", m.dataDir(), m.addr, strings.Join(peers[:f.peers], " "))
	add(true, "timing %s; notify %s/notify; resolve 8", f.timing, s.dir)
	add(!s.is("long-drain"), "drain_timeout 3")
	add(s.is("long-drain"), "drain_timeout 120")
	for _, a := range virtual[:f.vips] {
		add(s.is("arp"), "vip %s/24", a)
		add(s.is("route") || s.is("exec"), "vip %s/32", a)
		add(s.is("anycast"), "anycast %s", a)
	}
	add(s.is("route") || s.is("anycast"), "announce route 112")
	add(s.is("exec"), "announce exec %s/provider", s.dir)
	add(f.peers == 2 && !s.hasFallback() && !s.is("anycast"), "quorum_loss hold")
	add(s.is("preempt"), "preempt 3")
	add(s.tracks(), "track exec %s/check %d", s.dir, f.check)
	add(s.is("track-one"), "track_expect one")
	add(s.is("acme"), "acme_account admin@shop.test; acme_server https://ca.test/directory")
	add(true, "listen 80; health http /; health_interval 2; health_all_down refuse; on_down reset")
	add(true, "server 0 address db0.test. port 80; server 1 address db1.test. port 80")
	add(s.is("acme"), "service tls; listen 443; acme shop.test; server 0 address %s port 80", streamServer.Addr())
	add(s.is("tls"), "service tls; listen 443; ssl_certificate shop.pem; server 0 address %s port 80", streamServer.Addr())
	add(s.is("survive"), "service stream; protocol udp; listen 90; survive; idle_timeout 100000; source %s; server 0 address %s port 90", virtual[0], streamServer.Addr())
	add(s.is("local"), "service local; listen %s; resolve 8; health http /; health_interval 2", localService)
	add(s.is("local") && !s.is("anycast"), "serve_standby") // with anycast, no node stands by
	add(s.is("local"), "server 0 address db0.test. port 80; server 1 address db1.test. port 80")
	add(s.is("local"), "service site; listen 82; http; server 0 address %s port 80", streamServer.Addr())
	add(s.is("udp") && !s.is("survive"), "service stream; protocol udp; listen 90; idle_timeout 100000; server 0 address %s port 90", streamServer.Addr())
	add(s.is("clients"), "service sticky; listen %d; weighted_roundrobin sticky; tracking %d; clients_max %d", stickyPort, tracking/time.Second, clientsMax)
	for n := range stickyServers {
		add(s.is("clients"), "server %d address 10.1.8.%d port 80", n, n+1)
	}
	add(s.is("database"), "service database; listen %d; sticky off; health http /; health_interval 2; single_primary", databasePort)
	for n := range s.databases {
		add(s.is("database"), "server %d address %s port 80", n, databaseAddr(n))
	}
	content := s.ownFile(text.String())
	if m.isClone() {
		content = cloneFile.Replace(content)
	}
	must(os.WriteFile(m.path(), []byte(content), 0o600))
}

func newProcess(k *stack) *process {
	f := k.machine.file
	return &process{
		kernel:  &kernel{stack: k, forwards: map[inet.Flow]forward{}},
		started: time.Now(), first: f, loaded: f, logWasStuck: !k.machine.disk.stores(),
	}
}

// exitTime is how long a process takes to exit, or to become the new program.
const exitTime = 300 * time.Millisecond

// start switches the machine on, and returns when pen serves or waits for the disk.
func (m *machine) start() {
	s := m.site
	m.writeFile()
	line, err := config.ParseArgs([]string{"-f", "-F", m.path()})
	must(err)
	p := newProcess(s.newStack(m, m.addr))
	ctx, terminate := context.WithCancel(program.WithRunner(context.Background(), p.runProgram))
	m.process, m.off, p.terminate = p, false, terminate
	for _, o := range s.machines {
		o.knowsHeld = o.knowsHeld && o.hears(m) // or m may hold before it is told
	}
	for _, o := range m.unsavedUndrains {
		o.drained = max(o.drained, maybe)
	}
	m.unsavedUndrains = nil
	restarts := false
	host := daemon.Host{
		Name: m.name, Cluster: p.stack, Traffic: p.stack, CA: p, Disk: p, Files: m.ownFiles, Kernel: p.configure,
		Routing: &doctor.Routing{LacksDefaultRoute: func(bool) bool { defer s.lock()(); return m.noRoute }},
		Control: func(h control.Handler) { defer s.lock()(); p.handle, p.up, p.started = h, true, time.Now(); s.rewire() },
		Restart: func() { restarts = true },
	}
	go func() {
		err := daemon.Run(ctx, daemon.Config{Line: line, Version: "simulated", Stdout: io.Discard, Stderr: p, Host: host})
		defer s.lock()()
		p.handle = nil
		if s.sleep(exitTime); p.dead {
			return
		}
		// A full disk is no obstacle, unless the log was already waiting for room.
		if !p.up && (errors.Is(err, syscall.EROFS) || errors.Is(err, syscall.ENOSPC) && p.logWasStuck || m.isClone()) {
			s.trace("  %s does not start: %v", m, err)
			p.die()
			if p.startFailed = true; !m.disk.refusesWrites() && !m.isClone() {
				m.start()
			}
			s.rewire()
			return
		}
		s.demand(runs, err == nil && (restarts || p.stopping), "%s exits: %v", m, err)
		if !m.hasWorkingDisk() {
			m.loseVisits()
		}
		m.leaveDataDir() // after a write that hangs, only a real exit would unlock it
		if p.die(); !p.stopping {
			m.start()
		}
	}()
	s.rewire()
	defer s.limit(runs, m.name+" does not start").Stop()
	for !p.up && !p.dead && m.disk.fault != stalling {
		s.rewired.Wait()
	}
}

// kill cuts the process off from everything, and leaves it to end with a data directory of its own.
func (m *machine) kill() {
	m.site.awaitIdle()
	if m.startFailed = false; m.dead {
		return
	}
	m.die()
	m.loseVisits()
	m.leaveDataDir()
	m.terminate()
	m.site.rewire()
}

// leaveDataDir gives the next process a copy of the data directory.
func (m *machine) leaveDataDir() {
	from := m.dataDir()
	m.dirs++
	copyDir(from, m.dataDir())
}

// Write takes the log.
func (p *process) Write(b []byte) (int, error) {
	defer p.site.lock()()
	for line := range strings.Lines(string(b)) {
		if !p.dead {
			_, text, _ := strings.Cut(strings.TrimSpace(line), ": ") // after the time
			p.site.event(p.machine, "%s", text)
		}
	}
	return len(b), nil
}

// ask returns the reply to a command, and whether it was accepted.
func (m *machine) ask(command string) (reply string, ok bool) {
	var b strings.Builder
	handle := m.handle
	if handle == nil {
		return "it is restarting", false
	}
	defer m.site.limit(replies, m.name+" does not reply to "+command).Stop()
	ctx, notices := notice.Collect(context.Background())
	m.site.unlocked(func() { handle(ctx, control.Peer{UID: -1, Level: control.All}, command, &b) })
	m.notices = notices.Take()
	return strings.TrimSpace(b.String()), !strings.HasPrefix(b.String(), control.Refusal)
}

// do is ask for a command that belongs in the trace.
func (m *machine) do(command string) (reply string, ok bool) {
	reply, ok = m.ask(command)
	m.site.trace("%s $ %s: %s", m, command, reply)
	for _, n := range m.notices {
		m.site.trace("%s", n)
	}
	return reply, ok
}

func (m *machine) reload() (reply string, ok bool) {
	m.writeFile()
	if reply, ok = m.do("reload"); ok {
		m.loaded = m.file
	}
	return reply, ok
}
