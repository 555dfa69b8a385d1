package daemon

import (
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
		d.proxy.AllowPrograms(l.Programs)
		d.proxy.AllowPublicFiles(l.PublicFiles)
		d.proxy.AllowPasswords(l.PasswordUses)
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
