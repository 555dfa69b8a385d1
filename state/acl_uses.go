package state

import "slices"

// Lists returns the access lists that s names, except tarpit_acl, and except the lists of the emergency
// and the abuse server, which have no effect. It may contain duplicates and NoList.
func (s *Service) Lists() []List {
	return append(s.OpenableLists(), s.HTTP.ClientFrom.Proxies)
}

// OpenableLists returns the Lists whose answer for unlisted clients counts. That leaves out the list of
// client_from, which trusts only the proxies that an entry permits.
func (s *Service) OpenableLists() []List {
	all := []List{s.ClientACL, s.ProxyIn, s.ClientLimits.Exempt, s.HTTP.Maintenance.Except}
	for _, r := range s.Restrictions {
		if r.Kind == RestrictACL {
			all = append(all, r.List())
		}
		if r.When.Client != "" {
			all = append(all, r.When.List())
		}
	}
	for i := range s.Servers {
		all = append(all, s.Servers[i].ACL)
	}
	return all
}

// IsOpenable reports whether l is among the OpenableLists of a service.
func (v *View) IsOpenable(l List) bool {
	return slices.ContainsFunc(v.Services, func(s *Service) bool { return slices.Contains(s.OpenableLists(), l) })
}
