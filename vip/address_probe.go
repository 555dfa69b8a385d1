package vip

import (
	"net"
	"slices"
	"time"
)

// probeSeries is the probes for the addresses, as RFC 5227 2.1.1 has them but for the
// time between them: a living holder's kernel answers at once.
type probeSeries struct {
	interval    time.Duration
	began, next time.Time
	sent        int
	endedLate   bool      // this process was late to end it
	whole, over time.Time // beginning and end of the last one
}

// shouldProbe reports whether a probe is to be sent now.
func (p *probeSeries) shouldProbe(now time.Time, every time.Duration) bool {
	if every != p.interval {
		*p = probeSeries{interval: every}
	}
	if now.Before(p.next) {
		return false
	}
	if p.sent == probeTimes && !p.endedLate && now.Sub(p.next) > readTimeout {
		// This process was not running, and an answer may wait to be read.
		p.endedLate, p.next = true, now.Add(readTimeout)
		return false
	}
	if p.sent == probeTimes { // the last one had its time; who asked decides before the next series
		p.endedLate = false
		p.whole, p.over, p.sent, p.next = p.began, now, 0, now.Add(every)
		return false
	}
	if p.sent == 0 {
		p.began = now
	}
	p.sent++
	p.next = now.Add(every)
	return true
}

// free reports whether a whole series has just ended and nobody has claimed an
// address since it began.
func (p *probeSeries) free(now, claimed time.Time) bool {
	return !p.over.IsZero() && now.Sub(p.over) < freeFor && claimed.Before(p.whole)
}

func (p *probeSeries) stop() { *p = probeSeries{} }

// addressProbers are machines that ask for an address of ours before they take it. Who hears
// that it is in use stops; who goes on does not hear it.
type addressProbers struct {
	all []addressProber
}

type addressProber struct {
	mac        string
	probeTimes [probeTimes]time.Time // of its last probes
}

const (
	maxAddressProbers = 8
	// probeSpan is what three probes of a node take that is about to take the address,
	// of an earlier version, too. It is shorter than three beacons.
	probeSpan = 1200 * time.Millisecond
)

// recordProbe takes a probe, and reports whether it is one too many.
func (a *addressProbers) recordProbe(mac net.HardwareAddr, at time.Time) bool {
	name := mac.String()
	i := slices.IndexFunc(a.all, func(o addressProber) bool { return o.mac == name })
	if i < 0 {
		if len(a.all) == maxAddressProbers {
			a.all = a.all[1:]
		}
		a.all = append(a.all, addressProber{mac: name})
		i = len(a.all) - 1
	}
	t := &a.all[i].probeTimes
	copy(t[:], t[1:])
	t[probeTimes-1] = at
	return !t[0].IsZero() && at.Sub(t[0]) <= probeSpan
}

// forget is called at each claim of a machine. One that has the address asks beside its
// claims; one that had it a moment ago may want it back.
func (a *addressProbers) forget(mac net.HardwareAddr) {
	name := mac.String()
	a.all = slices.DeleteFunc(a.all, func(o addressProber) bool { return o.mac == name })
}
