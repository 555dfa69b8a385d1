package daemon

import (
	"slices"

	"pen/internal/config"
	"pen/proxy"
)

// setLocal changes the settings of this process.
func (d *daemon) setLocal(change func(*config.Local)) {
	d.change.Lock()
	defer d.change.Unlock()
	now := *d.local.Load()
	change(&now)
	d.applyLocal(now)
}

// applyLocal makes l the settings of this process. The caller holds change, or nothing runs yet.
func (d *daemon) applyLocal(l config.Local) {
	d.local.Store(&l)
	d.logOutput.SetLevel(l.Debug)
	setCrashMode(l.AbortOnError)
	if d.proxy != nil {
		d.proxy.Dump(dumpOf(&l))
	}
}

// proxyLocal returns what the proxy needs of the local settings. The caller holds change, or nothing runs
// yet.
func (d *daemon) proxyLocal() proxy.Local {
	now := d.local.Load()
	all := proxy.Local{Virtual: virtualAddrs(now)}
	for _, l := range append([]*config.Local{now}, d.expected...) {
		all.Programs = append(all.Programs, l.Programs...)
		all.PublicFiles = append(all.PublicFiles, l.PublicFiles...)
		all.Passwords = append(all.Passwords, l.PasswordUses...)
	}
	return all
}

// expectLocal lets the proxy also use what next allows, until done is called. The view of a change may be
// applied as soon as it is committed, and needs its passwords, programs and pages by then.
func (d *daemon) expectLocal(next *config.Local) (done func()) {
	now := d.local.Load()
	if slices.Equal(now.Programs, next.Programs) && slices.Equal(now.PublicFiles, next.PublicFiles) && slices.Equal(now.PasswordUses, next.PasswordUses) {
		return func() {}
	}
	d.change.Lock()
	defer d.change.Unlock()
	d.expected = append(d.expected, next)
	return func() {
		d.change.Lock()
		d.expected = slices.DeleteFunc(d.expected, func(l *config.Local) bool { return l == next })
		d.change.Unlock()
		d.configure()
	}
}

// dumpOf returns the format in which traffic is dumped; dumping begins at debug level 3.
func dumpOf(l *config.Local) proxy.Dump {
	switch {
	case l.Debug < 3:
		return proxy.DumpOff
	case l.ASCII:
		return proxy.DumpText
	}
	return proxy.DumpHex
}
