package transport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"pen/cluster/internal/ident"
)

// Refusal summarizes the refused connections of one address for one reason. For BadPacket it covers
// all addresses, and Peer is the latest sender.
type Refusal struct {
	Peer   netip.Addr `json:"peer"`
	Reason Reason     `json:"reason"`
	Detail string     `json:"detail,omitempty"` // the detail of the last refusal
	Node   ident.ID   `json:"node"`             // the id that the peer gave; zero: the handshake did not get that far
	Dialed bool       `json:"dialed"`           // the last refusal was of a connection that this node had dialled
	First  time.Time  `json:"first"`
	Last   time.Time  `json:"last"`
	Count  uint64     `json:"count"`
}

// String is for people: who, how often, and why.
func (r Refusal) String() string {
	s := r.Peer.String()
	if r.Count != 1 {
		s += fmt.Sprintf(", %d times", r.Count)
	}
	s += ": " + r.Reason.String()
	if r.Detail != "" {
		s += ": " + r.Detail
	}
	return s
}

// merge combines the incoming and the outgoing refusals of one address and reason.
func (r Refusal) merge(o Refusal) Refusal {
	if o.Last.After(r.Last) {
		r, o = o, r
	}
	r.Count += o.Count
	if o.First.Before(r.First) {
		r.First = o.First
	}
	r.Detail = cmp.Or(r.Detail, o.Detail)
	r.Node = cmp.Or(r.Node, o.Node)
	return r
}

// Limits that keep an attacker from growing the table or the log, and keep noise (see isNoise) from
// evicting refusals that an operator must fix.
const (
	refusalsMax  = 32          // table entries for refusals that are isNoise, and again for the rest
	refusalAgain = time.Minute // minimum time between two log lines for one address, reason and direction
	linesMax     = 10          // log lines per linesWindow
	linesWindow  = 10 * time.Second
)

// lineLimit rate-limits log lines caused by remote hosts.
type lineLimit struct {
	since time.Time
	lines int
}

// allow reports whether one more line may be written now.
func (l *lineLimit) allow(now time.Time) bool {
	if now.Sub(l.since) >= linesWindow {
		l.since = now
		l.lines = 0
	}
	l.lines++
	return l.lines <= linesMax
}

type refusalKey struct {
	peer   netip.Addr
	reason Reason
	dialed bool
}

type refusalEntry struct {
	Refusal
	logged time.Time
}

// refusals records, counts and logs refused connections.
type refusals struct {
	log *slog.Logger

	mu         sync.Mutex // guards what follows
	entries    map[refusalKey]*refusalEntry
	total      [reasonEnd]uint64
	lines      lineLimit
	suppressed uint64 // refusals that were not logged since the last log line
}

// add records a refusal, and logs it unless refusalAgain or the limit on log lines forbids that.
func (r *refusals) add(peer netip.Addr, e *RefusedError, dialed bool) {
	now := time.Now()
	r.mu.Lock()
	if e.Reason < reasonEnd { // a peer of a later version may send an unknown refusal reason
		r.total[e.Reason]++
	}
	key := refusalKey{peer, e.Reason, dialed}
	if e.Reason == BadPacket {
		key.peer = netip.Addr{} // a UDP source address may be forged
	}
	entry := r.entry(key, now)
	entry.Peer = peer
	entry.Detail = e.Detail
	entry.Node = e.Hello.Node
	entry.Last = now
	entry.Count++
	count, silent := entry.Count, r.suppressed
	loud := now.Sub(entry.logged) >= refusalAgain && r.lines.allow(now)
	if loud {
		entry.logged = now
		r.suppressed = 0
	} else {
		r.suppressed++
	}
	r.mu.Unlock()
	if !loud {
		return
	}
	args := []any{"peer", peer, "reason", e.Reason.String(), "detail", e.Detail, "by_peer", e.ByPeer, "count", count, "not_logged", silent}
	if !e.Hello.Node.IsZero() {
		args = append(args, "member", e.Hello.Name, "id", e.Hello.Node)
	}
	r.log.Log(context.Background(), e.Reason.level(), "cluster connection refused", args...)
}

// level returns the log level: an operator's mistake deserves a warning, network noise does not.
func (r Reason) level() slog.Level {
	switch {
	case r == DuplicateNode:
		return slog.LevelError
	case r == Closed || r == Itself:
		return slog.LevelDebug
	case r.isNoise():
		return slog.LevelInfo
	}
	return slog.LevelWarn
}

// isNoise reports whether a refusal for this reason is probably stray traffic, such as a port scan, and
// not a mistake that an operator must fix.
func (r Reason) isNoise() bool {
	switch r {
	case NotTLS, NoCertificate, TooSlow, HandshakeTooLarge, TooMany, BadPacket, Closed, Itself:
		return true
	}
	return false
}

// entry returns the entry for k, creating it if necessary. Noise and the other reasons have refusalsMax
// entries each; beyond that, a new entry replaces the least recently used entry of its kind.
func (r *refusals) entry(k refusalKey, now time.Time) *refusalEntry {
	if e := r.entries[k]; e != nil {
		return e
	}
	if r.entries == nil {
		r.entries = map[refusalKey]*refusalEntry{}
	}
	var oldest *refusalEntry
	var at refusalKey
	n := 0
	for o, e := range r.entries {
		if o.reason.isNoise() != k.reason.isNoise() {
			continue
		}
		n++
		if oldest == nil || e.Last.Before(oldest.Last) {
			oldest, at = e, o
		}
	}
	if n >= refusalsMax {
		delete(r.entries, at)
	}
	e := &refusalEntry{Reason: k.reason, Dialed: k.dialed, First: now}
	r.entries[k] = e
	return e
}

// list returns the refusals, the latest first, with incoming and outgoing ones merged.
func (r *refusals) list() []Refusal {
	r.mu.Lock()
	all := map[refusalKey]Refusal{}
	for k, e := range r.entries {
		k.dialed = false
		if o, ok := all[k]; ok {
			all[k] = o.merge(e.Refusal)
		} else {
			all[k] = e.Refusal
		}
	}
	r.mu.Unlock()
	return slices.SortedFunc(maps.Values(all), func(a, b Refusal) int { return b.Last.Compare(a.Last) })
}

func (r *refusals) totals() map[Reason]uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := map[Reason]uint64{}
	for reason, n := range r.total {
		if n > 0 {
			out[Reason(reason)] = n
		}
	}
	return out
}

// acceptFailed logs a failed accept, rate-limited.
func (r *refusals) acceptFailed(err error) {
	r.mu.Lock()
	loud := r.lines.allow(time.Now())
	r.mu.Unlock()
	if loud {
		r.log.Warn("cluster port can not accept", "err", err)
	}
}

// isReset reports whether the connection was reset or aborted.
func isReset(err error) bool {
	return errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.ECONNABORTED)
}
