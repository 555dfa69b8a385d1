package proxy

import (
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// pendingData is what was read from one side and not taken by the other: in a buffer,
// or in a pipe that splice filled. A way has one only while it is blocked.
type pendingData struct {
	buf  []byte // all of it goes back to the pool
	from int    // the bytes are buf[from:to]
	to   int
	pipe *pipe // instead of buf; holds to bytes
}

// size returns how many bytes there are; nil has none.
func (pd *pendingData) size() int {
	if pd == nil {
		return 0
	}
	return pd.to - pd.from
}

// pipe is a pipe that is empty whenever nobody holds it.
type pipe struct{ r, w int32 }

// Sizes and bounds of what a loop keeps at hand.
const (
	bufferSize   = 64 << 10
	pipeSize     = 256 << 10
	pipesMax     = 128 // in use by one loop at once; beyond them bytes are copied
	pipesSpare   = 16  // kept for the next
	buffersSpare = 16  // of each size
	smallSpare   = 128 // of the smallest, which connects under way hold for a moment
)

// bufferSizes are the sizes of buffers, so that a few bytes that a slow reader
// left do not cost 64 KiB.
var bufferSizes = [...]int{earlyDataSize, 4 << 10, 16 << 10, bufferSize}

// pool is a loop's store of buffers and pipes. Figures of what is in use are
// read by others.
type pool struct {
	buffers     [len(bufferSizes)][][]byte
	freePending []*pendingData
	pipes       []*pipe

	heldBuffers atomic.Int64
	openPipes   atomic.Int64 // in use and spare
	usedPipes   atomic.Int64
}

func (p *pool) newPending() *pendingData {
	if n := len(p.freePending); n > 0 {
		pd := p.freePending[n-1]
		p.freePending = p.freePending[:n-1]
		return pd
	}
	return new(pendingData)
}

// store copies b into pending data.
func (p *pool) store(b []byte) *pendingData {
	pd := p.newPending()
	pd.buf = p.buffer(len(b))
	pd.from, pd.to = 0, copy(pd.buf, b)
	return pd
}

// data returns the bytes, if they are not in a pipe.
func (pd *pendingData) data() []byte { return pd.buf[pd.from:pd.to] }

func (p *pool) buffer(size int) []byte {
	p.heldBuffers.Add(1)
	if size > bufferSize { // a head as large as may be, and what was added to it
		return make([]byte, size)
	}
	i := 0
	for bufferSizes[i] < size {
		i++
	}
	if n := len(p.buffers[i]); n > 0 {
		b := p.buffers[i][n-1]
		p.buffers[i] = p.buffers[i][:n-1]
		return b
	}
	return make([]byte, bufferSizes[i])
}

// release takes back pending data and its buffer; a pipe has been seen to.
func (p *pool) release(pd *pendingData) {
	if pd.buf != nil {
		p.heldBuffers.Add(-1)
		for i, size := range bufferSizes {
			spare := buffersSpare
			if i == 0 {
				spare = smallSpare
			}
			if len(pd.buf) == size && len(p.buffers[i]) < spare {
				p.buffers[i] = append(p.buffers[i], pd.buf)
			}
		}
	}
	*pd = pendingData{}
	if len(p.freePending) < smallSpare+4*buffersSpare {
		p.freePending = append(p.freePending, pd)
	}
}

// getPipe returns an empty pipe, or nil if there is none to be had.
func (l *loop) getPipe() *pipe {
	p := &l.pool
	if n := len(p.pipes); n > 0 {
		pi := p.pipes[n-1]
		p.pipes = p.pipes[:n-1]
		p.usedPipes.Add(1)
		return pi
	}
	if p.openPipes.Load() >= pipesMax || !l.engine.reserveFiles(2) {
		return nil
	}
	var fds [2]int
	if err := unix.Pipe2(fds[:], unix.O_NONBLOCK|unix.O_CLOEXEC); err != nil {
		l.engine.releaseFiles(2)
		return nil
	}
	// Refused beyond the user's share of pipe memory; a small one does too.
	_, _ = unix.FcntlInt(uintptr(fds[1]), unix.F_SETPIPE_SZ, pipeSize)
	p.openPipes.Add(1)
	p.usedPipes.Add(1)
	return &pipe{r: int32(fds[0]), w: int32(fds[1])}
}

// putPipe takes back a pipe. One that is not empty can not be used again.
func (l *loop) putPipe(pi *pipe, empty bool) {
	p := &l.pool
	p.usedPipes.Add(-1)
	if empty && len(p.pipes) < pipesSpare && l.engine.filesLeft() > 0 {
		p.pipes = append(p.pipes, pi)
		return
	}
	l.closePipe(pi)
}

func (l *loop) closePipe(pi *pipe) {
	closeFD(pi.r)
	closeFD(pi.w)
	l.pool.openPipes.Add(-1)
	l.engine.releaseFiles(2)
}

// dropPending forgets what a half holds.
func (l *loop) dropPending(h *half) {
	if h.pending.pipe != nil {
		l.putPipe(h.pending.pipe, false)
	}
	l.pool.release(h.pending)
	h.pending = nil
}

// buffersInUse returns how many pipes and buffers are in use.
func (e *engine) buffersInUse() (pipes, buffers int) {
	for _, l := range e.runningLoops() {
		pipes += int(l.pool.usedPipes.Load())
		buffers += int(l.pool.heldBuffers.Load())
	}
	return pipes, buffers
}
