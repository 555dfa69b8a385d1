//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"time"
)

// Addresses of a cell. The servers differ by address, so that a proxy has three
// times the ports for its connections to them.
var (
	listenAddr  = netip.MustParseAddrPort("127.0.0.1:8080")
	serverAddrs = []netip.AddrPort{
		netip.MustParseAddrPort("127.0.0.2:9001"),
		netip.MustParseAddrPort("127.0.0.3:9001"),
		netip.MustParseAddrPort("127.0.0.4:9001"),
	}
	// firstClient is the first of the sixty-four clients that the cases have which
	// do not ask for more.
	firstClient = netip.MustParseAddr("127.1.0.1")
)

const ordinaryClients = 64

// setup is what the measurements have in common.
type setup struct {
	loadCPU, proxyCPU int
	time              time.Duration // of one measurement
	log               io.Writer     // progress
	dir               string        // for temporary files
}

// warm is how long the load runs before it counts.
func (s *setup) warm() time.Duration { return min(s.time/4, 500*time.Millisecond) }

// stage is a proxy at work in a cell, with its backend.
type stage struct {
	*setup
	cell      *cell
	proxyCell *cell // nil: the proxy is in cell, too
	ctx       context.Context
	dir       string
	backend   *helper
	proxy     *process // nil: clients talk to the backend
	target    netip.AddrPort
	// First is how long it took from the start of the proxy to the first answer.
	First time.Duration
	// spent is the CPU time of the load generator that ran last.
	spent time.Duration
}

// request says what stage to set.
type request struct {
	proxy    *contestant // nil: none
	mode     backendMode
	secure   bool        // the proxy ends TLS
	http2    bool        // and offers HTTP/2
	site     bool        // see place.Site
	wired    bool        // the proxy is behind an interface
	both     bool        // it talks TLS to the servers, too
	rsa      bool        // its key is RSA 2048
	twoCores bool        // it has the load's core, too
	narrow   bool        // sockets have small buffers
	group    memoryGroup // limits its memory; empty: none
	conns    int
	clients  int    // 0: the proxy's default
	data     string // directory of ours with clients to know; empty: none
}

// errProxyEnded means that a proxy ended before it answered.
var errProxyEnded = errors.New("ended before it answered")

// set makes a cell with a backend and the proxy in it, and waits until the
// proxy answers. The caller strikes the stage.
func (s *setup) set(ctx context.Context, r request) (*stage, error) {
	cell, err := newCell()
	if err != nil {
		return nil, err
	}
	st := &stage{setup: s, cell: cell, ctx: ctx, target: serverAddrs[0]}
	st.dir, err = os.MkdirTemp(s.dir, "stage-")
	if err == nil && r.wired {
		err = st.wire(r.proxy.Name == surviving)
	}
	if err == nil {
		err = cell.do(func() error { return st.fill(r) })
	}
	if err != nil {
		st.strike()
		return nil, err
	}
	return st, nil
}

func (st *stage) fill(r request) error {
	var err error
	listen, servers := listenAddr, serverAddrs
	if r.wired {
		listen, servers = wiredListen, wiredServers
	}
	if r.narrow && st.cell.private {
		if err := narrowSockets(); err != nil {
			return err
		}
	}
	job, certificate := backendJob{Mode: r.mode, Listen: servers}, ""
	if r.secure {
		certificate = filepath.Join(st.dir, "bench.pem")
		if err := writeCertificate(certificate, r.rsa); err != nil {
			return err
		}
	}
	if r.both {
		job.Certificate = certificate
	}
	if st.backend, err = startHelper(st.ctx, st.loadCPU, roleBackend, job); err != nil {
		return err
	}
	var answer ready
	if err := st.backend.read(&answer); err != nil {
		return err
	}
	if answer.Error != "" {
		return errors.New(answer.Error)
	}
	if r.proxy == nil {
		return nil
	}
	p := place{
		Dir: st.dir, Program: r.proxy.Path, Listen: listen, Servers: servers, Conns: r.conns, Clients: r.clients, Data: r.data,
		UDP: r.mode == packet, HTTP: r.mode.http(), HTTP2: r.http2, GRPC: r.mode == calls, Site: r.site,
		Certificate: certificate, SecureServers: r.both, TwoCores: r.twoCores,
	}
	args, err := r.proxy.Arguments(p)
	if err != nil {
		return err
	}
	st.target = listen
	started := time.Now()
	if err := st.startProxy(r, append([]string{r.proxy.Path}, args...)); err != nil {
		return err
	}
	if err := st.await(r); err != nil {
		return fmt.Errorf("%s: %w: %s", r.proxy.Name, err, st.proxy.last())
	}
	st.First = time.Since(started)
	return nil
}

// startProxy is called on the thread of st.cell.
func (st *stage) startProxy(r request, argv []string) error {
	cpus := []int{st.proxyCPU}
	if r.twoCores {
		cpus = append(cpus, st.loadCPU)
	}
	if r.group != "" {
		argv = r.group.around(argv)
	}
	start := func() (err error) {
		st.proxy, err = startProcess(st.ctx, argv, cpus...)
		return err
	}
	if st.proxyCell != nil {
		return st.proxyCell.do(start)
	}
	return start()
}

// await tries the proxy until it answers.
func (st *stage) await(r request) error {
	deadline := time.Now().Add(60 * time.Second)
	for {
		err := probe(st.target, r.mode, r.secure)
		switch {
		case err == nil:
			return nil
		case st.proxy.ended():
			return errProxyEnded
		case st.ctx.Err() != nil:
			return st.ctx.Err()
		case time.Now().After(deadline):
			return fmt.Errorf("no answer: %w", err)
		}
		time.Sleep(200 * time.Microsecond)
	}
}

// strike ends everything on the stage.
func (st *stage) strike() {
	if st.proxy != nil {
		st.proxy.stop()
	}
	if st.backend != nil {
		st.backend.stop()
	}
	if st.proxyCell != nil {
		st.proxyCell.close()
	}
	st.cell.close()
	if st.dir != "" {
		_ = os.RemoveAll(st.dir)
	}
}

// pids are those of the proxy, if there is one.
func (st *stage) pids() []int {
	if st.proxy == nil {
		return nil
	}
	return st.proxy.pids()
}

// run has one job done by the load generator.
func (st *stage) run(job loadJob) (done outcome, err error) {
	err = st.begin(job, func(h *helper) (err error) {
		done, err = h.outcome()
		return err
	})
	return done, err
}

// begin starts the load generator with a job and ends it when f returns.
func (st *stage) begin(job loadJob, f func(*helper) error) error {
	return st.cell.do(func() error { return st.generate(job, f) })
}

// generate is begin on the thread of the cell.
func (st *stage) generate(job loadJob, f func(*helper) error) error {
	job.Target, job.Watch = st.target, st.pids()
	ctx, cancel := context.WithTimeout(st.ctx, job.Warm+job.Time+30*time.Second)
	defer cancel()
	h, err := startHelper(ctx, st.loadCPU, roleLoad, job)
	if err != nil {
		return err
	}
	defer func() { st.spent = h.stop() }()
	return f(h)
}
