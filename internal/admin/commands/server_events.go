package commands

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"pen/internal/admin/facts"
	"pen/internal/health"
	"pen/proxy"
	"pen/state"
)

// maxServerEvents bounds how many changes of servers are remembered. The oldest go first.
const maxServerEvents = 500

// serverEvents are the last times that servers went down or came back.
type serverEvents struct {
	mu        sync.Mutex // guards the rest
	last      []facts.Event
	forgotten uint64
	down      map[serverID]bool // as last recorded
	seen      map[string][]state.Server
	current   bool // a view with the cluster's present settings has been seen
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

// TransitionsKnown returns how many server transitions are remembered, and how many were dropped.
func (h *Handler) TransitionsKnown() (now int, forgotten uint64) {
	l := &h.transitions
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.last), l.forgotten
}

// note records a transition, unless the server is already recorded in that condition. The caller
// holds mu.
func (l *serverEvents) note(t *proxy.ServerTransition, at time.Time) {
	id := serverID{t.Service, t.Server}
	if l.down[id] == t.Down {
		return
	}
	if l.down == nil {
		l.down = map[serverID]bool{}
	}
	l.down[id] = true
	if !t.Down {
		delete(l.down, id)
	}
	e := facts.Event{
		Time:      at,
		Kind:      facts.EventServer,
		Service:   t.Service,
		Server:    slotText(t.Number),
		Why:       health.PublicReason(t.Reason),
		CheckPort: t.CheckPort,
	}
	name := t.Address
	if t.Name != "" {
		name = t.Name + ", " + t.Address
	}
	word := "up"
	if t.Down {
		word = "down"
	}
	e.Text = fmt.Sprintf("%s: server %s (%s) is %s", t.Service, e.Server, name, word)
	if e.Why != "" {
		e.Text += ": " + e.Why
	}
	if len(l.last) >= maxServerEvents {
		l.last = slices.Delete(l.last, 0, 1)
		l.forgotten++
	}
	l.last = append(l.last, e)
}

// NoteTransition records a transition that this node's data plane has detected.
func (h *Handler) NoteTransition(t *proxy.ServerTransition) {
	h.transitions.mu.Lock()
	defer h.transitions.mu.Unlock()
	h.transitions.note(t, time.Now())
}

// NoteView logs changes of settings, and records the server transitions that other nodes have
// committed to the state. The holder skips the latter: it serves all clients, so its own data plane
// knows better. What a node replays at its start gives no events: the state has no wall clock time
// for it.
func (h *Handler) NoteView() {
	ready := h.Ready() == nil // before the view, which is then no older
	v, now := h.State.View(), time.Now()
	h.logChanges(v)
	h.serverNames.of(v) // now, while the servers of a new change exist
	l := &h.transitions
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.seen == nil {
		l.seen = map[string][]state.Server{}
	}
	if l.down == nil {
		l.down = map[serverID]bool{}
	}
	if !ready {
		return
	}
	first := !l.current
	l.current = true
	if len(l.seen) > len(v.Services) {
		maps.DeleteFunc(l.seen, func(name string, _ []state.Server) bool { return v.Service(name) == nil })
		maps.DeleteFunc(l.down, func(id serverID, _ bool) bool { return v.Service(id.service) == nil })
	}
	for _, s := range v.Services {
		before := l.seen[s.Name]
		if len(before) == len(s.Servers) && (len(before) == 0 || &before[0] == &s.Servers[0]) {
			continue // same slice, and views are immutable
		}
		l.seen[s.Name] = s.Servers
		maps.DeleteFunc(l.down, func(id serverID, _ bool) bool {
			srv := s.Server(id.server)
			return id.service == s.Name && (srv == nil || *srv == (state.Server{}))
		})
		if h.kind.seesAllClients() {
			continue
		}
		for i := range s.Servers {
			srv := &s.Servers[i]
			t := proxy.ServerTransition{
				Service: s.Name,
				Server:  i,
				Number:  s.Numbers.Of(i),
				Name:    srv.Name,
				Address: endpoint(srv),
				Down:    isDown(s, srv),
				Reason:  cmp.Or(srv.Down.Reason, srv.Silent.Reason),
			}
			if first {
				if t.Down {
					l.down[serverID{s.Name, i}] = true
				}
				continue
			}
			if port := s.Health.PortFor(srv); srv.Down.Since != 0 && !srv.Path() && port != cmp.Or(srv.Port, s.Listen.Addr.Port()) {
				t.CheckPort = port
			}
			at := now
			if since := max(srv.Down.Since, srv.Silent.Since, srv.FailedAt); t.Down && since != 0 {
				at = since.Wall(h.Clock.At(now), now).Time()
			}
			l.note(&t, at)
		}
	}
}

// The state has no reason for a failed connect, so a standby asks the node that made it.

// askServerFailures asks a node for its recent events about failed servers that have a reason, as JSON.
const askServerFailures = "server failures"

// explainTime is how long a failure's reason is asked for, and how far two nodes' times of it may differ.
const explainTime = 30 * time.Second

// isFailure reports whether e, an event of serverEvents, is of a server that has gone down.
func isFailure(e *facts.Event) bool {
	text := strings.TrimSuffix(e.Text, ": "+e.Why)
	return strings.HasSuffix(text, ") is down")
}

// failures returns the failures of the last explainTime that have a reason, or those that lack one.
func (l *serverEvents) failures(withReason bool) []facts.Event {
	return slices.DeleteFunc(l.list(), func(e facts.Event) bool {
		return !isFailure(&e) || (e.Why != "") != withReason || time.Since(e.Time) > explainTime
	})
}

// explain gives each failure without a reason that of another node's event about the same server.
func (l *serverEvents) explain(theirs []facts.Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range l.last {
		e := &l.last[i]
		if e.Why != "" || !isFailure(e) {
			continue
		}
		nearest := explainTime
		for _, other := range theirs {
			if apart := other.Time.Sub(e.Time).Abs(); other.Service == e.Service && other.Server == e.Server && apart < nearest {
				nearest = apart
				e.Why = other.Why
			}
		}
		if e.Why != "" {
			e.Text += ": " + e.Why
		}
	}
}

// explainServerEvents asks the other nodes for the reasons that this node's recent failures lack.
func (h *Handler) explainServerEvents(ctx context.Context, s *clusterStatus) {
	if len(h.transitions.failures(false)) > 0 {
		h.transitions.explain(slices.Concat(askOthers[[]facts.Event](ctx, h, s, askServerFailures)...))
	}
}

// isDown reports whether a server is down according to the state, which is all that a standby
// knows.
func isDown(s *state.Service, srv *state.Server) bool {
	return srv.Down.Since != 0 || (s.Blacklist > 0 && (srv.FailedAt != 0 || srv.Silent.Since != 0))
}

// seesAllClients reports whether this node holds the addresses.
func (m memberNode) seesAllClients() bool {
	self := m.selfStatus()
	return self.VIP && self.Role.Holds()
}
