package commands

import (
	"bufio"
	"context"
	"fmt"
	"slices"
	"strings"

	"pen/internal/admin/replies"
	"pen/internal/config"
	"pen/state"
)

// A command without `service NAME` is about the service default. Where that is unused, the operator
// means another one: a query covers the named services, and a server is found by its name. Other
// commands are refused, since they would change nothing that a client meets.

// namesService reports whether the request begins with `service NAME`.
func (r request) namesService() bool { return strings.HasPrefix(r.Text, "service ") }

// in returns the request as if it had named s. The text changes too, since it may be forwarded.
func (r request) in(s *state.Service) request {
	named := *r.Statement
	named.Service, named.Text = s.Name, "service "+s.Name+" "+r.Text
	r.Statement = &named
	return r
}

// insteadOfDefault returns the named services if r would go to an unused default, and else none.
func (r request) insteadOfDefault(v *state.View) []*state.Service {
	d := v.Service(state.DefaultService)
	if !r.Keyword.PerService || r.namesService() || d == nil || !v.IsUnusedDefault(d) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(v.Services), func(s *state.Service) bool { return s == d })
}

// entriesOf returns the services that route or divert to s.
func entriesOf(v *state.View, s *state.Service) (all []*state.Service) {
	for _, entry := range v.Services {
		if entry.LeadsTo(s.Name) {
			all = append(all, entry)
		}
	}
	return all
}

// executeAmong carries out a request that would go to the unused default.
func (h *Handler) executeAmong(ctx context.Context, r request, named []*state.Service) error {
	switch name := r.name(); {
	case name == "client", name == "connections", name == "counters", name == "recent": // they cover all by themselves
		return h.executeIn(ctx, r)
	case name == "server" && state.CheckServerName(r.arg(0)) == nil:
		s, err := serviceOfServer(named, r)
		if err != nil {
			return replyError(r.w, err)
		}
		return h.executeIn(ctx, r.in(s))
	case name == "maintenance" && onlySite(named) != nil:
		return h.executeIn(ctx, r.in(onlySite(named)))
	case name == "servers":
		return h.queryEach(ctx, r, named, "%[2]s service %[1]s\n")
	case len(named) == 1 && ((r.Keyword.Kind == config.KindRead && name != "close") || (name == "server" && r.IsServerQuery())):
		return h.executeIn(ctx, r.in(named[0]))
	case name == "status": // it is mostly about the process
		return h.executeIn(ctx, r)
	case name == "mode", r.AsksValue():
		if h.allReplyAlike(ctx, r, named) { // scripts expect a plain value
			return h.executeIn(ctx, r.in(named[0]))
		}
		return h.queryEach(ctx, r, named, "%s: %s\n")
	}
	return replyError(r.w, fmt.Errorf("put `service NAME` before the command; services: %s", config.ServiceNames(named)))
}

// onlySite returns the one service that accepts HTTP requests for servers; nil if there are none or
// several.
func onlySite(all []*state.Service) *state.Service {
	sites := slices.DeleteFunc(slices.Clone(all), func(s *state.Service) bool {
		return s.Listen.Text == "" || !s.HTTP.Heads || (!s.HasServers() && len(s.Routes) == 0)
	})
	if len(sites) != 1 {
		return nil
	}
	return sites[0]
}

// serviceOfServer returns the only service that has the server which r names.
func serviceOfServer(all []*state.Service, r request) (*state.Service, error) {
	found := slices.DeleteFunc(slices.Clone(all), func(s *state.Service) bool {
		return s.FindServer(r.arg(0)) == state.None
	})
	switch len(found) {
	case 0:
		if r.AddsByName() && len(all) == 1 {
			return all[0], nil
		}
		if r.AddsByName() {
			return nil, fmt.Errorf("unknown server %q; to add it, put `service NAME` before the command; services: %s", r.arg(0), config.ServiceNames(all))
		}
		return nil, fmt.Errorf("unknown server %q; `servers` lists them", r.arg(0))
	case 1:
		return found[0], nil
	}
	everywhere := ""
	if len(r.Args) == 3 && r.arg(1) == "state" {
		everywhere = fmt.Sprintf("; or for all: machine %s state %s", r.arg(0), r.arg(2))
	}
	return nil, fmt.Errorf("server %q is in the services %s; name one: %s%s", r.arg(0), config.ServiceNames(found), r.in(found[0]).Text, everywhere)
}

// allReplyAlike reports whether a query has the same reply in all services.
func (h *Handler) allReplyAlike(ctx context.Context, r request, all []*state.Service) bool {
	first, _ := h.replyTo(ctx, r.in(all[0])) // an error is in the reply too
	return !slices.ContainsFunc(all[1:], func(s *state.Service) bool {
		reply, _ := h.replyTo(ctx, r.in(s))
		return reply != first
	})
}

// queryEach answers a query for each service. format gets the service's name and a line of its reply.
func (h *Handler) queryEach(ctx context.Context, r request, all []*state.Service, format string) error {
	var note replies.Object
	for _, s := range all {
		reply, err := h.replyTo(ctx, r.in(s))
		if err != nil {
			return replyError(r.w, err)
		}
		reply, note = replies.CutNote(reply)
		for line := range strings.Lines(reply) {
			fmt.Fprintf(r.w, format, s.Name, strings.TrimSuffix(line, "\n"))
		}
	}
	if text, ok := note["note"]; ok {
		fmt.Fprintln(r.w, text)
	}
	return nil
}

// replyTo carries out a request and returns the reply instead of writing it.
func (h *Handler) replyTo(ctx context.Context, r request) (string, error) {
	var b strings.Builder
	r.w = bufio.NewWriter(&b)
	err := h.executeIn(ctx, r)
	_ = r.w.Flush() // into memory
	return b.String(), err
}
