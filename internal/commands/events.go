package commands

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"

	"pen/cluster"
	"pen/internal/facts"
	"pen/proxy"
	"pen/state"
)

// What has happened is found out when somebody asks. Moves are known to every node, and settings with who has changed them
// are in the state. Of servers each node keeps what the data plane or the state has told. Who was turned away, only the node knows
// that did it: the others are asked.

// askEvents asks a node for its refusals, as JSON.
const askEvents = "refusals"

// eventsPatience is how long who asks waits for the refusals of the other nodes.
const eventsPatience = 500 * time.Millisecond

// defaultEvents are told where nobody says how many.
const defaultEvents = 50

// events answers `events [N]`: a line for each, the newest last.
func (h *Handler) events(ctx context.Context, r request) error {
	all, silent := h.Events(ctx)
	most := defaultEvents
	if len(r.Args) > 0 {
		most = r.Args[0].Int
	}
	for _, e := range all[max(0, len(all)-most):] {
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

// Events are the last events of all nodes, the newest last. Silent are nodes of which the refusals are missing.
func (h *Handler) Events(ctx context.Context) (all []facts.Event, silent []string) {
	all = append(h.transitions.list(), h.settingEvents()...)
	if h.Node == nil {
		all = append(all, h.refusalEvents("")...)
	} else {
		s := h.clusterStatus()
		all = append(append(all, h.moveEvents(s)...), h.refusalEvents(s.name(s.Self.String()))...)
		theirs, missing := h.refusalsOfOthers(ctx, s)
		all, silent = append(all, theirs...), missing
	}
	for i := range all {
		all[i].Time = all[i].Time.Local()                        // other nodes may be in another zone
		all[i].Text = strings.Map(printableOrBlank, all[i].Text) // a reason may quote a server
	}
	slices.SortStableFunc(all, func(a, b facts.Event) int { return a.Time.Compare(b.Time) })
	return all, silent
}

func printableOrBlank(c rune) rune {
	if unicode.IsPrint(c) {
		return c
	}
	return ' '
}

func (h *Handler) moveEvents(s *clusterStatus) (all []facts.Event) {
	for _, m := range h.Node.Moves() {
		why := cmp.Or(m.Reason, "unknown")
		all = append(all, facts.Event{
			Time: m.At, Kind: facts.EventMove, Why: why,
			Text: fmt.Sprintf("from %s to %s: %s", s.formerName(m.From), s.formerName(m.To), why),
		})
	}
	return all
}

// How much is told of a change with many parts. `cluster log` has all of it.
const (
	maxEventOps  = 3
	maxEventText = 200
)

func (h *Handler) settingEvents() (all []facts.Event) {
	changes := h.State.View().Changes()
	for i := range changes {
		c := &changes[i]
		by := cmp.Or(shortBy(c.By), "unknown")
		all = append(all, facts.Event{Time: c.Time.Time(), Kind: facts.EventSetting, By: by, Text: by + ": " + h.shortChange(c)})
	}
	return all
}

// shortChange says what a change was in one line.
func (h *Handler) shortChange(c *state.Change) string {
	text := h.changedText(c, maxEventOps)
	if len(text) > maxEventText {
		text = strings.ToValidUTF8(text[:maxEventText], "") + " ..."
	}
	return text
}

// refusalEvents are who was turned away by this node: for each service and reason one, that of the last client.
func (h *Handler) refusalEvents(node string) (all []facts.Event) {
	for _, s := range h.State.View().Services {
		for _, r := range h.Proxy.Refusals(s.Name) {
			if r.At.IsZero() {
				continue // nobody knows when; the counters have it
			}
			e := facts.Event{Time: r.At, Kind: facts.EventRefusal, Node: node, Service: s.Name, Client: clientText(r.Client), Count: r.Count, Why: r.Reason}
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
	return json.Marshal(h.refusalEvents(s.name(s.Self.String())))
}

func (h *Handler) refusalsOfOthers(ctx context.Context, s *clusterStatus) (all []facts.Event, silent []string) {
	ctx, cancel := context.WithTimeout(ctx, eventsPatience)
	defer cancel()
	var mu sync.Mutex // guards the results
	var wait sync.WaitGroup
	for i := range s.Members {
		m := &s.Members[i]
		if m.Self || m.Role == "absent" || m.Role == "witness" {
			continue
		}
		if !m.Alive {
			mu.Lock()
			silent = append(silent, s.nameOf(m))
			mu.Unlock()
			continue
		}
		wait.Go(func() {
			theirs, err := h.refusalsOf(ctx, m)
			mu.Lock()
			defer mu.Unlock()
			if all = append(all, theirs...); err != nil {
				h.Log.Debug("a node does not tell whom it has refused", "member", s.nameOf(m), "err", err)
				silent = append(silent, s.nameOf(m))
			}
		})
	}
	wait.Wait()
	slices.Sort(silent)
	return all, silent
}

func (h *Handler) refusalsOf(ctx context.Context, m *cluster.MemberStatus) (all []facts.Event, err error) {
	b, err := h.Node.Query(ctx, m.ID.String(), askEvents)
	if err == nil {
		err = json.Unmarshal(b, &all)
	}
	return all, err
}

// maxServerEvents bounds how many changes of servers are remembered. The oldest go first.
const maxServerEvents = 500

// serverEvents are the last times that servers went down or came back.
type serverEvents struct {
	mu        sync.Mutex // guards the rest
	last      []facts.Event
	forgotten uint64
	down      map[serverID]bool // as it was told last
	seen      map[string][]state.Server
}

type serverID struct {
	service string
	server  int
}

func (l *serverEvents) list() []facts.Event {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.last)
}

// TransitionsKnown is how many changes of servers are remembered, and how many had to go.
func (h *Handler) TransitionsKnown() (now int, forgotten uint64) {
	l := &h.transitions
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.last), l.forgotten
}

// note remembers a transition, unless it was told already. The caller holds mu.
func (l *serverEvents) note(t *proxy.ServerTransition, at time.Time) {
	id := serverID{t.Service, t.Server}
	if l.down[id] == t.Down {
		return
	}
	if l.down == nil {
		l.down = map[serverID]bool{}
	}
	if l.down[id] = true; !t.Down {
		delete(l.down, id)
	}
	e := facts.Event{Time: at, Kind: facts.EventServer, Service: t.Service, Server: slotText(t.Server), Why: t.Reason}
	name := t.Address
	if t.Name != "" {
		name = t.Name + ", " + t.Address
	}
	word := "up"
	if t.Down {
		word = "down"
	}
	e.Text = fmt.Sprintf("%s: server %s (%s) is %s", t.Service, e.Server, name, word)
	if t.Reason != "" {
		e.Text += ": " + t.Reason
	}
	if len(l.last) >= maxServerEvents {
		l.last = slices.Delete(l.last, 0, 1)
		l.forgotten++
	}
	l.last = append(l.last, e)
}

// NoteTransition remembers what the data plane has found out.
func (h *Handler) NoteTransition(t *proxy.ServerTransition) {
	h.transitions.mu.Lock()
	defer h.transitions.mu.Unlock()
	h.transitions.note(t, time.Now())
}

// NoteView remembers what other nodes have found out of servers, as the state has it. Who has the clients alone knows it
// better, and only notes how they are.
func (h *Handler) NoteView() {
	v, now := h.State.View(), time.Now()
	h.logChanges(v)
	l := &h.transitions
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.seen == nil {
		l.seen = map[string][]state.Server{}
	}
	if len(l.seen) > len(v.Services) {
		maps.DeleteFunc(l.seen, func(name string, _ []state.Server) bool { return v.Service(name) == nil })
		maps.DeleteFunc(l.down, func(id serverID, _ bool) bool { return v.Service(id.service) == nil })
	}
	for _, s := range v.Services {
		before := l.seen[s.Name]
		if len(before) == len(s.Servers) && (len(before) == 0 || &before[0] == &s.Servers[0]) {
			continue // the servers of a view never change
		}
		l.seen[s.Name] = s.Servers
		maps.DeleteFunc(l.down, func(id serverID, _ bool) bool {
			srv := s.Server(id.server)
			return id.service == s.Name && (srv == nil || *srv == (state.Server{}))
		})
		if h.Node == nil || h.hasClientsAlone() {
			continue
		}
		for i := range s.Servers {
			srv := &s.Servers[i]
			t := proxy.ServerTransition{Service: s.Name, Server: i, Name: srv.Name, Address: endpoint(srv), Down: isDown(s, srv), Reason: cmp.Or(srv.Down.Reason, srv.Silent.Reason)}
			at := now
			if since := max(srv.Down.Since, srv.Silent.Since, srv.FailedAt); t.Down && since != 0 {
				at = since.Wall(h.Clock.At(now), now).Time()
			}
			l.note(&t, at)
		}
	}
}

// isDown reports whether a server is down by the state, which is all that nodes without clients
// know.
func isDown(s *state.Service, srv *state.Server) bool {
	return srv.Down.Since != 0 || s.Blacklist > 0 && (srv.FailedAt != 0 || srv.Silent.Since != 0)
}

// hasClientsAlone reports whether no other node has clients while this one has them.
func (h *Handler) hasClientsAlone() bool {
	self := h.Holding()
	return self.VIP && self.Role.Holds()
}
