package dns

import (
	"fmt"
	"net/netip"

	"pen/internal/config"
	"pen/state"
)

// FillAddresses gives names that did not resolve when the files were read their last known address:
// from the settings read last (before), or else from the settings in force (have). So a DNS outage does
// not look like a change of the file. A server with no known address keeps its slot without an address;
// for a listener that is an error.
func FillAddresses(want, before, have *state.View) (*state.View, error) {
	var ops []state.Op
	for _, s := range want.Services {
		for _, sl := range Servers(s) {
			if sl.IP.IsValid() {
				continue
			}
			if ip := knownAddress(s.Name, sl, before, have); ip.IsValid() {
				ops = append(ops, state.SetServer{
					Service: s.Name, Index: sl.index, Fields: state.FieldAddress,
					Server: state.Server{Address: state.Address{Host: sl.Host, IP: ip}},
				})
			}
		}
		if l := s.Listen; l.Addr.Port() != 0 && !l.Addr.Addr().IsValid() {
			l.Addr = knownListener(s.Name, l.Text, before, have)
			if !l.Addr.IsValid() {
				return nil, fmt.Errorf("listen %s of service %s: the name has no address", l.Text, s.Name)
			}
			ops = append(ops, state.Set{Service: s.Name, Option: state.OptListen, Value: state.Bind(l)})
		}
	}
	if len(ops) == 0 {
		return want, nil
	}
	return want.Preview(state.Command{Ops: ops})
}

// KeepAddresses returns the settings of file with the addresses that its names have in now. Picking
// up changed addresses is left to `resolve` and to a reload.
func KeepAddresses(file, now *state.View) (*state.View, error) {
	var ops []state.Op
	for _, s := range file.Services {
		have := now.Service(s.Name)
		if have == nil {
			continue
		}
		for _, sl := range Servers(s) {
			if at := sl.counterpart(have); at != nil && at.Host == sl.Host && at.IP.IsValid() && at.IP != sl.IP {
				ops = append(ops, state.SetServer{
					Service: s.Name,
					Index:   sl.index,
					Fields:  state.FieldAddress,
					Server:  state.Server{Address: at.Address},
				})
			}
		}
		if have.Listen.Text == s.Listen.Text && have.Listen != s.Listen {
			ops = append(ops, state.Set{Service: s.Name, Option: state.OptListen, Value: state.Bind(have.Listen)})
		}
	}
	v, err := file.Preview(state.Command{Ops: ops})
	if err != nil {
		return nil, err
	}
	return FillAddresses(v, now, now)
}

// KeepLookups returns the settings of a backup with what lookups have found for its servers in now. A former
// address may have another owner, and a former withdrawal would take a working server out.
func KeepLookups(backup, now *state.View) (*state.View, error) {
	var ops []state.Op
	for _, s := range backup.Services {
		if s.Resolve <= 0 {
			continue
		}
		have := config.ServiceOrEmpty(now, s.Name)
		for _, sl := range Servers(s) {
			at := Server{s.Numbers.Of(sl.index), sl.Server}.counterpart(have)
			if at != nil && at.Host == sl.Host && at.IP.IsValid() && at.IP != sl.IP {
				ops = append(ops, state.SetServer{
					Service: s.Name,
					Index:   sl.index,
					Fields:  state.FieldAddress,
					Server:  state.Server{Address: at.Address},
				})
			}
		}
	}
	return backup.Preview(state.Command{Ops: ops})
}

// StillListed returns the operations that give the servers of a plan the addresses that they have in now,
// where their names still have those. So the order of a name's records moves no server.
func StillListed(plan *config.Plan, now *state.View) (ops []state.Op) {
	for _, s := range plan.View.Services {
		have := now.Service(s.Name)
		if have == nil {
			continue
		}
		for _, sl := range Servers(s) {
			at := Server{s.Numbers.Of(sl.index), sl.Server}.counterpart(have)
			if at == nil || at.Host != sl.Host || at.IP == sl.IP || !plan.Lists(s.Name, at.Address) {
				continue
			}
			ops = append(ops, state.SetServer{
				Service: s.Name,
				Index:   sl.index,
				Fields:  state.FieldAddress,
				Server:  state.Server{Address: at.Address},
			})
		}
	}
	return ops
}

// KeepLastAddresses returns the settings of a plan after StillListed, in which each server with a kept name
// also has the address that it has in now, the planner's InForce. A new server with such a name gets the
// address of another that has the name.
func KeepLastAddresses(plan *config.Plan, now *state.View) (*state.View, error) {
	ops := StillListed(plan, now)
	done := map[[2]string]bool{} // many lines may have one name
	for _, n := range plan.Unresolved {
		s := plan.View.Service(n.Service)
		key := [2]string{n.Service, n.Name}
		if s == nil || !n.Last.IsValid() || done[key] {
			continue
		}
		done[key] = true
		for _, sl := range Servers(s) {
			if sl.Host != n.Name || sl.IP.IsValid() {
				continue
			}
			address := state.Address{Host: sl.Host, IP: n.Last}
			byNumber := Server{s.Numbers.Of(sl.index), sl.Server}
			if at := byNumber.counterpart(now.Service(s.Name)); at != nil && at.Host == sl.Host && at.IP.IsValid() {
				address = at.Address
			}
			ops = append(ops, state.SetServer{
				Service: s.Name,
				Index:   sl.index,
				Fields:  state.FieldAddress,
				Server:  state.Server{Address: address},
			})
		}
	}
	if len(ops) == 0 {
		return plan.View, nil
	}
	return plan.View.Preview(state.Command{Ops: ops})
}

// counterpart returns the server of s that has the name, or else the number, of a file's server.
func (sl Server) counterpart(s *state.Service) *state.Server {
	if slot := s.FindServer(sl.Name); slot != state.None {
		return s.Server(slot)
	}
	return s.Server(s.Numbers.Slot(sl.index))
}

// knownAddress prefers the same server: several may have one host name.
func knownAddress(service string, sl Server, views ...*state.View) netip.Addr {
	for _, v := range views {
		s := v.Service(service)
		if s == nil {
			continue
		}
		if at := sl.counterpart(s); at != nil && at.Host == sl.Host && at.IP.IsValid() {
			return at.IP
		}
	}
	for _, v := range views {
		for _, s := range v.Services {
			for _, other := range Servers(s) {
				if other.Host == sl.Host && other.IP.IsValid() {
					return other.IP
				}
			}
		}
	}
	return netip.Addr{}
}

func knownListener(service, text string, views ...*state.View) netip.AddrPort {
	for _, v := range views {
		if s := v.Service(service); s != nil && s.Listen.Text == text && s.Listen.Addr.IsValid() {
			return s.Listen.Addr
		}
	}
	return netip.AddrPort{}
}
