package config

import "pen/state"

// CanProbeServers reports whether a standby can test that it would reach the servers of a service,
// and if not, which keyword prevents it. A standby can not connect from a client's address or from
// one that only the holder has, and with DSR no node connects to the servers.
func CanProbeServers(s *state.Service) (word string, ok bool) {
	switch {
	case Direct(s):
		return "dsr_if", false
	case s.Source.IsValid():
		return "source", false
	case s.Transparent:
		return "transparent", false
	}
	return "", true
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
	if word, ok := CanProbeServers(s); !ok && c.Local.HasHolder() && holders > 1 {
		c.warnf(position{s.Name, word, 0}, "%s: no other node can try these servers as the holder does, so a holder that is cut off from them keeps the address", word)
	}
}
