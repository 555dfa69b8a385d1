package simulation

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"time"

	"pen/internal/base/inet"
	"pen/internal/base/wait"
	"pen/internal/node/drain"
	"pen/internal/node/holder"
	"pen/internal/node/reach"
	"pen/vip"
)

// A kernel holds the addresses of one process, as package vip promises to.
type kernel struct {
	*stack
	addresses        []netip.Addr
	want             vip.Desired
	since, announced time.Time
	changed          wait.Broadcast
	forwards         map[inet.Flow]forward
}

// A forward is where the packets of a draining node's connection go.
type forward struct {
	node string
	to   *machine
}

// An arpKernel also sees its segment.
type arpKernel struct{ *kernel }

var (
	_ holder.Fence   = (*kernel)(nil)
	_ drain.Kernel   = arpKernel{}
	_ holder.Watcher = arpKernel{}
)

func (k *kernel) configure(c vip.Config) holder.Announcer {
	if k.SetAddresses(c.Addresses); c.NoARP {
		return k
	}
	return arpKernel{k}
}

func (k *kernel) holds() bool           { return !k.dead && k.want.Hold && time.Now().Before(k.want.Until) }
func (k *kernel) answers() bool         { return k.holds() && k.want.Answer }
func (k *kernel) has(a netip.Addr) bool { return slices.Contains(k.addresses, a) }

func (k *kernel) Run(ctx context.Context) error {
	<-ctx.Done()
	k.SetDesired(vip.Desired{})
	return nil
}

func (k *kernel) SetAddresses(all []vip.Address) error {
	defer k.site.lock()()
	k.addresses = nil
	for _, a := range all {
		k.addresses = append(k.addresses, a.Prefix.Addr())
	}
	return nil
}

func (k *kernel) SetDesired(d vip.Desired) {
	defer k.site.lock()()
	k.site.judgeHolding()
	held, answered := k.holds(), k.answers()
	if k.want = d; !held && k.holds() {
		k.since = time.Now()
	}
	if !answered && k.answers() {
		if k.announced = time.Now(); !k.machine.isClone() {
			k.site.judgeTake(k.machine)
		}
	}
	if held != k.holds() || answered != k.answers() {
		k.site.event(k.machine, "kernel: holds %t, answers %t", k.holds(), k.answers())
		k.changed.Send()
	}
	k.site.judgeAnswers()
}

func (k *kernel) Announce() {
	defer k.site.lock()()
	if k.answers() {
		k.announced = time.Now()
	}
}

func (k *kernel) State() holder.AnnouncerState {
	defer k.site.lock()()
	s := holder.AnnouncerState{Held: k.holds(), Since: k.since, Answering: k.answers(), Clear: !k.holds(), Connected: !k.machine.noCarrier}
	if !s.Connected {
		for _, a := range k.addresses {
			s.Problems = append(s.Problems, vip.AddressProblem{Addr: a, Why: "no carrier"})
		}
	}
	return s
}

func (k *kernel) KernelState() vip.State {
	s := k.State()
	return vip.State{
		Held: s.Held, Since: s.Since, Answering: s.Answering, Clear: s.Clear,
		Carrier: s.Connected, Connected: s.Connected, Problems: s.Problems, Fences: vip.Fences{NFT: true, Guard: true},
	}
}

func (k *kernel) Allowed() (packets, answers bool) { s := k.State(); return s.Held, s.Answering }
func (k *kernel) Changed() <-chan struct{}         { return k.changed.Next() }
func (*kernel) SetFenceTimeout(time.Duration)      {}
func (*kernel) RenewFence(context.Context)         {}
func (*kernel) DropPorts([]vip.Port)               {}

func (*kernel) Delays() holder.Delays {
	return holder.Delays{Transfer: time.Second, Announce: 250 * time.Millisecond}
}

func (arpKernel) Delays() holder.Delays {
	return holder.Delays{Transfer: time.Second, Announce: 50 * time.Millisecond}
}

func (k arpKernel) Sockets() (all []vip.Socket, _ error) {
	defer k.site.lock()()
	for c := range k.streams {
		all = append(all, vip.Socket{Local: c.local, Remote: c.remote})
	}
	for at := range k.tcp {
		all = append(all, vip.Socket{Local: at})
	}
	return slices.DeleteFunc(all, func(s vip.Socket) bool { return !k.has(s.Local.Addr()) }), nil
}

func (k arpKernel) Endpoints() (all []vip.Endpoint, _ error) {
	defer k.site.lock()()
	for _, a := range k.addresses {
		all = append(all, vip.Endpoint{Addr: a, MAC: append(net.HardwareAddr{2, 0}, k.addr.AsSlice()...), Own: k.addr})
	}
	return all, nil
}

func (k arpKernel) CanForwardTo(_ context.Context, to []vip.Endpoint) error {
	defer k.site.lock()()
	if !k.reaches(to[0].Own) {
		return errors.New("no answer to ARP")
	}
	return nil
}

func (k arpKernel) Forward(node string, to []vip.Endpoint, add, remove []inet.Flow) error {
	defer k.site.lock()()
	for _, f := range remove {
		delete(k.forwards, f)
	}
	for _, f := range add {
		k.forwards[f] = forward{node, k.site.machineAt(to[0].Own)}
	}
	return nil
}

func (k arpKernel) StopForwarding(node string) error {
	defer k.site.lock()()
	for flow, f := range k.forwards {
		if f.node == node {
			delete(k.forwards, flow)
		}
	}
	return nil
}

func (arpKernel) Settle(string, []vip.Port, []inet.Flow) error { return nil }
func (arpKernel) EndSettling() error                           { return nil }
func (arpKernel) SeparateLink() bool                           { return false }
func (k arpKernel) FallbackProbe() reach.Neighbours            { return &watch{kernel: k.kernel} }
func (k arpKernel) Neighbours() reach.Neighbours               { return &watch{kernel: k.kernel} }

// A watch stands for a vip.NetworkWatch. It asks the gateway and probes when it is read.
type watch struct {
	*kernel
	tasks   vip.ProbeTasks
	probing time.Time // since when
	result  vip.ProbeResult
}

func (w *watch) SetTasks(t vip.ProbeTasks) {
	defer w.site.lock()()
	if t.Probe != w.tasks.Probe {
		w.probing = time.Now()
	}
	w.tasks = t
}

func (w *watch) Result() vip.ProbeResult {
	defer w.site.lock()()
	const steadyGap = 500 * time.Millisecond
	r, now := &w.result, time.Now()
	if w.tasks.Gateway && !w.machine.isolated && !w.site.routerDown && !w.dead {
		if now.Sub(r.LastAnswer) > steadyGap {
			r.SteadySince = now
		}
		r.LastAnswer = now
	}
	if (w.tasks.Probe > 0 || w.tasks.Beacon) && w.otherAnswers() {
		r.Claimed, r.ClaimedBy = now, "02:00:00:00:00:01"
	}
	series := 3 * w.tasks.Probe
	r.Asked, r.Gateway = "the gateway", now.Sub(r.LastAnswer) < steadyGap
	r.Free = series > 0 && now.Sub(w.probing) >= series && now.Sub(r.Claimed) > series
	return *r
}

func (w *watch) otherAnswers() bool {
	return w.site.any(func(m *machine) bool { return m.answers() && m.hears(w.machine) && !w.machine.isClone() })
}

func (*watch) HolderMissing() string { return "" }
func (*watch) HolderAnswers() bool   { return true }
