package commands

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"pen/internal/facts"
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
