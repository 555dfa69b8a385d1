package proxy

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"pen/internal/base/unixsocket"
	"pen/internal/base/wait"
	"pen/proxy/internal/tally"
	"pen/state"
)

// netListener is a listening socket and the service that it feeds.
type netListener struct {
	listenAddr
	net.Listener
	frontend atomic.Pointer[frontend] // nil: accepts nobody
	wakeup   wait.Signal              // signalled when there may be capacity again
	retired  atomic.Bool
	pauseLog tally.LogLimiter // limits the log of pauses

	started bool // guarded by netEngine.mu
}

// String returns the address that the listener is bound to.
func (ln *netListener) String() string {
	if ln.path != "" {
		return ln.path
	}
	return ln.Addr().String()
}

// open opens a listener that accepts nobody yet.
func (e *netEngine) open(at listenAddr, _ *state.Settings, _ map[listenAddr]*netListener) (*netListener, error) {
	if at.path == "" && e.opts.isVirtual(at.addr.Addr()) {
		return nil, fmt.Errorf("a virtual address, which may be on another machine: %w", errors.ErrUnsupported)
	}
	network, address := "unix", at.path
	if at.path == "" {
		network, address = "tcp", at.addr.String()
		// Only the IPv6 wildcard address accepts both IPv4 and IPv6 clients.
		if a := at.addr.Addr(); a.Is4() {
			network = "tcp4"
		} else if !a.IsUnspecified() && !a.Is4In6() {
			network = "tcp6"
		}
	} else if err := unixsocket.RemoveStale(at.path); err != nil {
		return nil, err
	}
	config := net.ListenConfig{KeepAliveConfig: defaultKeepalive}
	var l net.Listener
	var err error
	if at.udp {
		l, err = openUDP(network, at.addr)
	} else {
		l, err = config.Listen(context.Background(), network, address)
	}
	if err != nil {
		return nil, plainError(err)
	}
	ln := &netListener{listenAddr: at, Listener: l, wakeup: wait.NewSignal()}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.listeners[ln] = true
	return ln, nil
}

// plainError strips the operation and addresses from an error; the caller adds its own context.
func plainError(err error) error {
	if e, ok := errors.AsType[*net.OpError](err); ok {
		err = e.Err
	}
	if e, ok := errors.AsType[*os.SyscallError](err); ok {
		err = e.Err
	}
	return err
}

// attachListener sends the clients of ln to f from now on.
func (e *netEngine) attachListener(ln *netListener, f *frontend) {
	ln.frontend.Store(f)
	e.mu.Lock()
	defer e.mu.Unlock()
	e.startAccept(ln)
	ln.wakeup.Send() // the limits may have been raised
}

// startAccept starts accepting, once the engine runs and ln has a service. The caller holds mu.
func (e *netEngine) startAccept(ln *netListener) {
	if e.ctx == nil || ln.started || ln.frontend.Load() == nil || !e.listeners[ln] {
		return
	}
	ln.started = true
	ctx := e.ctx
	if ln.udp {
		e.work.Go(func() { e.receiveLoop(ctx, ln) })
		return
	}
	e.work.Go(func() { e.acceptLoop(ctx, ln) })
}

// netBacklogDrain is how long a retired listener goes on accepting.
const netBacklogDrain = 10 * time.Millisecond

// retire closes a listener asynchronously. Clients already in its backlog are accepted first, as
// far as the limits allow.
func (e *netEngine) retire(ln *netListener) {
	e.mu.Lock()
	defer e.mu.Unlock()
	ln.retired.Store(true)
	delete(e.listeners, ln)
	if !ln.started {
		ln.Close()
		return
	}
	e.closing++
	ln.interruptAccept(time.Now())
	ln.wakeup.Send()
}

// interruptAccept makes accept return at the given time.
func (ln *netListener) interruptAccept(at time.Time) {
	if u, ok := ln.Listener.(*udpListener); ok {
		_ = u.SetReadDeadline(at) // replies may still go out
		return
	}
	if l, ok := ln.Listener.(interface{ SetDeadline(time.Time) error }); ok {
		_ = l.SetDeadline(at)
	}
}

// connFreed wakes the listeners, because f may have capacity again.
func (e *netEngine) connFreed(f *frontend) {
	if e.onFree != nil {
		e.onFree(f)
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	for ln := range e.listeners {
		ln.wakeup.Send()
	}
}

// acceptLoop accepts clients until ctx ends or ln is retired. At a limit it waits, and leaves the
// clients in the backlog.
func (e *netEngine) acceptLoop(ctx context.Context, ln *netListener) {
	pause, draining := time.Duration(0), false
	for ctx.Err() == nil {
		f := ln.frontend.Load()
		if e.admit(f) != shortOfNothing {
			if ln.retired.Load() {
				break
			}
			select {
			case <-ln.wakeup:
			case <-ctx.Done():
			}
			continue
		}
		conn, err := ln.Accept()
		if err == nil && (e.isStandby() || e.movedAway.Load()) {
			e.releaseAdmission(f)
			f.resetByStandby.Add(1)
			resetConn(conn)
			continue
		}
		if err == nil {
			pause = 0
			e.admitConn(ctx, f, conn)
			continue
		}
		e.releaseAdmission(f)
		if ln.retired.Load() && !draining && errors.Is(err, os.ErrDeadlineExceeded) {
			// An accept whose deadline has passed does not even look into the backlog. The time for
			// that begins here, however late this goroutine runs.
			draining = true
			ln.interruptAccept(time.Now().Add(netBacklogDrain))
			continue
		}
		if ln.retired.Load() || ctx.Err() != nil {
			break
		}
		if errors.Is(err, syscall.ECONNABORTED) {
			continue // that client is gone
		}
		if pause == 0 {
			f.acceptPauses.Add(1)
			if ln.pauseLog.Allow(time.Now(), acceptPauseLogEvery) {
				e.log.Warn("accepting paused: out of descriptors or memory", "listener", ln.String(), "err", err)
			}
		}
		pause = min(max(2*pause, 5*time.Millisecond), 100*time.Millisecond)
		wait.Sleep(ctx, pause)
	}
	e.listenerDone(ln)
}

// listenerDone is called when the accept or receive loop of ln has ended. It closes ln if it is
// retired.
func (e *netEngine) listenerDone(ln *netListener) {
	e.mu.Lock()
	defer e.mu.Unlock()
	ln.started = false
	if ln.retired.Load() {
		ln.Close()
		e.closing--
		e.notifyIdle()
	}
}

// peerOf returns the client's address and port; nothing for a Unix socket.
func peerOf(conn net.Conn) (netip.Addr, uint16) {
	a := addrPortOf(conn.RemoteAddr())
	return a.Addr().Unmap(), a.Port()
}

// addrPortOf is the address of one end of a connection; invalid for a Unix socket.
func addrPortOf(a net.Addr) netip.AddrPort {
	if a, ok := a.(interface{ AddrPort() netip.AddrPort }); ok {
		return a.AddrPort()
	}
	return netip.AddrPort{}
}
