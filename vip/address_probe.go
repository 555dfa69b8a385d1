package vip

import (
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"
)

// probeSeries schedules address probes as in RFC 5227 2.1.1, but with shorter intervals: a live
// holder's kernel replies at once.
type probeSeries struct {
	interval    time.Duration
	began, next time.Time
	sent        int
	// endedLate means that the wait for replies to the current series of probes was extended by
	// readTimeout, because this process was not scheduled in time.
	endedLate            bool
	lastBegan, lastEnded time.Time // start and end of the last complete series of probes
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
		// This process was not running for a while. Wait a little longer before the series of probes
		// counts as complete, since a reply may be waiting to be read.
		p.endedLate, p.next = true, now.Add(readTimeout)
		return false
	}
	// When a series of probes is complete, pause, so that the caller can act on its result.
	if p.sent == probeTimes {
		p.endedLate = false
		p.lastBegan, p.lastEnded, p.sent, p.next = p.began, now, 0, now.Add(every)
		return false
	}
	if p.sent == 0 {
		p.began = now
	}
	p.sent++
	p.next = now.Add(every)
	return true
}

// free reports whether a complete series of probes ended less than freeFor ago, and began after
// claimed, the time of another machine's last claim to one of the addresses.
func (p *probeSeries) free(now, claimed time.Time) bool {
	return !p.lastEnded.IsZero() && now.Sub(p.lastEnded) < freeFor && claimed.Before(p.lastBegan)
}

func (p *probeSeries) stop() { *p = probeSeries{} }

// addressProbers tracks machines that probe for one of our addresses before taking it. A prober
// stops when it hears our reply, so one that keeps probing does not hear us.
type addressProbers struct {
	all   []addressProber
	again time.Time // when a machine last repeated a probe; see ProbeResult.ProbedAgain
}

// addressProber is another machine that probes for our addresses. It probes for all addresses at
// once, so only probes for the same address show that it has missed a reply.
type addressProber struct {
	mac    string
	probes map[netip.Addr][probeTimes]time.Time // times of the latest probes for each of our addresses
	run    ProbeRun
}

const (
	maxAddressProbers = 8
	// probeSpan is the time within which three probes must arrive to show that their sender is about
	// to take the address. Such a node sends them within 1.33 s, even with the longest heartbeat
	// timeout. Three of a holder's periodic probes (ProbeTasks.Beacon) take longer, and so do not
	// count.
	probeSpan = 1600 * time.Millisecond
	// claimSpan is the same for three probes and the claim that follows them, one interval later.
	claimSpan = probeSpan * probeTimes / (probeTimes - 1)
)

// recordProbe records a probe, and reports whether the machine has now sent three probes for that
// address within probeSpan. If so, it returns when the machine's latest run of three began and ended.
func (a *addressProbers) recordProbe(mac net.HardwareAddr, addr netip.Addr, at time.Time) (ProbeRun, bool) {
	p := a.prober(mac)
	maps.DeleteFunc(p.probes, func(_ netip.Addr, t [probeTimes]time.Time) bool {
		return at.Sub(t[probeTimes-1]) > probeSpan
	})
	t := p.probes[addr]
	copy(t[:], t[1:])
	t[probeTimes-1] = at
	p.probes[addr] = t
	if at.Sub(t[probeTimes-2]) <= probeSpan/2 {
		a.again = at
	}
	if t[0].IsZero() || at.Sub(t[0]) > probeSpan {
		return ProbeRun{}, false
	}
	// t[0] is when the first of a machine's last three probes for one address arrived. If a probe was
	// lost, that is earlier than for its other addresses, and perhaps too early to count. So keep the
	// latest such time among the addresses.
	if t[0].After(p.run.First) {
		p.run.First = t[0]
	}
	p.run.Last = at
	return p.run, true
}

// prober returns a machine's entry. A new one replaces the oldest if there is no room.
func (a *addressProbers) prober(mac net.HardwareAddr) *addressProber {
	if i := a.index(mac); i >= 0 {
		return &a.all[i]
	}
	if len(a.all) == maxAddressProbers {
		a.all = a.all[1:]
	}
	a.all = append(a.all, addressProber{mac: mac.String(), probes: map[netip.Addr][probeTimes]time.Time{}})
	return &a.all[len(a.all)-1]
}

// recordClaim records that a machine has claimed an address. It reports whether the machine had sent two
// probes for one address just before, and if so returns the run from the first of those to the claim.
// Such a machine has heard neither reply, and its third probe was lost.
//
// The machine's probes are then forgotten: a holder sends probes with its announcements, and may soon
// probe again to take the address back.
func (a *addressProbers) recordClaim(mac net.HardwareAddr, at time.Time) (ProbeRun, bool) {
	i := a.index(mac)
	if i < 0 {
		return ProbeRun{}, false
	}
	run := ProbeRun{Last: at}
	for _, t := range a.all[i].probes {
		if first := t[probeTimes-2]; first.After(run.First) {
			run.First = first
		}
	}
	a.all = slices.Delete(a.all, i, i+1)
	if run.First.IsZero() || at.Sub(run.First) > claimSpan {
		return ProbeRun{}, false
	}
	return run, true
}

// index returns the position of a machine's entry, or -1.
func (a *addressProbers) index(mac net.HardwareAddr) int {
	name := mac.String()
	return slices.IndexFunc(a.all, func(o addressProber) bool { return o.mac == name })
}
