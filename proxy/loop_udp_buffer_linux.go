package proxy

import (
	"sync"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"
)

// flowBuffers gives flows a larger receive buffer than the Linux default, which holds only some 90
// typical datagrams: a server may send more in a burst. The total size of these buffers is limited,
// and half of it is reserved for flows that have seen such a burst.
type flowBuffers struct {
	once     sync.Once
	option   int   // SO_RCVBUFFORCE or SO_RCVBUF
	limit    int64 // maximum of enlarged; 0: buffers cannot be enlarged
	enlarged atomic.Int64
}

const (
	flowBufferSize   = 1 << 20 // requested; Linux doubles it for its own overhead
	flowBuffersShare = 16      // the larger buffers may take 1/16 of the RAM
	burstSize        = batchSize / 2
)

// measure finds out how large a buffer this process can have, and how many there may be.
func (b *flowBuffers) measure(fd int32) {
	before, err := unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUF)
	if err != nil {
		return
	}
	b.option = unix.SO_RCVBUFFORCE
	if unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, b.option, flowBufferSize) != nil {
		b.option = unix.SO_RCVBUF // as much as net.core.rmem_max allows
		_ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, b.option, flowBufferSize)
	}
	size, err := unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUF)
	var info unix.Sysinfo_t
	if err == nil && size > before && unix.Sysinfo(&info) == nil {
		b.limit = int64(info.Totalram) * int64(info.Unit) / flowBuffersShare / int64(size)
	}
}

// enlargeBuffer gives a flow's socket a larger buffer, unless it has one or there are too many.
func (l *loop) enlargeBuffer(fl *flow, fd int32, bursts bool) {
	b := &l.engine.flowBuffers
	b.once.Do(func() { b.measure(fd) })
	limit := b.limit
	if !bursts {
		limit /= 2
	}
	if fl.enlarged || b.enlarged.Load() >= limit {
		return
	}
	fl.enlarged = true
	b.enlarged.Add(1)
	size := int32(flowBufferSize)
	retrySyscall(unix.SYS_SETSOCKOPT, uintptr(fd), unix.SOL_SOCKET, uintptr(b.option), uintptr(unsafe.Pointer(&size)), unsafe.Sizeof(size), 0)
}

// releaseBuffer counts the last overruns of a closing flow, and returns its share of the larger
// buffers.
func (l *loop) releaseBuffer(c *conn) {
	fl := l.flows.at(c.index)
	if fd := c.half[serverSide].fd; fd >= 0 {
		l.countOverruns(c.frontend, fd, &fl.overruns)
	}
	if fl.enlarged {
		l.engine.flowBuffers.enlarged.Add(-1)
	}
}

// memoryInfo is the result of SO_MEMINFO, indexed by SK_MEMINFO_* of linux/sock_diag.h.
type memoryInfo [9]uint32

const memInfoDrops = 8

// overruns returns how many datagrams the kernel has dropped at a socket since it was made,
// because its buffer was full.
func (l *loop) overruns(fd int32) uint32 {
	size := uint32(unsafe.Sizeof(l.memInfo))
	l.memInfo = memoryInfo{}
	retrySyscall(unix.SYS_GETSOCKOPT, uintptr(fd), unix.SOL_SOCKET, unix.SO_MEMINFO, uintptr(unsafe.Pointer(&l.memInfo)), uintptr(unsafe.Pointer(&size)), 0)
	return l.memInfo[memInfoDrops]
}

// countOverruns adds the datagrams dropped at a socket since *seen to f's counter, and updates
// *seen.
func (l *loop) countOverruns(f *frontend, fd int32, seen *uint32) {
	now := l.overruns(fd)
	f.overruns.Add(uint64(now - *seen))
	*seen = now
}
