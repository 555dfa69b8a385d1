package commands

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"time"

	"pen/internal/admin/doctor"
	"pen/internal/admin/facts"
	"pen/internal/config"
	"pen/state"
)

// Bounds of the search for causes, which asks name servers and the servers themselves.
const (
	maxSuspects    = 32
	suspectTimeout = 4 * time.Second
)

// A suspect is a server that has failed, or whose requests mostly do.
type suspect struct {
	*facts.Server
	service  *state.Service
	settings *state.Server
	getsHTTP bool

	cause facts.Problem // without a Kind: none was found
}

// suspects returns the failing servers for which findCause has something to try: the servers that get
// HTTP requests or are configured by a host name.
func suspects(services []facts.Service, view *state.View) (all []*suspect) {
	for i := range services {
		f, s := &services[i], view.Service(services[i].Name)
		if s == nil {
			continue
		}
		getsHTTP := getsRequests(view, s)
		for j := range f.Servers {
			v := &f.Servers[j]
			fails := isBroken(v) || (v.Condition.GetsClients() && v.Requests != nil && v.Requests.ErrorShare+v.Requests.ClientErrorShare > 0.5)
			if set := s.Server(s.Numbers.Slot(v.Number)); fails &&
				set != nil &&
				set.HasIP() &&
				(getsHTTP || config.IsHostName(set.Address)) {
				all = append(all, &suspect{Server: v, service: s, settings: set, getsHTTP: getsHTTP})
			}
		}
	}
	return all
}

func (s *suspect) findCause(ctx context.Context) {
	p := &s.cause
	p.Service, p.Server = s.service.Name, strconv.Itoa(s.Number)
	if moved := s.newAddress(ctx); moved.IsValid() {
		p.Kind, p.Text = facts.ServerMoved, fmt.Sprintf("server %s: %s has the new address %v", s.Label(), s.settings.Host, moved)
		p.Why = fmt.Sprintf("pen still connects to %v", s.settings.IP)
		p.Fix = "set `resolve 10`, to look names up every 10 seconds"
	} else if s.getsHTTP {
		if what, fix := doctor.ProtocolMismatch(ctx, s.service, s.settings); what != "" {
			p.Kind, p.Text = facts.ServerProtocol, fmt.Sprintf("server %s %s", s.Label(), what)
			p.Why = "it does not understand the requests that pen sends"
			p.Fix = fix
		}
	}
}

// newAddress returns an address of the server's name, if the name has lost the one in use and pen will
// not notice that by itself.
func (s *suspect) newAddress(ctx context.Context) netip.Addr {
	if !isBroken(s.Server) || !config.IsHostName(s.settings.Address) || s.service.Resolve > 0 || len(s.service.Discoveries) > 0 {
		return netip.Addr{}
	}
	all, err := config.LookupHost(ctx, net.DefaultResolver, s.settings.Host, []netip.Addr{s.settings.IP})
	if err != nil || len(all) == 0 || slices.Contains(all, s.settings.IP) {
		return netip.Addr{}
	}
	return all[0]
}

// addServerCauses adds to the problems of n why its servers fail. It returns what it has left out.
func addServerCauses(ctx context.Context, n *facts.Node, view *state.View) (unknown []string) {
	all := suspects(n.Services, view)
	if len(all) > maxSuspects {
		all, unknown = all[:maxSuspects], []string{fmt.Sprintf("the names and protocols of %d more failing servers", len(all)-maxSuspects)}
	}
	ctx, cancel := context.WithTimeout(ctx, suspectTimeout)
	defer cancel()
	var searching sync.WaitGroup
	for _, s := range all {
		searching.Go(func() { s.findCause(ctx) })
	}
	searching.Wait()
	for _, s := range all {
		if s.cause.Kind == "" {
			continue
		}
		// The protocol at the clients' port does not explain a failure at another one.
		explains := s.cause.Kind != facts.ServerProtocol || !failsAtCheckPort(s.Server)
		for i := range n.Problems {
			if p := &n.Problems[i]; explains && p.Service == s.cause.Service && p.Server == s.cause.Server {
				// The reason and the fix are guesses, which would now mislead.
				p.Why = ""
				p.Fix = ""
			}
		}
		n.Problems = append(n.Problems, s.cause)
	}
	return unknown
}
