package storage

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"pen/internal/durable"
)

// Health is what is known of the disk under a node's log and hard state.
//
// Raft must not see a write fail: it dies of a term that can not be kept, and
// forgets what it had cut off when an entry can not be kept. So a write that fails
// is tried again until it works, and to raft a broken disk is a slow one: it stands
// still, and nothing leaves the node that is not kept. That everything is written
// again, and not only synced again, is what makes the next sync mean something.
//
// Heartbeats, the peer connections and the lease go beside raft's main loop and go on. So a
// leader whose disk hangs still leads: disk_fault.go of package cluster has it give the
// address to another node.
type Health struct {
	dir string
	log *slog.Logger
	// Inject is the disk itself; tests put faults in its place. Nil: nothing is.
	Inject func(op, path string, do func() error) error
	// retrying: what fails is tried again. Before, while the stores are opened, an
	// error comes out: the node then does not start.
	retrying atomic.Bool

	mu           sync.Mutex    // guards what follows
	stopped      chan struct{} // closed when the node ends
	ops          map[*diskOp]bool
	lastSuccess  time.Time // when something was last written
	noSpace      error     // why there is no room for the next file of the log
	noSpaceSince time.Time // when noSpace last came or went
	lastCheck    time.Time // when somebody last looked; zero: nobody looks regularly
}

// diskOp is one thing that is being done to the disk.
type diskOp struct {
	op, path string
	since    time.Time // later than it was by the time in which this process did not run
	err      error     // why it did not work the last time
}

const (
	// FaultAfter is how long a write may take, or fail, until the disk counts as failed. What
	// the node does then is in disk_fault.go of package cluster.
	FaultAfter = 2 * time.Second
	// diskRetry is between two attempts to write.
	diskRetry = 100 * time.Millisecond
	// CheckInterval is how often somebody looks whether it does.
	CheckInterval = 250 * time.Millisecond
)

// NewHealth begins to know the disk of a directory.
func NewHealth(dir string, log *slog.Logger) *Health {
	return &Health{dir: dir, log: log, stopped: make(chan struct{}), ops: map[*diskOp]bool{}, lastSuccess: time.Now()}
}

// Close ends all attempts: their errors come out from now on.
func (h *Health) Close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	select {
	case <-h.stopped:
	default:
		close(h.stopped)
	}
}

// Reset makes close undone, for another life of raft.
func (h *Health) Reset() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.stopped = make(chan struct{})
}

func (h *Health) done() <-chan struct{} {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.stopped
}

func (h *Health) closed() bool {
	select {
	case <-h.done():
		return true
	default:
		return false
	}
}

// run does something to the disk until it works or the node ends. It is what
// disk.Wrap asks for.
func (h *Health) run(op, path string, do func() error) error {
	d := &diskOp{op: op, path: path, since: time.Now()}
	h.mu.Lock()
	h.ops[d] = true
	h.mu.Unlock()
	defer h.finish(d)
	pause := time.NewTimer(0)
	defer pause.Stop()
	for {
		select {
		case <-h.done():
			return cmp.Or(d.err, os.ErrClosed)
		case <-pause.C:
		}
		if h.closed() {
			return cmp.Or(d.err, os.ErrClosed)
		}
		err := h.attempt(op, path, do)
		if err == nil {
			h.mu.Lock()
			h.lastSuccess = time.Now()
			h.mu.Unlock()
			return nil
		}
		if !h.retrying.Load() {
			return err
		}
		h.mu.Lock()
		first := d.err == nil
		d.err = err
		h.mu.Unlock()
		if first && !h.closed() {
			h.log.Error("disk write failed: this node can not vote or lead until a retry succeeds",
				"do", op, "file", path, "err", err, "remedy", remedy(err))
		}
		pause.Reset(diskRetry)
	}
}

func (h *Health) attempt(op, path string, do func() error) error {
	if h.Inject != nil {
		return h.Inject(op, path, do)
	}
	return do()
}

func (h *Health) finish(d *diskOp) {
	h.mu.Lock()
	h.discountPause(time.Now())
	delete(h.ops, d)
	h.mu.Unlock()
	if took := time.Since(d.since); (d.err != nil || took >= FaultAfter) && !h.closed() {
		h.log.Info("the disk works again", "do", d.op, "file", d.path, "took", took.Round(time.Millisecond))
	}
}

// Fault is why a node counts as one without a disk.
type Fault struct {
	Text    string
	Blocked bool // raft stands still; otherwise only the next file has no room
}

func (f *Fault) Error() string { return f.Text }

// StartChecks says that from now on somebody looks each CheckInterval, until StopChecks.
func (h *Health) StartChecks(now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.lastCheck = now
}

// NextCheck is how long to wait until the next look: while nothing is being written nothing
// can have taken too long by then.
func (h *Health) NextCheck() time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.ops) == 0 && h.noSpace == nil {
		return 2 * CheckInterval
	}
	return CheckInterval
}

// StopChecks says that nobody looks regularly any more.
func (h *Health) StopChecks() { h.StartChecks(time.Time{}) }

// discountPause takes note that it is now. A gap in which nobody has looked is one in which
// this process did not run, as when it or its machine was stopped: that is not the
// disk's time, of which the gap counts as two looks. It is called with mu held.
func (h *Health) discountPause(now time.Time) {
	if h.lastCheck.IsZero() || now.Before(h.lastCheck) {
		return
	}
	later := func(since time.Time) time.Time {
		from := h.lastCheck
		if since.After(from) {
			from = since
		}
		return since.Add(max(0, now.Sub(from)-2*CheckInterval))
	}
	for d := range h.ops {
		d.since = later(d.since)
	}
	h.noSpaceSince = later(h.noSpaceSince)
	h.lastCheck = now
}

// Fault is what is wrong with the disk, if that has lasted for FaultAfter.
func (h *Health) Fault(now time.Time) *Fault {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.discountPause(now)
	var worst *diskOp
	for d := range h.ops {
		if now.Sub(d.since) >= FaultAfter && (worst == nil || d.since.Before(worst.since)) {
			worst = d
		}
	}
	switch {
	case worst != nil && worst.err != nil:
		return &Fault{diskText(worst.op, worst.path, worst.err), true}
	case worst != nil:
		return &Fault{fmt.Sprintf("disk: a %s takes %d s", worst.op, int(now.Sub(worst.since).Seconds())), true}
	case h.noSpace != nil && now.Sub(h.noSpaceSince) >= FaultAfter:
		return &Fault{h.noSpace.Error(), false}
	}
	return nil
}

// diskText says what is wrong, to people.
func diskText(op, path string, err error) string {
	what := "disk: " + op + " " + path
	switch {
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		what = "disk full: " + path
	case errors.Is(err, syscall.EROFS):
		what = "disk read-only: " + path
	}
	var path2 *os.PathError
	if errors.As(err, &path2) {
		err = path2.Err // the path is there already
	}
	return what + ": " + err.Error()
}

// remedy is what somebody should do about an error of the disk.
func remedy(err error) string {
	switch {
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		return "make room on the file system of data_dir"
	case errors.Is(err, syscall.EROFS):
		return "look for why the file system of data_dir became read-only (dmesg), repair it and mount it writable"
	}
	return "look at the disk of data_dir (dmesg); when it is replaced, start this node with an empty data_dir: it joins as a new one"
}

// WithRemedy adds to an error of the start what to do about it.
func WithRemedy(err error) error {
	switch {
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT), errors.Is(err, syscall.EROFS), errors.Is(err, syscall.EIO):
		return fmt.Errorf("%w: %s", err, remedy(err))
	}
	return err
}

// ProbeName is a small file that is written now and then, so that a node in which
// nothing happens finds out that its disk does not work before it is needed.
const ProbeName = "probe"

// Probe writes if nothing else has been written for so long, and looks for room.
func (h *Health) Probe(d *durable.Disk, path string, idle time.Duration) {
	h.mu.Lock()
	now := time.Now()
	quiet := len(h.ops) == 0 && now.Sub(h.lastSuccess) >= idle
	h.mu.Unlock()
	if quiet {
		_ = h.run("sync", path, func() error { return rewrite(d, path) }) // it ends with the node only
	}
	short := h.checkSpace()
	h.mu.Lock()
	defer h.mu.Unlock()
	if (short == nil) != (h.noSpace == nil) {
		h.noSpaceSince = now
		if short != nil {
			h.log.Error("the disk is getting full: the address goes to another node", "dir", h.dir, "err", short, "remedy", remedy(syscall.ENOSPC))
		} else {
			h.log.Info("the disk has room again", "dir", h.dir)
		}
	}
	h.noSpace = short
}

// rewrite writes and syncs what is there already, if it is there: that takes no
// room.
func rewrite(d *durable.Disk, path string) error {
	f, err := d.Open(path, os.O_CREATE|os.O_RDWR)
	if err != nil {
		return err
	}
	if _, err = f.WriteAt(make([]byte, slotSize), 0); err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// checkSpace reports whether the log could grow by a file.
func (h *Health) checkSpace() error {
	free, ok := freeSpace(h.dir)
	if !ok || free >= segmentBytes {
		return nil
	}
	return fmt.Errorf("disk full: %s: %.1f MiB free, and the log grows by %d MiB", h.dir, float64(free)/(1<<20), segmentBytes>>20)
}
