package daemon

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/signal"
	"syscall"
	"time"

	"pen/internal/admin/control"
	"pen/internal/node/hotupgrade"
	"pen/state"
)

const (
	// handoverTimeout is how long the new process may take to open everything. It is short enough
	// for `upgrade` on the control port to be answered in time.
	handoverTimeout = 15 * time.Second
	// serveTimeout is how long clients may wait in the listen backlog until the new process
	// accepts. It has opened everything by then.
	serveTimeout = 3 * time.Second

	learnedMax    = 1 << 14 // commands queued for the successor
	figuresEvery  = time.Second
	flowsAtOnce   = 200
	socketsAtOnce = 200
)

// successor is the new process, which replaces this one. The protocol is in package hotupgrade; the
// new process's side is in upgrade_new_process_linux.go.
type successor struct {
	conn    *hotupgrade.Conn
	pid     int
	version string
	learned chan []byte
}

// takeoverHandler returns the handler for takeover requests on the control port.
func (d *daemon) takeoverHandler() func(context.Context, control.Peer, *net.UnixConn) {
	return d.serveTakeover
}

// serveTakeover handles the request of a process that was started with --takeover.
func (d *daemon) serveTakeover(ctx context.Context, from control.Peer, c *net.UnixConn) {
	conn, err := hotupgrade.Own(c)
	if err != nil {
		d.log.Error("takeover", "err", err)
		return
	}
	if from.UID != 0 && from.UID != os.Geteuid() {
		err = fmt.Errorf("only root and user %d may take over", os.Geteuid())
	} else {
		_, err = d.node.takeoverStore()
	}
	if err == nil {
		err = conn.Send(hotupgrade.Message{Kind: hotupgrade.Welcome})
	}
	if err == nil {
		_, err = d.handOver(ctx, conn)
	}
	if err != nil {
		d.log.Error("no takeover: this process goes on", "by", from, "err", err)
		_ = conn.Send(hotupgrade.Message{Kind: hotupgrade.Refusal, Text: err.Error()})
		conn.Close()
	}
}

// handOver hands the service over to the process at the other end of conn. After an error
// everything is as before.
func (d *daemon) handOver(ctx context.Context, conn *hotupgrade.Conn) (s *successor, err error) {
	store, err := d.node.takeoverStore()
	if err != nil {
		return nil, err
	}
	if !d.handingOver.CompareAndSwap(false, true) {
		return nil, errHandingOver
	}
	defer func() {
		if err != nil {
			store.Follow(nil)
			d.handingOver.Store(false)
		}
	}()
	conn.SetTimeout(handoverTimeout)
	defer context.AfterFunc(ctx, func() { _ = conn.SetReadDeadline(time.Now()) })()
	m, err := receive(conn, hotupgrade.Request)
	if err != nil {
		return nil, err
	}
	if own := d.local.Load().DataDir; m.DataDir != own {
		return nil, fmt.Errorf("data_dir was %q and is %q in the settings of the new process: that needs a restart", own, m.DataDir)
	}
	s = &successor{conn: conn, pid: m.PID, version: m.Version, learned: make(chan []byte, learnedMax)}
	if err := d.sendSockets(conn); err != nil {
		return nil, err
	}
	_ = d.proxy.Flush(ctx) // what this misses is sent later as Learned
	snap := store.Follow(s.learn)
	_, err = snap.WriteTo(conn.Stream(hotupgrade.State))
	snap.Release()
	if err != nil {
		return nil, err
	}
	if err := conn.Send(hotupgrade.Message{Kind: hotupgrade.Prepare, PID: os.Getpid()}); err != nil {
		return nil, err
	}
	if _, err := receive(conn, hotupgrade.Ready); err != nil {
		return nil, err
	}
	if err := d.yieldListeners(s); err != nil {
		return nil, err
	}
	// From here on the new process serves.
	if err := errors.Join(store.Detach(), d.sendLearned(s)); err != nil {
		d.log.Warn("handing over", "err", err)
	}
	d.sdNotifier.HandOver(s.pid)
	_ = conn.Send(hotupgrade.Message{Kind: hotupgrade.DataDirReleased, Conns: d.connsLeft()})
	d.log.Info("another process has taken over; this one ends with its last connection", "pid", s.pid, "version", s.version)
	d.successor.Store(s)
	d.control.CloseAfterTakeover() // before the answer: the next command is for the new process
	d.end()
	return s, nil
}

// yieldListeners stops accepting and tells the new process to begin. If that fails, this one
// resumes; clients have waited in the backlog meanwhile.
func (d *daemon) yieldListeners(s *successor) error {
	flows, sockets, err := d.proxy.Pause()
	if err == nil {
		err = d.sendFigures(s)
	}
	for len(flows) > 0 && err == nil {
		n := min(len(flows), flowsAtOnce)
		var b []byte
		if b, err = json.Marshal(flows[:n]); err == nil {
			err = s.conn.Send(hotupgrade.Message{Kind: hotupgrade.Flows, Data: b}, sockets[:n]...)
		}
		flows, sockets = flows[n:], sockets[n:]
	}
	if err == nil {
		err = s.conn.Send(hotupgrade.Message{Kind: hotupgrade.Serve})
	}
	if err == nil {
		s.conn.SetTimeout(serveTimeout)
		_, err = receive(s.conn, hotupgrade.Serving)
	}
	if err != nil {
		s.conn.Close() // makes the new process exit, if it is alive
		d.proxy.Resume()
	}
	return err
}

// receive waits for a message of that kind.
func receive(conn *hotupgrade.Conn, kind hotupgrade.Kind) (hotupgrade.Message, error) {
	for {
		m, fds, err := conn.Receive()
		hotupgrade.CloseAll(fds)
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
			return m, errors.New("the new process was not ready in time")
		case err != nil:
			return m, fmt.Errorf("the new process ended before it was ready: %w", err)
		case m.Kind == hotupgrade.Refusal:
			return m, fmt.Errorf("the new process refuses: %s", m.Text)
		case m.Kind == kind:
			return m, nil
		}
	}
}

// sendSockets sends every listening socket.
func (d *daemon) sendSockets(conn *hotupgrade.Conn) error {
	var names []string
	var fds []int
	add := func(name string, all ...int) {
		for _, fd := range all {
			names, fds = append(names, name), append(fds, fd)
		}
	}
	for name, all := range d.proxy.Sockets() {
		add(ofServices+name, all...)
	}
	for name, fd := range d.control.Sockets() {
		add(ofControl+name, fd)
	}
	for name, fd := range d.metrics.Sockets() {
		add(ofMetrics+name, fd)
	}
	for name, fd := range d.web.Sockets() {
		add(ofWeb+name, fd)
	}
	for len(fds) > 0 {
		n := min(len(fds), socketsAtOnce)
		if err := conn.Send(hotupgrade.Message{Kind: hotupgrade.Sockets, Names: names[:n]}, fds[:n]...); err != nil {
			return err
		}
		names, fds = names[n:], fds[n:]
	}
	return nil
}

// learn queues a command for the successor. It never blocks: a successor that is learnedMax
// commands behind loses affinity updates.
func (s *successor) learn(c state.Command) {
	if b, err := c.Append(nil); err == nil {
		select {
		case s.learned <- b:
		default:
		}
	}
}

// sendLearned sends the queued commands.
func (d *daemon) sendLearned(s *successor) error {
	for {
		select {
		case b := <-s.learned:
			if err := s.conn.Send(hotupgrade.Message{Kind: hotupgrade.Learned, Data: b}); err != nil {
				return err
			}
		default:
			return nil
		}
	}
}

// connsLeft returns how many connections this process and its own predecessor have.
func (d *daemon) connsLeft() int {
	there, _ := d.predecessorConns()
	return d.proxy.ConnsLeft() + int(there)
}

func (d *daemon) sendFigures(s *successor) error {
	return s.conn.Send(hotupgrade.Message{Kind: hotupgrade.Figures, Figures: d.commands.Figures(), Conns: d.connsLeft()})
}

// serveRemainingConns serves the remaining connections after a takeover, until they have ended or
// TERM or INT arrives. It reports whether there is a successor.
func (d *daemon) serveRemainingConns(ctx context.Context, stopOnTakeover context.CancelFunc) bool {
	s := d.successor.Load()
	if s == nil {
		return false
	}
	stopOnTakeover()
	d.proxy.FinishHandover()
	defer s.conn.Close()
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	done, idle := context.WithCancel(ctx)
	go func() {
		defer idle()
		d.proxy.WaitIdle(ctx)
		if d.predecessor != nil {
			select {
			case <-d.predecessor.gone: // until then its counters are relayed by this process
			case <-ctx.Done():
			}
		}
	}()
	go d.readSuccessor(ctx, s)
	tick := time.NewTicker(figuresEvery)
	defer tick.Stop()
	for ended := false; !ended; {
		select {
		case <-done.Done():
			ended = true
			flush, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
			_ = d.proxy.Flush(flush)
			cancel()
		case <-tick.C:
		}
		if errors.Join(d.sendLearned(s), d.sendFigures(s)) != nil && !ended {
			<-done.Done() // the successor is gone; the connections go on
			ended = true
		}
	}
	d.log.Info("the last connection has ended, or a signal asked for the end", "conns", d.proxy.ConnsLeft())
	return true
}

// readSuccessor does what the successor asks for, until the successor is gone.
func (d *daemon) readSuccessor(ctx context.Context, s *successor) {
	s.conn.SetTimeout(0)
	for {
		m, fds, err := s.conn.Receive()
		hotupgrade.CloseAll(fds)
		if err != nil {
			return
		}
		switch m.Kind {
		case hotupgrade.Revoked:
			if err := d.proxy.ImportRevocations(m.Data); err != nil {
				d.log.Error("the revocations of the new process do not apply to the connections of this one", "err", err)
			}
			if d.predecessor != nil {
				_ = d.sendRevoked(m.Data) // it may have ended
			}
		case hotupgrade.Reopen:
			if err := d.logs.Reopen(ctx); err != nil {
				d.log.Error("a log is not opened again; the one before stays", "err", err)
			}
		}
	}
}
