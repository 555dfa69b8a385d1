//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// A promoted connection costs no time in any process, and needs an interface. So in the wired cases
// the proxy has a network namespace of its own behind a veth pair, each side's packets are received
// on that side's core, and all that the proxy's core does is counted.

// Addresses on the wire.
var (
	wiredNode    = netip.MustParseAddr("10.9.0.11")
	wiredListen  = netip.MustParseAddrPort("10.9.0.10:8080") // pen's virtual address
	wiredServers = []netip.AddrPort{netip.MustParseAddrPort("10.9.0.1:9001")}
)

// promotionTime is how long the load runs before it counts: a connection is promoted after a second.
const promotionTime = 1500 * time.Millisecond

// surviveArguments make pen a cluster of one node.
func surviveArguments(p place) ([]string, error) {
	key, file := filepath.Join(p.Dir, "cluster.key"), filepath.Join(p.Dir, "pen.conf")
	secret, err := exec.Command(p.Program, "--genkey").Output()
	if err != nil {
		return nil, fmt.Errorf("pen --genkey: %w", err)
	}
	text := fmt.Sprintf("cluster bench\ncluster_key %s\npeers %s\nvip %s/24\nlisten %d\nserver 0 address %s port %d\nsurvive\n",
		key, wiredNode, p.Listen.Addr(), p.Listen.Port(), p.Servers[0].Addr(), p.Servers[0].Port())
	return []string{"-f", "-F", file, "--data-dir", filepath.Join(p.Dir, "data")},
		errors.Join(os.WriteFile(key, secret, 0o600), os.WriteFile(file, []byte(text), 0o600))
}

// wire gives the proxy a cell of its own, connected to the stage's. virtual says that the proxy
// adds its address itself.
func (st *stage) wire(virtual bool) (err error) {
	if !st.cell.private {
		return errors.New("needs the privilege for network namespaces")
	}
	if st.proxyCell, err = newCell(); err != nil {
		return err
	}
	var thread int
	_ = st.proxyCell.do(func() error { thread = unix.Gettid(); return nil })
	near := fmt.Sprintf("ip link add eth0 type veth peer name eth0 netns %d; ip addr add %s/24 dev eth0", thread, wiredServers[0].Addr())
	far := fmt.Sprintf("ip addr add %s/24 dev eth0", wiredNode)
	if !virtual {
		far += fmt.Sprintf("; ip addr add %s/32 dev eth0", wiredListen.Addr())
	}
	if err := st.cell.plug(near, st.loadCPU); err != nil {
		return err
	}
	return st.proxyCell.plug(far, st.proxyCPU)
}

// plug runs commands that make or configure eth0, sets it up, and steers what it receives to a CPU.
// Otherwise the sender's CPU would do the receiver's work.
func (c *cell) plug(commands string, cpu int) error {
	mask := fmt.Sprintf("%x", 1<<(cpu%32)) + strings.Repeat(",00000000", cpu/32)
	// A sysfs shows the interfaces of the namespace in which it was mounted.
	script := commands + "; ip link set eth0 up; mount -t sysfs sysfs /sys; for f in /sys/class/net/eth0/queues/rx-*/rps_cpus; do echo " + mask + " >$f; done"
	return c.do(func() error {
		if out, err := exec.Command("unshare", "--mount", "sh", "-ec", script).CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w: %s", script, err, out)
		}
		return nil
	})
}

// measureWired sets a wired stage and loads it once.
func (s *setup) measureWired(ctx context.Context, c loadCase, p *contestant) (sample, error) {
	st, err := s.set(ctx, request{proxy: p, mode: c.Backend, conns: defaultConns, wired: true})
	if err != nil {
		return nil, err
	}
	defer st.strike()
	// The meter cannot tell the proxy from others, so their share is taken beforehand.
	others, err := st.meter(meterJob{Warm: s.warm() / 2, Time: s.warm()}, func() error { return nil })
	if err != nil {
		return nil, err
	}
	var done outcome
	// The meter's time lies within the load's, although they do not start together.
	core, err := st.meter(meterJob{Warm: promotionTime + s.time/10, Time: s.time * 8 / 10}, func() (err error) {
		done, err = st.run(loadJob{Mode: c.Load, Conns: c.Conns, Warm: promotionTime, Time: s.time})
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("%w; the proxy's last words: %s", err, st.proxy.last())
	}
	if p.Name == surviving && done.CPU > done.Took/10 {
		return nil, fmt.Errorf("the connections were not promoted: pen used %v of CPU time in %v", done.CPU, done.Took)
	}
	done.CPU = time.Duration(core * float64(done.Took))
	got, err := figures(done, c.bulk())
	if err == nil {
		got[foreign] = others
	}
	return got, err
}

// meter returns the part of the proxy's core that is used during the job. It runs f meanwhile.
func (st *stage) meter(job meterJob, f func() error) (busy float64, err error) {
	var h *helper
	if err := st.cell.do(func() (err error) { h, err = startHelper(st.ctx, st.proxyCPU, roleMeter, job); return err }); err != nil {
		return 0, err
	}
	defer h.stop()
	var r reading
	if err := errors.Join(f(), h.read(&r)); err != nil {
		return 0, err
	}
	if r.Error != "" {
		return 0, errors.New(r.Error)
	}
	return r.Busy, nil
}
