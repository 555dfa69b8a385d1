package vip

import (
	"net/netip"
	"slices"
	"time"
)

// defenceInterval is the shortest time between two announcements against a claim: two
// machines that both believe in themselves must not flood everybody's network.
const defenceInterval = time.Second

// A defence says when to announce because somebody else has claimed an address:
// at once, and a second later for who has missed that. The zero value says never.
type defence struct {
	last, next time.Time
	more       bool
}

// claim is told of every claim, however many there are.
func (d *defence) claim(now time.Time) {
	d.more = true
	if !d.next.IsZero() {
		return
	}
	d.next = now
	if earliest := d.last.Add(defenceInterval); !d.last.IsZero() && earliest.After(now) {
		d.next = earliest
	}
}

// nextSendTime is when the next announcement is to be sent. False: never.
func (d *defence) nextSendTime() (time.Time, bool) { return d.next, !d.next.IsZero() }

// fire reports whether one is due.
func (d *defence) fire(now time.Time) bool {
	if d.next.IsZero() || d.next.After(now) {
		return false
	}
	d.last, d.next = now, time.Time{}
	if d.more {
		d.more, d.next = false, now.Add(defenceInterval)
	}
	return true
}

// stop forgets what was to come, but not when the last one was.
func (d *defence) stop() { d.next, d.more = time.Time{}, false }

// conflict notes a claim, and reports whether it is news.
func (s *State) conflict(on string, addr netip.Addr, mac string, now time.Time) bool {
	i := slices.IndexFunc(s.Conflicts, func(c Conflict) bool { return c.Addr == addr && c.Link == on && c.MAC == mac })
	c := Conflict{Addr: addr, Link: on, MAC: mac, First: now}
	news := i < 0 || now.Sub(s.Conflicts[i].Last) > time.Minute
	rest := slices.Clone(s.Conflicts)
	if i >= 0 {
		c = rest[i]
		rest = slices.Delete(rest, i, i+1)
	}
	c.Last = now
	c.Count++
	s.Conflicts = append(rest[max(0, len(rest)-maxConflicts+1):], c)
	return news
}
