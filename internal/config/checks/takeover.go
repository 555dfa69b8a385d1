package checks

import (
	"net"
	"net/netip"
	"slices"
	"strings"

	"pen/internal/base/inet"
	"pen/internal/config"
	"pen/internal/health"
	"pen/state"
)

// tracks finds tracked checks that can not pass.
func (c *checkRun) tracks() {
	t := c.Local.Tracking
	if c.broken || len(t.Tracks) == 0 {
		return
	}
	if len(c.Local.Virtual()) == 0 && !c.Local.HasHolder() {
		c.errorf(position{word: "track"}, "track decides which node holds the virtual addresses, and there is none: add `vip ADDRESS/LEN`")
	}
	for i, track := range t.Tracks {
		at := position{"", "track", i}
		host, _, _ := net.SplitHostPort(track.Address)
		switch {
		case i == config.MaxTracks:
			c.errorf(at, "more than %d track lines", config.MaxTracks)
		case slices.ContainsFunc(t.Tracks[:i], func(other config.Track) bool { return other.Text == track.Text }):
			c.errorf(at, "track %s is given twice", track.Text)
		case slices.ContainsFunc(c.Local.Virtual(), func(a netip.Addr) bool { return a.String() == host }):
			c.errorf(at, "track %s asks the virtual address, which a standby does not have: check the program on this node's own address", track.Text)
		case track.Check == "tcp" && strings.HasSuffix(track.Address, ":3306"):
			c.warnf(at, "MySQL counts connections that end before a login, and logs them: use track 3306 mysql")
		}
		check, err := health.ParseText(track.Check)
		if err != nil {
			continue // an interface
		}
		c.trackOfOwnPort(at, track, check)
		if check.AsksForPrimary() && t.Serve {
			c.refusef(at, "with track_all_down serve, clients reach a standby while there is no primary: remove that line")
		}
	}
}

// survive warns where `survive` has no effect. That is never an error, since such connections are
// served as without the keyword.
func (c *checkRun) survive(s *state.Service) {
	at := position{s.Name, "survive", 0}
	if !s.Survive || c.broken {
		return
	}
	if why := config.SurviveObstacle(s, &c.Local); why != "" {
		if config.ResetsClients(s, &c.Local) {
			c.warnf(at, "survive only resets the clients of a failed holder %s", why)
		}
		return
	}
	for _, pattern := range s.Routes.Patterns() {
		if to := c.View.Target(s.Routes[pattern]); to != nil && !to.Survive {
			c.warnf(at, "survive has no effect on route %s: service %s needs its own survive", pattern, to.Name)
		}
	}
}

// serveStandby finds what keeps a standby from serving a service.
func (c *checkRun) serveStandby(s *state.Service) {
	at, virtual := position{s.Name, "serve_standby", 0}, c.Local.Virtual()
	if !s.ServeStandby || c.broken || !c.Local.HasHolder() || s.Listen.Text == "" || onlyVirtual(s.Listen, virtual) {
		return
	}
	for _, to := range c.View.Reachable(s) {
		if slices.Contains(virtual, to.Source) || (to.Transparent && !to.Source.IsValid()) {
			c.errorf(at, "serve_standby: service %s has transparent or a virtual source, so its servers would reply to the holder: remove one of the two", to.Name)
		}
	}
}

func onlyVirtual(l state.Listen, virtual []netip.Addr) bool {
	return (l.Bare() && len(virtual) > 0) || slices.Contains(virtual, l.Addr.Addr())
}

// trackOfOwnPort warns of a tracked check that only the holder could pass, so that no node would
// become the holder.
func (c *checkRun) trackOfOwnPort(at position, t config.Track, check *health.Check) {
	udp := check.Network(!strings.HasPrefix(t.Address, "/")) == "udp"
	for _, s := range c.View.Services {
		if c.Local.HasHolder() && !s.ServeStandby && udp == (s.Protocol == state.UDP) && c.listensAt(s, t.Address) {
			c.warnf(at, "track %s asks pen's own service %s, which a node serves only after it has passed: add serve_standby there, or remove this line", t.Summary(), s.Name)
		}
	}
}

// listensAt reports whether a node that connects to address reaches its own service s.
func (c *checkRun) listensAt(s *state.Service, address string) bool {
	l := s.Listen
	if l.Path() != "" {
		return l.Path() == address
	}
	to, err := netip.ParseAddrPort(strings.Replace(address, "localhost:", "127.0.0.1:", 1))
	if err != nil || !s.HasPort(to.Port()) || onlyVirtual(l, c.Local.Virtual()) {
		return false
	}
	bound := l.Addr.Addr()
	own := to.Addr().IsLoopback() ||
		slices.ContainsFunc(c.Local.Peers, func(p config.Peer) bool { return p.Addr.Addr() == to.Addr() })
	return bound == to.Addr() || (own && inet.Covers(bound, to.Addr()))
}

// reachability warns about services for which a holder that is cut off from the servers keeps the
// address.
func (c *checkRun) reachability(s *state.Service) {
	holders := 0
	for _, p := range c.Local.Peers {
		if !p.Witness {
			holders++
		}
	}
	if word, ok := config.CanProbeServers(s); !ok && c.Local.HasHolder() && holders > 1 {
		c.warnf(position{s.Name, word, 0}, "%s: no other node can try these servers as the holder does, so a holder that is cut off from them keeps the address", word)
	}
}
