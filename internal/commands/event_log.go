package commands

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"pen/internal/facts"
	"pen/internal/ticks"
	"pen/state"
)

// The log tells what people want to know who read it later: who has changed what, on every node, and for which reasons clients
// were turned away. Counters and events have each client.

const (
	// refusalLogEvery is the time between two lines about clients who were turned away, and refusalLogAgain that between
	// two for the same reason.
	refusalLogEvery = 2 * time.Second
	refusalLogAgain = time.Minute

	// maxMissedChanges are the most lines for what has changed while this node was away.
	maxMissedChanges = 5
)

// hasOwnLine has the reasons of which the data plane tells the log itself, now and then.
var hasOwnLine = map[string]bool{"client_conn_max": true, "client_rate": true, "flood": true, "ports": true}

// refusalKind is a reason of a service.
type refusalKind struct{ service, reason string }

// loggedRefusal is what the log knows of it.
type loggedRefusal struct {
	count uint64
	at    time.Time
}

// logRefusals tells of clients who were turned away, until ctx ends. refused is who was, by service and reason.
func logRefusals(ctx context.Context, log *slog.Logger, refused func() []facts.Event) {
	logged := map[refusalKind]loggedRefusal{}
	for {
		select {
		case <-time.After(ticks.Until(refusalLogEvery)):
			logRefusal(log, refused(), logged, time.Now())
		case <-ctx.Done():
			return
		}
	}
}

// logRefusal tells of one reason: the one of which the log has been silent for longest.
func logRefusal(log *slog.Logger, refused []facts.Event, logged map[refusalKind]loggedRefusal, now time.Time) {
	var next facts.Event
	var last loggedRefusal
	for _, e := range refused {
		kind := refusalKind{e.Service, e.Why}
		t := logged[kind]
		if e.Count < t.count { // the service is a new one of that name
			t = loggedRefusal{at: t.at}
			logged[kind] = t
		}
		if hasOwnLine[e.Why] || e.Count == t.count || now.Sub(t.at) < refusalLogAgain || next.Count > 0 && !t.at.Before(last.at) {
			continue
		}
		next, last = e, t
	}
	if len(logged) > len(refused) { // services are gone
		maps.DeleteFunc(logged, func(k refusalKind, _ loggedRefusal) bool {
			return !slices.ContainsFunc(refused, func(e facts.Event) bool { return k == refusalKind{e.Service, e.Why} })
		})
	}
	if next.Count == 0 {
		return
	}
	logged[refusalKind{next.Service, next.Why}] = loggedRefusal{next.Count, now}
	log.Warn("clients are refused", "service", next.Service, "why", facts.RefusalText(next.Why), "client", next.Client, "count", next.Count-last.count)
}

// changeLogCursor is up to where the log knows the changes of settings.
type changeLogCursor struct {
	sync.Mutex // guards the rest
	begun      bool
	last       state.Change // the newest of them
}

// logChanges tells what has changed in the settings since the last call.
func (h *Handler) logChanges(v *state.View) {
	all := v.Changes()
	h.changeCursor.Lock()
	defer h.changeCursor.Unlock()
	before := h.changeCursor.last
	if len(all) > 0 {
		h.changeCursor.last = all[len(all)-1]
	}
	if !h.changeCursor.begun {
		h.changeCursor.begun = h.Ready() == nil
		return
	}
	first := len(all) // the clocks of nodes differ: later is what stands behind
	for first > 0 && (all[first-1].Time != before.Time || all[first-1].By != before.By) && len(all)-first < maxMissedChanges {
		first--
	}
	for i := range all[first:] {
		c := &all[first+i]
		h.Log.Info("settings changed", "by", shortBy(c.By), "change", h.shortChange(c))
	}
}
