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
	"pen/internal/wait"
	"pen/state"
)

// Every node logs who changed which setting, and why clients were refused. Refusals are
// rate-limited here; counters and events cover every client.

const (
	// refusalLogEvery is the minimum interval between two lines about refused clients, and
	// refusalLogAgain that between two for the same reason.
	refusalLogEvery = 2 * time.Second
	refusalLogAgain = time.Minute

	// maxMissedChanges limits the lines for changes made while this node was away.
	maxMissedChanges = 5
)

// hasOwnLine lists the reasons that the data plane logs itself, rate-limited.
var hasOwnLine = map[string]bool{"client_conn_max": true, "client_rate": true, "flood": true, "ports": true}

// refusalKind identifies a reason for refusal in one service.
type refusalKind struct{ service, reason string }

// loggedRefusal is the count and the time at the last line about a refusalKind.
type loggedRefusal struct {
	count uint64
	at    time.Time
}

// logRefusals logs refused clients until ctx ends. refused returns an event for each service and
// reason.
func logRefusals(ctx context.Context, log *slog.Logger, refused func() []facts.Event) {
	logged := map[refusalKind]loggedRefusal{}
	for wait.Sleep(ctx, ticks.Until(refusalLogEvery)) {
		logRefusal(log, refused(), logged, time.Now())
	}
}

// logRefusal logs at most one reason with new refusals: the one that was logged least recently.
func logRefusal(log *slog.Logger, refused []facts.Event, logged map[refusalKind]loggedRefusal, now time.Time) {
	var next facts.Event
	var last loggedRefusal
	for _, e := range refused {
		kind := refusalKind{e.Service, e.Why}
		t := logged[kind]
		if e.Count < t.count { // the service was re-created under the same name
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

// changeLogCursor marks the last change of settings that was logged.
type changeLogCursor struct {
	sync.Mutex // guards the rest
	begun      bool
	last       state.Change // the newest of them
}

// logChanges logs the changes of settings since the last call.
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
	first := len(all) // go by position, not by time: the nodes' clocks differ
	for first > 0 && (all[first-1].Time != before.Time || all[first-1].By != before.By) && len(all)-first < maxMissedChanges {
		first--
	}
	for i := range all[first:] {
		c := &all[first+i]
		h.Log.Info("settings changed", "by", shortBy(c.By), "change", h.shortChange(c))
	}
}
