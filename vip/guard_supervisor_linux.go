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

	"golang.org/x/sys/unix"

	"pen/internal/base/ticks"
	"pen/internal/base/wait"
)

const (
	// guardTimeout is how long the guard may take to answer a ping (an order with Answer set).
	guardTimeout = 2 * time.Second
	// Once the guard has not reported for pingInterval, each order asks it for an answer.
	pingInterval = guardTimeout / 4
	// Bounds of the backoff between restarts of the guard.
	restartMin, restartMax = 50 * time.Millisecond, 5 * time.Second
)

// A guardSupervisor is the parent's side of the guard: it keeps a guard running and sends it
// orders.
type guardSupervisor struct {
	command  func() *exec.Cmd
	log      *slog.Logger
	changed  func()            // called when a guard starts, becomes ready or goes away
	ended    func()            // called when a guard exits unexpectedly or fails to start
	onAction func(guardReport) // called when the guard reports a removal or a changed error
	// slowToClose, if not nil, is a file whose last close is slow. It stays open in the guard, so
	// that this process's exit does not wait for that close.
	slowToClose *os.File

	mu               sync.Mutex
	fd               int           // the socket to the guard; -1 while there is none
	shared           *atomic.Int64 // the guard's deadline, in memory that the guard shares
	sent             guardOrder    // the last message sent to the guard; zero for a new guard
	seq              uint64
	unansweredSince  time.Time   // since when a report from the guard is awaited; zero: none is
	lastPingSeq      uint64      // Seq of the last guardOrder that requested a report
	lastReportAt     time.Time   // when the guard last reported
	answeredSeq      uint64      // Seq of the last guardOrder that was answered, or went to an earlier guard
	conns            []*os.File  // connections to the other nodes, for the guard's release message
	connsChanged     bool        // conns has not been sent to the guard yet
	reported         guardReport // the current guard's last report
	deadline         int64       // the latest deadline given to the guard
	lateSeq          uint64      // Seq of the last guardOrder sent after the previous deadline had passed
	removalCount     uint64      // how often guards reported removing the addresses
	removalsWhenIdle uint64      // removalCount at the last report that left maybeActing false
}

// guardCommand runs this process's own executable, even if the file on disk has been replaced by
// another version. The guard uses neither standard input nor output, but for a stream that is nil
// package exec opens /dev/null, which a chroot may lack.
func guardCommand() *exec.Cmd {
	return &exec.Cmd{
		Path:   "/proc/self/exe",
		Args:   []string{"pen-guard"},
		Stdin:  os.Stderr,
		Stdout: os.Stderr,
		Stderr: os.Stderr,
	}
}

// run keeps a guard running until ctx ends. Then it shuts down the guard's socket, and waits for the
// guard to exit.
func (g *guardSupervisor) run(ctx context.Context) {
	pause := restartMin
	for ctx.Err() == nil {
		began := time.Now()
		err := g.runOnce(ctx)
		if ctx.Err() != nil {
			return
		}
		if time.Since(began) > time.Minute {
			pause = restartMin
		}
		g.ended()
		g.log.Warn("the guard of the virtual addresses has ended", "err", err, "again", pause)
		wait.Sleep(ctx, pause)
		pause = min(2*pause, restartMax)
	}
}

// runOnce starts one guard and supervises it until it exits.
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
	listenDone := make(chan struct{})
	go g.listen(fd, listenDone)

	var overdue <-chan time.Time
	for done := ctx.Done(); ; {
		select {
		case err = <-ended:
			g.detach(fd, listenDone)
			return err
		case <-done:
			// Shutting the socket down makes the guard exit. Unless the last message to it said that
			// nothing is held, the guard first removes the addresses.
			done, overdue = nil, time.After(guardTimeout)
			_ = unix.Shutdown(fd, unix.SHUT_RDWR)
		case <-overdue:
			_ = cmd.Process.Kill()
		case <-time.After(ticks.Until(guardTimeout / 4)):
			// Replace a guard that is stopped or stuck.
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
	cmd.ExtraFiles = []*os.File{theirs, memory, g.slowToClose}
	cmd.Env = append(cmd.Environ(), guardEnv+"="+strconv.Itoa(3))
	// A separate session, so that terminal signals for the parent do not reach the guard.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if os.Geteuid() != 0 {
		// A non-root process can pass capabilities across exec only as ambient ones.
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
	g.fd, g.connsChanged, g.answeredSeq, g.unansweredSince = fd, true, g.seq, time.Now()
	g.reported = guardReport{}
	g.mu.Unlock()
	g.changed()
}

// detach waits for listen to return before closing fd, whose number could otherwise be reused.
func (g *guardSupervisor) detach(fd int, listenDone <-chan struct{}) {
	g.mu.Lock()
	g.fd = -1
	g.mu.Unlock()
	_ = unix.Shutdown(fd, unix.SHUT_RDWR)
	<-listenDone
	unix.Close(fd)
	g.changed()
}

// listen reads the guard's reports until the socket closes. It reads through an os.File to use Go's
// netpoller: a thread blocked in a system call makes the scheduler poll repeatedly before it hands
// the P off, which is costly for frequent reports.
func (g *guardSupervisor) listen(fd int, listenDone chan<- struct{}) {
	defer close(listenDone)
	own, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return // isStuck will notice that the guard's reports are missing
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
		g.removalCount++
	}
	g.reported, g.answeredSeq, g.lastReportAt = r, r.Seq, time.Now()
	if g.answeredSeq >= g.lastPingSeq {
		g.unansweredSince = time.Time{}
	} else {
		g.unansweredSince = time.Now()
	}
	if !g.maybeActing() {
		g.removalsWhenIdle = g.removalCount
	}
	g.mu.Unlock()
	if news {
		g.onAction(r)
	}
	if first {
		g.changed()
	}
}

// removals returns how often the guard removed the addresses after a missed deadline. It includes a
// removal that may be in progress (see maybeActing), because the netlink event of a removal can arrive
// before the guard's report.
func (g *guardSupervisor) removals() uint64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.maybeActing() {
		return max(g.removalCount, g.removalsWhenIdle+1)
	}
	return g.removalCount
}

// maybeActing reports whether the guard may have removed the addresses, or be about to, without
// having reported it: the deadline has passed, or an order sent after a missed deadline is
// unanswered. It is called with mu held.
func (g *guardSupervisor) maybeActing() bool { return g.overdue() || g.lateSeq > g.answeredSeq }

// overdue reports whether the guard's deadline has passed.
func (g *guardSupervisor) overdue() bool { return g.deadline != 0 && bootTime() >= g.deadline }

// isStuck reports whether a report from the guard has been awaited for longer than guardTimeout.
func (g *guardSupervisor) isStuck() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return !g.unansweredSince.IsZero() && time.Since(g.unansweredSince) > guardTimeout
}

// isReady reports whether there is a guard that has answered lately.
func (g *guardSupervisor) isReady() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.fd >= 0 &&
		g.reported.Seq != 0 &&
		(g.unansweredSince.IsZero() || time.Since(g.unansweredSince) < guardTimeout)
}

// send gives the guard its order, without ever waiting for it.
func (g *guardSupervisor) send(o guardOrder) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.fd < 0 {
		return
	}
	g.shared.Store(o.Deadline)
	// Request a report whenever the guard may have acted. The clock must be read after the deadline
	// is stored, see guard.overdue.
	o.Answer = g.reported.Seq == 0 || time.Since(g.lastReportAt) >= pingInterval || g.maybeActing()
	if !o.Answer && !g.connsChanged && o.extends(g.sent) {
		g.deadline = o.Deadline
		return
	}
	g.seq++
	o.Seq = g.seq
	o.Conns = g.connsChanged
	if o.Answer {
		g.lastPingSeq = g.seq
		if g.unansweredSince.IsZero() {
			g.unansweredSince = time.Now()
		}
	}
	var rights []byte
	if g.connsChanged && len(g.conns) > 0 {
		rights = unix.UnixRights(fdsOf(g.conns)...)
	}
	b, err := json.Marshal(o)
	if err != nil {
		return // encoding cannot fail: JSON can represent every field of a guardOrder
	}
	// A guard that does not read is found by isStuck.
	if unix.Sendmsg(g.fd, b, rights, nil, unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL) != nil {
		return
	}
	g.connsChanged = false
	g.sent = o
	if g.overdue() {
		g.lateSeq = g.seq
	}
	g.deadline = o.Deadline
}

// extends reports whether o merely moves the deadline of the order before: both orders have a
// deadline, and they describe the same addresses, fence and release message.
func (o *guardOrder) extends(before guardOrder) bool {
	return o.Deadline != 0 &&
		before.Deadline != 0 &&
		o.Holder == before.Holder &&
		o.Table == before.Table &&
		o.Fence == before.Fence &&
		bytes.Equal(o.Message, before.Message) &&
		slices.Equal(o.Addrs, before.Addrs)
}

// fdsOf returns the files' descriptors. File.Fd would switch them to blocking mode, and with them
// the caller's connections, which share the open file description.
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

// setConns replaces the connections on which the guard would send the release message, and takes
// ownership of the files.
func (g *guardSupervisor) setConns(conns []*os.File) {
	g.mu.Lock()
	old := g.conns
	g.conns = slices.Clone(conns[:min(len(conns), maxConns)])
	g.connsChanged = true
	g.mu.Unlock()
	for _, c := range append(old, conns[min(len(conns), maxConns):]...) {
		c.Close()
	}
}

func (v *VIP) guardChanged() {
	v.update(func(*loopState, *State) {})
	v.wakeFence.Send()
}

func (v *VIP) guardEnded() { v.update(func(_ *loopState, s *State) { s.GuardEnds++ }) }

func (v *VIP) guardFired(r guardReport) {
	v.log.Warn("guard removed the virtual addresses: this process did not renew them in time", "times", r.Fired, "err", r.Err)
	v.wakeAddresses.Send()
}
