package daemon

import (
	"context"
	"time"

	"pen/internal/config"
	"pen/internal/direct"
	"pen/proxy"
	"pen/state"
)

// proxyOptions are the data plane's options.
func (d *daemon) proxyOptions(plan *config.Plan) proxy.Options {
	local := d.local.Load()
	o := proxy.Options{
		Log: d.log, Propose: d.proposeLearned, Clock: d.clock, Files: d.files.forTraffic(len(plan.View.Services)), MaxConns: connsForMemory(memoryLimit()),
		Virtual: virtual(local), Standby: len(local.VIPs) > 0, Rehearse: true,
		Shared: d.node.sharesClients, OnServerTransition: d.onServerTransition, FindChallenge: d.node.findChallenge,
	}
	d.predecessor.inherit(&o)
	return o
}

// reconcile brings the data plane up to every new view. Changes of settings are
// brought there by who makes them; this is for what the log brings otherwise,
// such as marks of failed servers.
func (d *daemon) reconcile(ctx context.Context) error {
	for {
		changed := d.state.Watch()
		d.clock.At(time.Now()) // notices when a command has come
		d.configure()
		d.commands.NoteView()
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-d.wakeup:
		}
	}
}

// configure brings the data plane up to the present view.
func (d *daemon) configure() {
	if err := d.node.apply(d.applyState); err != nil {
		d.log.Error("cannot apply the settings", "err", err)
	}
}

// applyState brings the data plane up to the present view.
func (d *daemon) applyState() error {
	if !d.hasListeners() {
		return nil
	}
	d.change.Lock()
	defer d.change.Unlock()
	return d.configureDataPlane(d.state.View())
}

// configureDataPlane makes v what counts for everything that moves clients' bytes. What is
// sent on directly the kernel is made deaf to before its listener closes.
func (d *daemon) configureDataPlane(v *state.View) error {
	local := d.local.Load()
	d.node.dropPorts(kernelDropPorts(local, v))
	err := d.proxy.Configure(v)
	var all []direct.Service
	for _, s := range v.Services {
		if c, ok := directService(local, s); ok {
			d.setServerChoice(&c, s)
			all = append(all, c)
		}
	}
	d.direct.Configure(all)
	return err
}

// hasListeners reports whether this node has listeners. A witness has none, and needs
// nothing that they would.
func (d *daemon) hasListeners() bool { return !d.witness }
