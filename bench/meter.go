//go:build linux

package main

import (
	"fmt"
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// meterJob is what the parent tells the meter.
type meterJob struct{ Warm, Time time.Duration }

// reading is the meter's answer.
type reading struct {
	Busy  float64 // the part of its core that anything else has used
	Error string
}

// interruption is the shortest step of the clock that means that something else ran. Reading the
// clock takes some tens of nanoseconds.
const interruption = 500 * time.Nanosecond

// meter measures how busy its core is: it spins at the lowest priority, and adds up the times in
// which it did not run. The kernel's own figures do not serve, since most kernels only sample
// softirqs, or count them as idle time.
func meter(job meterJob) reading {
	runtime.LockOSThread() // stays locked: the thread keeps its priority
	if err := unix.SchedSetAttr(0, &unix.SchedAttr{Policy: unix.SCHED_IDLE}, 0); err != nil {
		return reading{Error: fmt.Sprint("lower the meter's priority: ", err)}
	}
	time.Sleep(job.Warm)
	var last, taken time.Duration
	for began := time.Now(); last < job.Time; {
		now := time.Since(began)
		if now-last >= interruption {
			taken += now - last
		}
		last = now
	}
	return reading{Busy: taken.Seconds() / last.Seconds()}
}
