package daemon

import "runtime/debug"

// setCrashMode sets what a crash of pen leaves behind: with abort_on_error, the stacks of all
// goroutines and a core file, if the system writes them.
func setCrashMode(abort bool) {
	if !abort {
		debug.SetTraceback("single")
		return
	}
	debug.SetTraceback("crash")
	allowCore()
}

// abortOnError is called when a component has stopped unexpectedly. With abort_on_error it panics:
// the other components still run, so the stacks show what they were doing. To the other nodes this
// looks as if the process had been killed.
func (d *daemon) abortOnError(err error) {
	if d.local.Load().AbortOnError {
		panic("abort_on_error: " + err.Error())
	}
}
