package dns

import (
	"net/netip"
	"slices"

	"pen/internal/config"
	"pen/state"
)

// Server is a server that is given by a name.
type Server struct {
	index int
	*state.Server
}

// Servers are the servers of s that an operator has given by names.
func Servers(s *state.Service) (all []Server) {
	add := func(i int) {
		if v := s.Server(i); v != nil && config.IsHostName(v.Address) && !s.Discovered(i) {
			all = append(all, Server{i, v})
		}
	}
	for i := range s.Servers {
		add(i)
	}
	add(state.Emergency)
	add(state.Abuse)
	return all
}

// groupByName groups the slots by name and port, in order. The emergency and abuse servers each
// form their own group, so they may share an address with other servers.
func groupByName(slots []Server) (all [][]Server) {
	type key struct {
		host  string
		port  uint16
		index int // negative for the emergency and abuse servers, otherwise 0
	}
	at := map[key]int{}
	for _, sl := range slots {
		k := key{sl.Host, sl.Port, min(sl.index, 0)}
		if _, known := at[k]; !known {
			at[k] = len(all)
			all = append(all, nil)
		}
		all[at[k]] = append(all[at[k]], sl)
	}
	return all
}

// assignAddrs distributes the addresses of a name, of which there is at least one, over the servers
// with that name and port. A server keeps its address if it is still listed, and servers get
// distinct addresses while there are enough. New addresses are assigned in sorted order, the
// server's current family first, so DNS round robin changes nothing.
func assignAddrs(group []Server, addrs []netip.Addr) []netip.Addr {
	to := make([]netip.Addr, len(group))
	taken := map[netip.Addr]bool{}
	for i, sl := range group {
		if slices.Contains(addrs, sl.IP) && !taken[sl.IP] {
			to[i], taken[sl.IP] = sl.IP, true
		}
	}
	for i, sl := range group {
		if to[i].IsValid() {
			continue
		}
		order := slices.SortedFunc(slices.Values(addrs), func(a, b netip.Addr) int {
			if mine := sl.IP.Is4(); a.Is4() != b.Is4() && sl.HasIP() {
				if a.Is4() == mine {
					return -1
				}
				return 1
			}
			return a.Compare(b)
		})
		free := slices.IndexFunc(order, func(a netip.Addr) bool { return !taken[a] })
		switch {
		case free >= 0:
			to[i], taken[order[free]] = order[free], true
		case slices.Contains(addrs, sl.IP):
			to[i] = sl.IP
		default:
			to[i] = order[0]
		}
	}
	return to
}
