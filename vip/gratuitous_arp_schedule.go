package vip

import "time"

// This is when gratuitous ARP, and what IPv6 has for it, is sent. neigh.Gratuitous builds the
// frame, and VIP.sendAnnouncements sends it.

// burstOffsets are when the addresses are announced, counted from the claim. The first moves
// every neighbour at once. The others are for lost frames, for late answers of
// the node that had the address before, and for switches.
var burstOffsets = [...]time.Duration{
	0, 5 * time.Millisecond, 20 * time.Millisecond, 100 * time.Millisecond, 500 * time.Millisecond,
	time.Second, 2 * time.Second, 5 * time.Second,
}

const (
	// announceInterval is the time between announcements after the burst.
	announceInterval = 15 * time.Second
	// minBurstInterval is the shortest time between bursts. Two nodes that both believe in
	// themselves would otherwise answer each other's announcements for ever.
	minBurstInterval = 200 * time.Millisecond
	// announceOnlyTime is for how long a burst tells and asks nothing: switches that inspect
	// ARP switch a port off that sends more than 15 packets a second, and an owner who
	// keeps quiet is found soon enough.
	announceOnlyTime = minBurstInterval
)

// A schedule says when to announce. The zero value says never.
type schedule struct {
	start time.Time
	sent  int
	again bool // a burst was asked for while the last one was young
}

// burst begins anew: now, or as soon as the last burst is old enough.
func (s *schedule) burst(now time.Time) {
	if !s.start.IsZero() && now.Sub(s.start) < minBurstInterval {
		s.again = true
		return
	}
	*s = schedule{start: now}
}

// withProbe reports whether an announcement comes with a probe.
func (s *schedule) withProbe(now time.Time) bool { return now.Sub(s.start) >= announceOnlyTime }

// stop announces nothing more, and lets the next burst begin at once.
func (s *schedule) stop() { *s = schedule{} }

// nextSendTime is when the next announcement is to be sent. False: never.
func (s *schedule) nextSendTime() (time.Time, bool) {
	if s.start.IsZero() {
		return time.Time{}, false
	}
	var after time.Duration
	if s.sent < len(burstOffsets) {
		after = burstOffsets[s.sent]
	} else {
		after = burstOffsets[len(burstOffsets)-1] + time.Duration(s.sent-len(burstOffsets)+1)*announceInterval
	}
	if s.again {
		after = min(after, minBurstInterval)
	}
	return s.start.Add(after), true
}

// fire reports whether an announcement is due. Those that were missed count as
// made: one frame does the work of all of them.
func (s *schedule) fire(now time.Time) bool {
	some := false
	if s.again && now.Sub(s.start) >= minBurstInterval {
		*s = schedule{start: now}
	}
	for {
		at, ok := s.nextSendTime()
		if !ok || at.After(now) {
			return some
		}
		some = true
		s.sent++
	}
}
