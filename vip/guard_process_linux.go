package vip

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/signal"
	"runtime"
	"strconv"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// The guard is a second process of the same program that outlives the first by
// a moment. It knows what the holder last said and when that ends. When the
// holder dies or stays silent it takes the addresses away.
//
// When the holder has died, and only then, it says so over the connections that
// it was given. A holder that is frozen may wake up and find its lease standing:
// a word given on its behalf would bind nobody.

// guardEnv marks the guard's process; its value is the descriptor of the
// socket to the holder. The next one is the memory with the deadline.
const guardEnv = "PEN_VIP_GUARD"

const (
	maxOrder   = 64 << 10
	maxConns   = 64
	maxMessage = 16 << 10

	// resetGrace is for how long at most the dead holder's kernel may still tell
	// its clients that their connections are over. Nobody is told where the address
	// is any more, and nothing is accepted.
	resetGrace = 500 * time.Millisecond
	// resetGraceNoPidfd is for kernels that do not tell when a process has ended
	// (before Linux 5.3).
	resetGraceNoPidfd = 20 * time.Millisecond
)

// A guardOrder is all that the guard has to know. The newest one counts.
type guardOrder struct {
	Seq    uint64
	Holder int // its process
	Addrs  []netip.Addr
	Table  string
	// Fence says that the kernel lease is there to be closed.
	Fence bool
	// Deadline is when the addresses go, on the clock that counts through a
	// suspend; 0 while nothing is held. Where it moves on without an order, the memory
	// that both share says so.
	Deadline int64
	// Message is what to say when the holder has died; empty: nothing.
	Message []byte
	// Conns says that descriptors come along, in place of the earlier ones.
	Conns bool
	// Answer asks for a report. To hear now and then that the guard lives is enough.
	Answer bool
}

// A guardReport is the guard's answer to an order that asks for one, and what it says when
// it has acted.
type guardReport struct {
	Seq   uint64
	Fired uint64 // how often it took the addresses away
	Err   string
}

// bootTime is a clock that also counts while the machine is suspended.
func bootTime() int64 {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &ts); err != nil {
		panic("no boot time clock: " + err.Error()) // there since Linux 2.6.39
	}
	return ts.Nano()
}

// IsGuard reports whether this process was started to be the guard. The main
// function asks first of all, and if so ends with the status of RunGuard.
func IsGuard() bool { return os.Getenv(guardEnv) != "" }

// RunGuard is the whole life of the guard. It returns when the holder has ended
// and everything is done that there was to do.
func RunGuard() int {
	fd, err := strconv.Atoi(os.Getenv(guardEnv))
	if err != nil {
		fmt.Fprintln(os.Stderr, "the guard of virtual addresses is not a command")
		return 2
	}
	// A socket of another kind is not ours: the variable came from elsewhere.
	if kind, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_TYPE); err != nil || kind != unix.SOCK_SEQPACKET {
		fmt.Fprintln(os.Stderr, "the guard of virtual addresses is not a command")
		return 2
	}
	deadline, _, err := mapDeadline(fd + 1)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 2
	}
	// It does one thing at a time. With more, Go's scheduler would look for other work at each order.
	runtime.GOMAXPROCS(1)
	runtime.LockOSThread()
	hardenProcess()
	g := guard{fd: fd, deadline: deadline, holder: -1, b: make([]byte, maxOrder), oob: make([]byte, unix.CmsgSpace(4*maxConns))}
	g.run()
	return 0
}

// hardenProcess makes it likely that the guard runs when the holder does not. All of
// it is best effort: what is not permitted is not had.
func hardenProcess() {
	// Those who stop a service stop all its processes. The guard ends when the
	// holder has, not before.
	signal.Ignore(unix.SIGINT, unix.SIGTERM, unix.SIGHUP, unix.SIGQUIT, unix.SIGPIPE)
	_ = unix.Mlockall(unix.MCL_CURRENT | unix.MCL_FUTURE | unix.MCL_ONFAULT)
	_ = unix.SchedSetAttr(0, &unix.SchedAttr{Size: unix.SizeofSchedAttr, Policy: unix.SCHED_RR, Priority: 1}, 0)
}

type guard struct {
	fd       int
	deadline *atomic.Int64 // counts while the order has one
	holder   int           // its pidfd; -1: none
	order    guardOrder
	conns    []int
	fence    *fence
	removals uint64
	done     bool // with the deadline of the last order
	err      error
	b, oob   []byte // what an order is read into
}

func (g *guard) run() {
	for {
		if !g.wait() {
			continue
		}
		// Everything that waits is read before anything is judged: a guard that was
		// stopped for a while must not act on old news. The clock is read before that:
		// an order that was sent in time counts, however long we are kept from running
		// in between.
		now := bootTime()
		for {
			more, alive := g.receive()
			if !alive {
				g.onHolderExit()
				return
			}
			if !more {
				break
			}
		}
		if g.overdue(now) {
			g.onDeadline()
		}
	}
}

// wait waits, and reports whether there is something to look at.
func (g *guard) wait() bool {
	timeout := -1
	if deadline := g.nextDeadline(); deadline != 0 {
		left := time.Duration(deadline - bootTime())
		timeout = int(max(0, (left+time.Millisecond-1)/time.Millisecond))
	}
	_, err := unix.Poll([]unix.PollFd{{Fd: int32(g.fd), Events: unix.POLLIN}}, timeout)
	return err == nil
}

// overdue reports whether the deadline has passed. It is read after the clock was: a holder
// that moves it on looks at the clock after that, and so knows whether this guard may have
// seen the earlier one pass.
func (g *guard) overdue(now int64) bool {
	deadline := g.nextDeadline()
	return deadline != 0 && now >= deadline
}

// nextDeadline is when to act; 0: there is nothing to do before the next order.
func (g *guard) nextDeadline() int64 {
	if g.order.Deadline == 0 || g.done {
		return 0
	}
	return g.deadline.Load()
}

// receive takes one order. It reports whether there was one, and whether the
// holder is alive.
func (g *guard) receive() (more, alive bool) {
	b, oob := g.b, g.oob
	n, oobn, _, _, err := unix.Recvmsg(g.fd, b, oob, unix.MSG_DONTWAIT|unix.MSG_CMSG_CLOEXEC)
	if errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EINTR) {
		return false, true
	}
	if err != nil || n == 0 {
		return false, false
	}
	fds := descriptors(oob[:oobn])
	var o guardOrder
	if err := json.Unmarshal(b[:n], &o); err != nil {
		g.err = fmt.Errorf("order of the holder: %w", err)
		closeAll(fds)
		return true, true
	}
	if o.Conns {
		closeAll(g.conns)
		g.conns = fds
	} else {
		closeAll(fds)
	}
	if g.fence == nil {
		g.fence = newFence(o.Table, o.Addrs, 0)
		_ = g.fence.dial() // now, or when it is needed
		if holder, err := unix.PidfdOpen(o.Holder, 0); err == nil {
			g.holder = holder
		}
	}
	g.fence.addrs = o.Addrs
	g.order, g.done = o, false
	if o.Answer {
		g.sendReport()
	}
	return true, true
}

func (g *guard) sendReport() {
	r := guardReport{Seq: g.order.Seq, Fired: g.removals}
	if g.err != nil {
		r.Err = g.err.Error()
	}
	b, err := json.Marshal(r)
	if err != nil {
		return // a report of numbers and text always can be written
	}
	// A holder that does not listen is dead or frozen, and this is how we learn.
	_ = unix.Send(g.fd, b, unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL)
}

// onDeadline is for a holder that has not spoken in time: silence, and no word.
func (g *guard) onDeadline() {
	g.done = true
	g.removals++
	g.err = errors.Join(g.closeFence((*fence).close), g.removeAddresses())
	g.sendReport()
}

// onHolderExit is for a holder that has died. Its kernel still has much to tell to its
// clients, so the answers end first, then the word is given, and the rest is
// taken away a moment later.
func (g *guard) onHolderExit() {
	if g.order.Deadline == 0 {
		return
	}
	if err := g.closeFence(func(f *fence) error { return f.stopAnswers(resetGrace) }); err != nil || !g.order.Fence {
		// Without a kernel lease nothing but the end of the address ends the answers.
		if g.removeAddresses() != nil {
			return
		}
		g.sendRelease()
		return
	}
	g.sendRelease()
	g.awaitHolderExit()
	// The connections stay until here: an early end of one would be taken for the
	// death of a guard that has said nothing. Errors have no reader any more; the
	// lifetime is left.
	_ = g.removeAddresses()
	_ = g.closeFence((*fence).close)
}

// awaitHolderExit waits until the holder has closed its connections: a process has ended
// when all its threads have, and the last one closes the files. That the guard
// has another parent says less, it is so when one thread has ended.
func (g *guard) awaitHolderExit() {
	if g.holder < 0 {
		time.Sleep(resetGraceNoPidfd)
		return
	}
	for end := bootTime() + int64(resetGrace); ; {
		left := (end - bootTime()) / int64(time.Millisecond)
		_, err := unix.Poll([]unix.PollFd{{Fd: int32(g.holder), Events: unix.POLLIN}}, int(max(left, 0)))
		if !errors.Is(err, unix.EINTR) {
			return
		}
	}
}

func (g *guard) closeFence(how func(*fence) error) error {
	if !g.order.Fence {
		return nil
	}
	if err := how(g.fence); err != nil {
		// Once more by a new connection to the kernel.
		return how(g.fence)
	}
	return nil
}

// removeAddresses takes the addresses away. It tries again for as long as they would live.
func (g *guard) removeAddresses() error {
	var err error
	for range 3 {
		if _, err = removeOwnAddresses(g.order.Addrs); err == nil {
			return nil
		}
		time.Sleep(time.Millisecond)
	}
	return err
}

func (g *guard) sendRelease() {
	if len(g.order.Message) == 0 {
		return
	}
	for _, fd := range g.conns {
		// What does not fit at once has no reader who could be quick.
		_ = unix.Send(fd, g.order.Message, unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL)
	}
}

// descriptors reads those that came with a message.
func descriptors(oob []byte) []int {
	messages, err := unix.ParseSocketControlMessage(oob)
	if err != nil {
		return nil
	}
	var fds []int
	for _, m := range messages {
		some, err := unix.ParseUnixRights(&m)
		if err == nil {
			fds = append(fds, some...)
		}
	}
	return fds
}

func closeAll(fds []int) {
	for _, fd := range fds {
		unix.Close(fd)
	}
}
