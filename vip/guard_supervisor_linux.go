package vip

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"pen/internal/ticks"

	"golang.org/x/sys/unix"
)

const (
	// guardTimeout is how long a guard may leave an order without an answer, and calls between
	// two that ask for one.
	guardTimeout = 2 * time.Second
	calls        = guardTimeout / 4
	// Between starts of a guard that does not live.
	restartMin, restartMax = 50 * time.Millisecond, 5 * time.Second
)

// A guardSupervisor is the holder's side of the guard: it keeps one running, and
// tells it what counts.
type guardSupervisor struct {
	command  func() *exec.Cmd
	log      *slog.Logger
	changed  func()            // the guard came or went
	ended    func()            // it ended although nobody wanted it to
	onAction func(guardReport) // the guard acted, or complains

	mu              sync.Mutex
	fd              int           // to the guard; -1 while there is none
	shared          *atomic.Int64 // the deadline, as the guard sees it
	sent            guardOrder    // the newest one; of nothing at first
	seq             uint64
	unansweredSince time.Time   // since when an order has no answer that asks for one
	asking          uint64      // the newest of those
	heard           time.Time   // when the guard last answered
	answered        uint64      // the newest order that has one
	conns           []*os.File  // ours; the guard has copies
	stale           bool        // the guard does not have conns yet
	reported        guardReport // the last one
	deadline        int64       // of the newest order that was sent
	lapsed          uint64      // the newest order that was sent after the deadline of the one before
	acted           uint64      // how often guards said that they took the addresses away
	actedBefore     uint64      // acted, when nothing was late last
}

// guardCommand is this program again, as it was when it was started: another
// version may have taken its place on the disk.
func guardCommand() *exec.Cmd {
	return &exec.Cmd{Path: "/proc/self/exe", Args: []string{"pen-guard"}, Stderr: os.Stderr}
}

// run keeps a guard running until ctx ends. Then the guard is told that nothing
// is held, and run waits for its end.
func (g *guardSupervisor) run(ctx context.Context) {
	wait := restartMin
	for ctx.Err() == nil {
		began := time.Now()
		err := g.runOnce(ctx)
		if ctx.Err() != nil {
			return
		}
		if time.Since(began) > time.Minute {
			wait = restartMin
		}
		g.ended()
		g.log.Warn("the guard of the virtual addresses has ended", "err", err, "again", wait)
		select {
		case <-ctx.Done():
		case <-time.After(wait):
		}
		wait = min(2*wait, restartMax)
	}
}

// runOnce is the life of one guard.
func (g *guardSupervisor) runOnce(ctx context.Context) error {
	memory, err := newDeadline()
	if err != nil {
		return err
	}
	defer memory.Close()
	deadline, unmap, err := mapDeadline(int(memory.Fd()))
	if err != nil {
		return err
	}
	defer unmap()
	cmd, fd, err := g.start(memory)
	if err != nil {
		return err
	}
	g.attach(fd, deadline)
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	heard := make(chan struct{})
	go g.listen(fd, heard)

	var overdue <-chan time.Time
	for done := ctx.Done(); ; {
		select {
		case err = <-ended:
			g.detach(fd, heard)
			return err
		case <-done:
			// The end of the socket is the guard's end. It has been told that nothing is
			// held, or it does what it is there for.
			done, overdue = nil, time.After(guardTimeout)
			_ = unix.Shutdown(fd, unix.SHUT_RDWR)
		case <-overdue:
			_ = cmd.Process.Kill()
		case <-time.After(ticks.Until(guardTimeout / 4)):
			// One that is stopped or stuck is of no use.
			if g.isStuck() {
				_ = cmd.Process.Kill()
			}
		}
	}
}

func (g *guardSupervisor) start(memory *os.File) (*exec.Cmd, int, error) {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil, -1, fmt.Errorf("socket to the guard: %w", err)
	}
	theirs := os.NewFile(uintptr(pair[1]), "guard")
	defer theirs.Close()
	cmd := g.command()
	cmd.ExtraFiles = []*os.File{theirs, memory}
	cmd.Env = append(cmd.Environ(), guardEnv+"="+strconv.Itoa(3))
	// A session of its own: what a terminal sends to the holder is not for it.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if os.Geteuid() != 0 {
		// A user who was left with a few capabilities passes them on only so.
		cmd.SysProcAttr.AmbientCaps = heldCapabilities(unix.CAP_NET_ADMIN, unix.CAP_IPC_LOCK, unix.CAP_SYS_NICE)
	}
	if err := cmd.Start(); err != nil {
		unix.Close(pair[0])
		return nil, -1, fmt.Errorf("start the guard: %w", err)
	}
	return cmd, pair[0], nil
}

func (g *guardSupervisor) attach(fd int, deadline *atomic.Int64) {
	g.mu.Lock()
	g.shared, g.sent = deadline, guardOrder{}
	g.fd, g.stale, g.answered, g.unansweredSince = fd, true, g.seq, time.Now()
	g.reported = guardReport{}
	g.mu.Unlock()
	g.changed()
}

// detach waits for the listener before the number of the descriptor can mean
// something else.
func (g *guardSupervisor) detach(fd int, heard <-chan struct{}) {
	g.mu.Lock()
	g.fd = -1
	g.mu.Unlock()
	_ = unix.Shutdown(fd, unix.SHUT_RDWR)
	<-heard
	unix.Close(fd)
	g.changed()
}

// listen reads the guard's reports until the end of the socket. It waits as other
// goroutines do: for a thread that waits in the kernel Go's scheduler looks many times
// until it has given its place to others, and the guard answers dozens of times a second.
func (g *guardSupervisor) listen(fd int, heard chan<- struct{}) {
	defer close(heard)
	own, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return // it counts as silent
	}
	f := os.NewFile(uintptr(own), "guard")
	defer f.Close()
	b := make([]byte, 4<<10)
	for {
		n, err := f.Read(b)
		if err != nil {
			return
		}
		var r guardReport
		if json.Unmarshal(b[:n], &r) == nil {
			g.onReport(r)
		}
	}
}

func (g *guardSupervisor) onReport(r guardReport) {
	g.mu.Lock()
	first := g.reported.Seq == 0
	fired := r.Fired != g.reported.Fired
	news := fired || r.Err != g.reported.Err
	if fired {
		g.acted++
	}
	g.reported, g.answered, g.heard = r, r.Seq, time.Now()
	if g.answered >= g.asking {
		g.unansweredSince = time.Time{}
	} else {
		g.unansweredSince = time.Now()
	}
	if !g.maybeActing() {
		g.actedBefore = g.acted
	}
	g.mu.Unlock()
	if news {
		g.onAction(r)
	}
	if first {
		g.changed()
	}
}

// removals counts how often the addresses were taken away because this process was
// silent, and this time, too, if that can be so: the deadline has passed, and the
// guard has not answered an order that came after it. The kernel may tell of it
// before the guard does.
func (g *guardSupervisor) removals() uint64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.maybeActing() {
		return max(g.acted, g.actedBefore+1)
	}
	return g.acted
}

// maybeActing reports whether the guard may have acted, or may be about to, and has not said
// yet whether it did. It is called with mu held.
func (g *guardSupervisor) maybeActing() bool { return g.overdue() || g.lapsed > g.answered }

func (g *guardSupervisor) overdue() bool { return g.deadline != 0 && bootTime() >= g.deadline }

// isStuck reports whether the guard has let an order wait for too long.
func (g *guardSupervisor) isStuck() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return !g.unansweredSince.IsZero() && time.Since(g.unansweredSince) > guardTimeout
}

// isReady reports whether there is a guard that has answered lately.
func (g *guardSupervisor) isReady() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.fd >= 0 && g.reported.Seq != 0 && (g.unansweredSince.IsZero() || time.Since(g.unansweredSince) < guardTimeout)
}

// send gives the guard its order, without ever waiting for it.
func (g *guardSupervisor) send(o guardOrder) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.fd < 0 {
		return
	}
	g.shared.Store(o.Deadline)
	// Whether it has acted it has to say when it may have, see maybeActing. The clock is read
	// after the deadline has moved, see guard.overdue.
	o.Answer = g.reported.Seq == 0 || time.Since(g.heard) >= calls || g.maybeActing()
	if !o.Answer && !g.stale && o.extends(g.sent) {
		g.deadline = o.Deadline
		return
	}
	g.seq++
	o.Seq, o.Conns = g.seq, g.stale
	if o.Answer {
		g.asking = g.seq
		if g.unansweredSince.IsZero() {
			g.unansweredSince = time.Now()
		}
	}
	var rights []byte
	if g.stale && len(g.conns) > 0 {
		rights = unix.UnixRights(fdsOf(g.conns)...)
	}
	b, err := json.Marshal(o)
	if err != nil {
		return // numbers, addresses and bytes always can be written
	}
	// A guard that does not read is found by isStuck.
	if unix.Sendmsg(g.fd, b, rights, nil, unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL) != nil {
		return
	}
	g.stale, g.sent = false, o
	if g.overdue() {
		g.lapsed = g.seq
	}
	g.deadline = o.Deadline
}

// extends reports whether an order says no more than the one before, but for a deadline
// that has moved on.
func (o *guardOrder) extends(before guardOrder) bool {
	return o.Deadline != 0 && before.Deadline != 0 && o.Holder == before.Holder && o.Table == before.Table && o.Fence == before.Fence &&
		bytes.Equal(o.Message, before.Message) && slices.Equal(o.Addrs, before.Addrs)
}

// fdsOf gives the descriptors. File.Fd would make them blocking, and with
// them the caller's own connections, which are the same to the kernel.
func fdsOf(files []*os.File) []int {
	fds := make([]int, 0, len(files))
	for _, f := range files {
		raw, err := f.SyscallConn()
		if err == nil {
			_ = raw.Control(func(fd uintptr) { fds = append(fds, int(fd)) })
		}
	}
	return fds
}

// setConns replaces the connections. They are the guardSupervisor's from now on.
func (g *guardSupervisor) setConns(conns []*os.File) {
	g.mu.Lock()
	old := g.conns
	g.conns, g.stale = slices.Clone(conns[:min(len(conns), maxConns)]), true
	g.mu.Unlock()
	for _, c := range append(old, conns[min(len(conns), maxConns):]...) {
		c.Close()
	}
}
