package hotupgrade

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// Conn is a connection between the two processes.
type Conn struct {
	*net.UnixConn
	write sync.Mutex // held while a message is sent
}

// The bounds of a message.
const (
	maxFDs  = 250     // the kernel takes 253 at once
	maxHead = 8 << 20 // of JSON
	maxData = 64 << 20
	chunk   = 1 << 20 // of a stream
)

// NewConn wraps a connected socket.
func NewConn(c *net.UnixConn) *Conn { return &Conn{UnixConn: c} }

// Pair returns a connection, and the file that gives another process its other end.
func Pair() (*Conn, *os.File, error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, os.NewSyscallError("socketpair", err)
	}
	c, err := FromFD(fds[0])
	if err != nil {
		unix.Close(fds[1])
		return nil, nil, err
	}
	return c, os.NewFile(uintptr(fds[1]), "takeover"), nil
}

// FromFD makes a connection of a descriptor, which belongs to it from then on.
func FromFD(fd int) (*Conn, error) {
	unix.CloseOnExec(fd)
	f := os.NewFile(uintptr(fd), "takeover")
	defer f.Close()
	c, err := net.FileConn(f)
	if err != nil {
		return nil, err
	}
	u, ok := c.(*net.UnixConn)
	if !ok {
		c.Close()
		return nil, errors.New("the descriptor is not a Unix socket")
	}
	return NewConn(u), nil
}

// Send sends a message. Descriptors go with it, and stay open here.
func (c *Conn) Send(m Message, fds ...int) error {
	if len(fds) > maxFDs {
		return fmt.Errorf("%d descriptors in a message: the limit is %d", len(fds), maxFDs)
	}
	data := m.Data
	m.Data = nil
	head, err := json.Marshal(m)
	if err != nil {
		return err
	}
	b := binary.LittleEndian.AppendUint32(nil, uint32(len(head)))
	b = binary.LittleEndian.AppendUint32(b, uint32(len(data)))
	b = append(append(b, head...), data...)
	var rights []byte
	if len(fds) > 0 {
		rights = unix.UnixRights(fds...)
	}
	c.write.Lock()
	defer c.write.Unlock()
	n, _, err := c.WriteMsgUnix(b, rights, nil)
	if err == nil && n < len(b) {
		_, err = c.Write(b[n:])
	}
	return err
}

// Receive returns the next message and the descriptors that came with it.
func (c *Conn) Receive() (m Message, fds []int, err error) {
	defer func() {
		if err != nil {
			CloseAll(fds)
			fds = nil
		}
	}()
	sizes, rights := make([]byte, 8), make([]byte, unix.CmsgSpace(4*(maxFDs+3)))
	n, got, _, _, err := c.ReadMsgUnix(sizes, rights)
	if n == 0 && err == nil {
		err = io.EOF
	}
	if err != nil {
		return m, nil, err
	}
	if fds, err = descriptors(rights[:got]); err != nil {
		return m, fds, err
	}
	if _, err = io.ReadFull(c, sizes[n:]); err != nil {
		return m, fds, err
	}
	head, data := binary.LittleEndian.Uint32(sizes), binary.LittleEndian.Uint32(sizes[4:])
	if head > maxHead || data > maxData {
		return m, fds, errors.New("not a pen message")
	}
	b := make([]byte, head+data)
	if _, err = io.ReadFull(c, b); err != nil {
		return m, fds, err
	}
	if err = json.Unmarshal(b[:head], &m); err != nil {
		return m, fds, err
	}
	m.Data = b[head:]
	return m, fds, nil
}

func descriptors(rights []byte) (fds []int, err error) {
	all, err := unix.ParseSocketControlMessage(rights)
	for i := range all {
		some, err := unix.ParseUnixRights(&all[i])
		if err != nil {
			return fds, err
		}
		fds = append(fds, some...)
	}
	return fds, err
}

// CloseAll closes the descriptors.
func CloseAll(fds []int) {
	for _, fd := range fds {
		unix.Close(fd)
	}
}

// streamWriter sends what is written as messages of a kind.
type streamWriter struct {
	*Conn
	kind Kind
}

// Write sends in pieces.
func (w streamWriter) Write(b []byte) (sent int, err error) {
	for sent < len(b) {
		piece := b[sent:min(sent+chunk, len(b))]
		if err := w.Send(Message{Kind: w.kind, Data: piece}); err != nil {
			return sent, err
		}
		sent += len(piece)
	}
	return sent, nil
}

// Stream returns a writer that sends what is written to it as messages of a kind.
func (c *Conn) Stream(kind Kind) io.Writer { return streamWriter{c, kind} }

// SetTimeout sets the read deadline to d from now; 0 removes it.
func (c *Conn) SetTimeout(d time.Duration) {
	var until time.Time
	if d > 0 {
		until = time.Now().Add(d)
	}
	_ = c.SetReadDeadline(until)
}
