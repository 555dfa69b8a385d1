package commands

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"pen/cluster"
	"pen/internal/admin/facts"
	"pen/internal/base/notice"
	"pen/internal/base/textfmt"
	"pen/internal/node/revision"
	"pen/state"
)

// Events are collected on demand. Every node knows the moves of the address, and the state has the
// changes of settings with their authors. Each node records server transitions, see
// server_events.go, and what it sees of the other nodes. The ownEvents are known to one node only, so
// the others are queried.

// askEvents asks a node for its ownEvents, as JSON.
const askEvents = "refusals"

// eventsTimeout is how long to wait for the events of the other nodes.
const eventsTimeout = 500 * time.Millisecond

// defaultEvents is how many events are shown by default.
const defaultEvents = 50

// events answers `events [N]`: a line for each, the newest last.
func (h *Handler) events(ctx context.Context, r request) error {
	all, silent := h.Events(ctx)
	most := defaultEvents
	if len(r.Args) > 0 {
		most = r.Args[0].Int
	}
	shown := facts.LatestEvents(all, most)
	adviseOfCheckPorts(ctx, shown)
	for _, e := range shown {
		fmt.Fprintf(r.w, "%s %s %s\n", e.Time.Format(time.RFC3339), e.Kind, e.Text)
	}
	if len(all) == 0 {
		fmt.Fprintln(r.w, "nothing has happened since this node started")
	}
	if len(silent) > 0 {
		fmt.Fprintf(r.w, "without the refusals of %s: no answer\n", strings.Join(silent, ", "))
	}
	return nil
}

// adviseOfCheckPorts names the ports that have failed, since an event has only the one for clients. It
// is advice, because the replicas of a sound database fail their checks too.
func adviseOfCheckPorts(ctx context.Context, events []facts.Event) {
	for i := range events {
		if e := &events[i]; e.CheckPort != 0 {
			notice.Advise(ctx, "%s: the failed checks went to health_port %d", e.Service, e.CheckPort)
		}
	}
}

// Events returns the recent events of all nodes, the newest last. silent lists the nodes whose
// ownEvents are missing.
func (h *Handler) Events(ctx context.Context) (all []facts.Event, silent []string) {
	ofNodes, silent := h.kind.nodeEvents(ctx)
	all = slices.Concat(h.transitions.list(), h.revisionEvents(), h.settingEvents(), ofNodes)
	for i := range all {
		all[i].Time = all[i].Time.Local()            // other nodes may be in another zone
		all[i].Text = textfmt.Printable(all[i].Text) // a reason may quote a server
	}
	slices.SortStableFunc(all, func(a, b facts.Event) int { return a.Time.Compare(b.Time) })
	return all, silent
}

func (m memberNode) nodeEvents(ctx context.Context) (all []facts.Event, silent []string) {
	s := m.clusterStatus()
	var explaining sync.WaitGroup
	explaining.Go(func() { m.explainServerEvents(ctx, s) })
	theirs, silent := m.eventsOfOthers(ctx, s)
	explaining.Wait()
	all = slices.Concat(s.moveEvents(), m.nodeWatch.others.list(), m.ownEvents(s.name(s.Self.String())), theirs)
	isOrder := func(e facts.Event) bool { return e.Kind == facts.EventCommand }
	for _, e := range all {
		if isOrder(e) {
			m.moveOrders.merge(e) // an older node tells its own only when it is asked
		}
	}
	return append(slices.DeleteFunc(all, isOrder), m.moveOrders.list()...), silent
}

// Limits for showing a change with many operations. `cluster log` has all of it.
const (
	maxEventOps  = 3
	maxEventText = 200
)

func (h *Handler) settingEvents() (all []facts.Event) {
	v := h.State.View()
	changes, names := v.Changes(), h.serverNames.of(v)
	for i := range changes {
		c := &changes[i]
		by := cmp.Or(shortBy(c.By), "unknown")
		all = append(all, facts.Event{
			Time:       c.Time.Time(),
			Kind:       facts.EventSetting,
			By:         by,
			Text:       by + ": " + shortText(c, withNames(h.changedText(c, maxEventOps), c, names[i])),
			Overridden: revision.IsOverridden(c.By),
		})
	}
	return all
}

// shortChange says what a change was in one line.
func (h *Handler) shortChange(c *state.Change) string {
	return shortText(c, h.changedText(c, maxEventOps))
}

// shortText completes the changedText of c, and cuts it to maxEventText.
func shortText(c *state.Change, text string) string {
	if what, _ := cutRestore(c.By); what != "" {
		text = what + "; " + text
	}
	if len(text) > maxEventText {
		text = textfmt.Truncate(strings.ToValidUTF8(text, ""), maxEventText) + " ..."
	}
	return text + overrideText(c.By)
}

// ownEvents returns the events that only this node knows of. node is its name; empty: it is standalone.
func (h *Handler) ownEvents(node string) []facts.Event {
	problems := h.problemLog.events()
	for i := range problems {
		if e := &problems[i]; node != "" {
			e.Node = node
			e.Text += " (seen by " + node + ")"
		}
	}
	orders := slices.DeleteFunc(h.moveOrders.list(), func(e facts.Event) bool { return e.Node != node })
	return slices.Concat(h.refusalEvents(node), problems, orders, h.nodeWatch.own.list())
}

// refusalEvents returns this node's refusals: the last refused client for each service and reason.
func (h *Handler) refusalEvents(node string) (all []facts.Event) {
	for _, s := range h.State.View().Services {
		for _, r := range h.Proxy.Refusals(s.Name) {
			if r.At.IsZero() {
				continue // the time is unknown; the counters include it
			}
			e := facts.Event{
				Time:    r.At,
				Kind:    facts.EventRefusal,
				Node:    node,
				Service: s.Name,
				Client:  clientText(r.Client),
				Count:   r.Count,
				Why:     r.Reason,
			}
			e.Text = fmt.Sprintf("%s refuses %s: %s (%d so far)", s.Name, cmp.Or(e.Client, "a client"), facts.RefusalText(r.Reason), r.Count)
			if node != "" {
				e.Text += " at " + node
			}
			all = append(all, e)
		}
	}
	return all
}

// answerEvents answers askEvents.
func (h *Handler) answerEvents() ([]byte, error) {
	s := h.clusterStatus()
	return json.Marshal(h.ownEvents(s.name(s.Self.String())))
}

func (h *Handler) eventsOfOthers(ctx context.Context, s *clusterStatus) (all []facts.Event, silent []string) {
	ctx, cancel := context.WithTimeout(ctx, eventsTimeout)
	defer cancel()
	var mu sync.Mutex // guards the results
	var wait sync.WaitGroup
	for i := range s.Members {
		m := &s.Members[i]
		if m.Self || m.Role == cluster.RoleAbsent || (m.Role == cluster.RoleWitness && !m.Alive) { // a witness has no clients
			continue
		}
		if !m.Alive {
			mu.Lock()
			silent = append(silent, s.nameOf(m))
			mu.Unlock()
			continue
		}
		wait.Go(func() {
			var theirs []facts.Event
			err := h.queryJSON(ctx, m.ID.String(), askEvents, &theirs)
			mu.Lock()
			defer mu.Unlock()
			if all = append(all, theirs...); err != nil {
				h.Log.Debug("a node does not report its events", "member", s.nameOf(m), "err", err)
				silent = append(silent, s.nameOf(m))
			}
		})
	}
	wait.Wait()
	slices.Sort(silent)
	return all, silent
}
