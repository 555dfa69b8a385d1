//go:build !portable

package sock

import (
	"net"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Native says that these are the kernel's own sockets. Only those have filters, splice and a
// descriptor that other code can use.
const Native = true

// All descriptors are non-blocking, so most calls are raw: notifying the Go scheduler of each would
// cost more than it gains. Raw calls that cannot be interrupted bypass retry, so that their
// arguments stay on the stack.

// retry repeats a system call that the runtime's preemption signal has interrupted. The directive
// moves whatever the arguments point to onto the heap.
//
//go:uintptrescapes
func retry(trap, a, b, c, d, e, f uintptr) (int, Errno) {
	for {
		n, _, err := syscall.RawSyscall6(trap, a, b, c, d, e, f)
		if err == 0 {
			return int(n), 0
		}
		if err != unix.EINTR {
			return -1, err
		}
	}
}

// Recv reads from a socket. It returns 0 at the end of the stream, and EAGAIN if there is nothing yet.
func Recv(fd FD, b []byte) (int, Errno) {
	return retry(
		unix.SYS_RECVFROM,
		uintptr(fd),
		uintptr(unsafe.Pointer(unsafe.SliceData(b))),
		uintptr(len(b)),
		0,
		0,
		0,
	)
}

// HasInput reports whether there is something to read.
func HasInput(fd FD) bool {
	var b [1]byte
	n, _ := retry(unix.SYS_RECVFROM, uintptr(fd), uintptr(unsafe.Pointer(&b)), 1, unix.MSG_PEEK, 0, 0)
	return n > 0
}

// Send writes as much of b as the socket takes. It returns EAGAIN if that is nothing.
func Send(fd FD, b []byte) (int, Errno) {
	return retry(
		unix.SYS_SENDTO,
		uintptr(fd),
		uintptr(unsafe.Pointer(unsafe.SliceData(b))),
		uintptr(len(b)),
		unix.MSG_NOSIGNAL,
		0,
		0,
	)
}

// NewPipe returns the ends of a pipe for Splice, which holds size bytes if the system allows that.
func NewPipe(size int) (r, w FD, ok bool) {
	var fds [2]int
	if unix.Pipe2(fds[:], unix.O_NONBLOCK|unix.O_CLOEXEC) != nil {
		return -1, -1, false
	}
	_, _ = unix.FcntlInt(uintptr(fds[1]), unix.F_SETPIPE_SZ, size) // the default size works too
	return FD(fds[0]), FD(fds[1]), true
}

// Splice moves up to n bytes between a pipe and a socket within the kernel. It returns EINVAL if the
// socket does not allow that.
func Splice(from, to FD, n int) (int, Errno) {
	return retry(unix.SYS_SPLICE, uintptr(from), 0, uintptr(to), 0, uintptr(n), unix.SPLICE_F_NONBLOCK|unix.SPLICE_F_MOVE)
}

// Shutdown sends EOF after the data that was written.
func Shutdown(fd FD) { _, _, _ = syscall.RawSyscall(unix.SYS_SHUTDOWN, uintptr(fd), unix.SHUT_WR, 0) }

// Close closes fd. Data that was written is still delivered, unless ResetOnClose was called or received
// data is unread: the kernel then resets a TCP connection.
func Close(fd FD) { _, _, _ = syscall.RawSyscall(unix.SYS_CLOSE, uintptr(fd), 0, 0) }

// AwaitClosed returns at once: the kernel delivers the data of closed sockets even after the process
// exits. The portable version waits for that data, for at most the given time.
func AwaitClosed(time.Duration) {}

// ResetOnClose makes the close of fd a reset.
func ResetOnClose(fd FD) {
	discard := unix.Linger{Onoff: 1}
	_, _, _ = syscall.RawSyscall6(
		unix.SYS_SETSOCKOPT,
		uintptr(fd),
		unix.SOL_SOCKET,
		unix.SO_LINGER,
		uintptr(unsafe.Pointer(&discard)),
		unsafe.Sizeof(discard),
		0,
	)
}

// Dup returns another descriptor for a socket.
func Dup(fd FD) (FD, Errno) {
	n, err := retry(unix.SYS_FCNTL, uintptr(fd), unix.F_DUPFD_CLOEXEC, 0, 0, 0, 0)
	return FD(n), err
}

func setOption(fd FD, level, option, value int) Errno {
	v := int32(value)
	_, _, err := syscall.RawSyscall6(
		unix.SYS_SETSOCKOPT,
		uintptr(fd),
		uintptr(level),
		uintptr(option),
		uintptr(unsafe.Pointer(&v)),
		4,
		0,
	)
	return err
}

func setFlag(fd FD, level, option int, on bool) Errno {
	if on {
		return setOption(fd, level, option, 1)
	}
	return setOption(fd, level, option, 0)
}

func socketOption(fd FD, option int) (int, Errno) {
	v, size := int32(0), uint32(4)
	_, _, err := syscall.RawSyscall6(
		unix.SYS_GETSOCKOPT,
		uintptr(fd),
		unix.SOL_SOCKET,
		uintptr(option),
		uintptr(unsafe.Pointer(&v)),
		uintptr(unsafe.Pointer(&size)),
		0,
	)
	return int(v), err
}

// SetNoDelay sets TCP_NODELAY, which turns Nagle's algorithm off. On a listener, the setting applies to
// the sockets that it accepts.
func SetNoDelay(fd FD, on bool) { setFlag(fd, unix.IPPROTO_TCP, unix.TCP_NODELAY, on) }

// Acknowledge sends the acknowledgement that the kernel has delayed, if any. The kernel also stops
// holding acknowledgements back for a reply, until the socket has answered its peer again.
func Acknowledge(fd FD) { setFlag(fd, unix.IPPROTO_TCP, unix.TCP_QUICKACK, true) }

// SetKeepalive sets the keepalive of a TCP socket, and restarts its timer.
func SetKeepalive(fd FD, how net.KeepAliveConfig) {
	setFlag(fd, unix.SOL_SOCKET, unix.SO_KEEPALIVE, how.Enable)
	setOption(fd, unix.IPPROTO_TCP, unix.TCP_KEEPINTVL, int(how.Interval/time.Second))
	setOption(fd, unix.IPPROTO_TCP, unix.TCP_KEEPCNT, how.Count)
	setOption(fd, unix.IPPROTO_TCP, unix.TCP_KEEPIDLE, int(how.Idle/time.Second)) // set last, because it restarts the timer
}

// SystemKeepalive returns net.ipv4.tcp_keepalive_*, or zero after an error. It asks a new socket, since
// a chroot has no /proc.
func SystemKeepalive() net.KeepAliveConfig {
	fd, err := newSocket(unix.AF_INET, false)
	if err != 0 {
		return net.KeepAliveConfig{}
	}
	defer Close(fd)
	get := func(option int) int {
		v, _ := unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, option) // cannot fail: every TCP socket has the keepalive options
		return v
	}
	seconds := func(option int) time.Duration { return time.Duration(get(option)) * time.Second }
	return net.KeepAliveConfig{
		Enable:   true,
		Idle:     seconds(unix.TCP_KEEPIDLE),
		Interval: seconds(unix.TCP_KEEPINTVL),
		Count:    get(unix.TCP_KEEPCNT),
	}
}

// Silence returns how long ago the peer last acknowledged anything, and how many probes or
// retransmissions it has left unanswered. Both are 0 if that is not known.
func Silence(fd FD) (since time.Duration, lost int) {
	info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil {
		return 0, 0
	}
	return time.Duration(info.Last_ack_recv) * time.Millisecond, int(info.Probes) + int(info.Retransmits)
}

// Error returns and clears the socket's pending error.
func Error(fd FD) Errno {
	v, err := socketOption(fd, unix.SO_ERROR)
	if err != 0 {
		return err
	}
	return Errno(v)
}

// Unacked returns how many of the written bytes the peer has not acknowledged, or 0 if that is unknown.
func Unacked(fd FD) int {
	var v int32
	_, _, _ = syscall.RawSyscall(unix.SYS_IOCTL, uintptr(fd), unix.TIOCOUTQ, uintptr(unsafe.Pointer(&v)))
	return int(v)
}

// Delivered reports whether a reset can no longer overtake the data that was written.
func Delivered(fd FD) bool { return Unacked(fd) == 0 }

// Delivery returns the kernel's latest measurement of how many bytes a second reach the peer of a TCP
// socket, and how many bytes the peer has acknowledged so far. Both are 0 if they are unknown.
func Delivery(fd FD) (rate, total uint64) {
	info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil {
		return 0, 0
	}
	return info.Delivery_rate, info.Bytes_acked
}

// SetMaxUnsent limits how many unsent bytes a TCP socket buffers (TCP_NOTSENT_LOWAT). On a listener,
// the limit applies to the sockets that it accepts.
func SetMaxUnsent(fd FD, bytes int) { setOption(fd, unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, bytes) }

// Buffered returns how much memory the data in a socket takes, in both directions, and how much the
// received data may take.
func Buffered(fd FD) (bytes, receiveBuffer int) {
	info := memoryInfo(fd)
	return int(info[unix.SK_MEMINFO_RMEM_ALLOC]) + int(info[unix.SK_MEMINFO_WMEM_QUEUED]), int(info[unix.SK_MEMINFO_RCVBUF])
}

// FreezeReceiveBuffer stops or resumes the automatic growth of a TCP socket's receive buffer. Before
// Linux 5.14 only a small buffer can be frozen, and then permanently.
func FreezeReceiveBuffer(fd FD, frozen bool) {
	const defaultMax = 208 << 10 // the default of net.core.rmem_max, to which a larger request would be cut
	lock := 0
	if frozen {
		lock = unix.SOCK_RCVBUF_LOCK
	}
	if setOption(fd, unix.SOL_SOCKET, unix.SO_BUF_LOCK, lock) == 0 || !frozen {
		return
	}
	if size := ReceiveBuffer(fd) / 2; size <= defaultMax {
		SetReceiveBuffer(fd, size)
	}
}

// RoundTrip returns the shortest recent round trip of a TCP socket, or 0 for another kind.
func RoundTrip(fd FD) time.Duration {
	info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil {
		return 0
	}
	return time.Duration(info.Min_rtt) * time.Microsecond
}

// ReaderPause returns for how long the peer has taken none of the data that waits for it. It reports
// false if none waits, or if that is not known.
func ReaderPause(fd FD) (time.Duration, bool) {
	info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil || (info.Notsent_bytes == 0 && info.Unacked == 0) {
		return 0, false
	}
	// A peer that does not read still acknowledges probes, and a peer that is gone is still sent data,
	// so the longer of the two times counts.
	return time.Duration(max(info.Last_data_sent, info.Last_ack_recv)) * time.Millisecond, true
}

func memoryInfo(fd FD) (info [unix.SK_MEMINFO_VARS]uint32) {
	size := uint32(unsafe.Sizeof(info))
	_, _, _ = syscall.RawSyscall6(
		unix.SYS_GETSOCKOPT,
		uintptr(fd),
		unix.SOL_SOCKET,
		unix.SO_MEMINFO,
		uintptr(unsafe.Pointer(&info)),
		uintptr(unsafe.Pointer(&size)),
		0,
	)
	return info
}
