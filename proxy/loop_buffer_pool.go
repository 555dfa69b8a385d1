package proxy

import (
	"slices"
	"sync/atomic"

	"pen/proxy/internal/sock"
	"pen/proxy/internal/tlsbuffer"
)

// pendingData is data read from one side and not yet written to the other: in a buffer, or in a pipe
// that splice filled. Data is pending while it cannot be passed on, as when the socket
// is full or the server is not connected yet.
type pendingData struct {
	buf  []byte // the whole buffer, as it goes back to the pool
	from int    // the pending bytes are buf[from:to]
	to   int
	pipe *pipe // used instead of buf; to-from is then the number of bytes in the pipe
}

// size returns how many bytes there are; nil has none.
func (pd *pendingData) size() int {
	if pd == nil {
		return 0
	}
	return pd.to - pd.from
}

// footprint returns how much memory the data takes; nil takes none.
func (pd *pendingData) footprint() int {
	if pd == nil {
		return 0
	}
	return max(len(pd.buf), pd.size())
}

// pipe is a pipe for splice. It is empty while in the pool.
type pipe struct{ r, w sock.FD }

// Sizes and limits of a loop's pool.
const (
	bufferSize   = 64 << 10
	pipeSize     = 256 << 10
	pipesMax     = 128 // pipes in use by one loop at once; beyond that, bytes are copied
	pipesSpare   = 16  // empty pipes kept for reuse
	buffersSpare = 16  // buffers of each size kept for reuse
	smallSpare   = 128 // spare buffers of the two smallest sizes, which hold early data and requests that may be repeated
)

// bufferSizes are the size classes of buffers. There are several, so that a few bytes that a slow
// reader has left do not cost 64 KiB.
var bufferSizes = [...]int{earlyDataSize, 4 << 10, 16 << 10, bufferSize}

// pool is a loop's store of buffers and pipes. Other goroutines read the atomic counters.
type pool struct {
	buffers     [len(bufferSizes)][][]byte
	freePending []*pendingData
	pipes       []*pipe
	records     []byte // scratch space for the encrypted records of tlsSocket.send
	tlsInput    tlsbuffer.Pool

	held int64 // buffers in use

	heldBuffers atomic.Int64 // held at the end of the loop's last turn
	openPipes   atomic.Int64 // pipes in use plus spare ones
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
	p.held++
	if size > bufferSize { // such as an HTTP head of maximum size, plus added fields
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

// putBuffer takes back what buffer has returned.
func (p *pool) putBuffer(b []byte) {
	p.held--
	i := slices.Index(bufferSizes[:], len(b))
	spare := buffersSpare
	if i <= 1 {
		spare = smallSpare
	}
	if i >= 0 && len(p.buffers[i]) < spare {
		p.buffers[i] = append(p.buffers[i], b)
	}
}

// publish lets other goroutines see how many buffers are in use.
func (p *pool) publish() {
	if p.heldBuffers.Load() != p.held {
		p.heldBuffers.Store(p.held)
	}
}

// release returns pd and its buffer to the pool. The caller has already returned any pipe.
func (p *pool) release(pd *pendingData) {
	if pd.buf != nil {
		p.putBuffer(pd.buf)
	}
	*pd = pendingData{}
	if len(p.freePending) < smallSpare+4*buffersSpare {
		p.freePending = append(p.freePending, pd)
	}
}

// discard releases *pd, if there is any, and clears it.
func (p *pool) discard(pd **pendingData) {
	if *pd != nil {
		p.release(*pd)
		*pd = nil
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
	r, w, ok := sock.NewPipe(pipeSize)
	if !ok {
		l.engine.releaseFiles(2)
		return nil
	}
	p.openPipes.Add(1)
	p.usedPipes.Add(1)
	return &pipe{r, w}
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
	sock.Close(pi.r)
	sock.Close(pi.w)
	l.pool.openPipes.Add(-1)
	l.engine.releaseFiles(2)
}

// dropPending discards the pending data of a half.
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
