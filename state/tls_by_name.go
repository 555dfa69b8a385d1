package state

import "iter"

// ByNameLevel is the state level that `passthrough` needs, and a target's own client certificates.
const ByNameLevel Level = 12

// AsksClients reports whether ssl_client_certificate is request or require.
func (t *TLS) AsksClients() bool { return t.Client != ClientCertificateOff }

// NamesCAs reports whether ssl_ca_file or ssl_ca_path is set.
func (t *TLS) NamesCAs() bool { return t.CAFile != "" || t.CAPath != "" }

// HasOwnCAs reports whether the service asks for client certificates, and names the CAs for them.
func (t *TLS) HasOwnCAs() bool { return t.AsksClients() && t.NamesCAs() }

// AsksFor reports whether a listener with these settings asks every client for a certificate from the CAs
// of a target. A target that names no CAs has those of the listener.
func (t *TLS) AsksFor(target *TLS) bool {
	return t.Enabled() &&
		t.AsksClients() &&
		isUnsetOr(target.CAFile, t.CAFile) &&
		isUnsetOr(target.CAPath, t.CAPath) &&
		isUnsetOr(target.SNIPath, t.SNIPath)
}

func isUnsetOr(file, same string) bool { return file == "" || file == same }

// SparesClientsOf reports whether a service's ssl_client_certificate leaves the clients of a listener
// without TLS alone. That is so if the listener has the setting too, as from `defaults`, unless it is
// `require` in a service that other clients reach with TLS.
func (t *TLS) SparesClientsOf(listener *TLS, isBehindTLS bool) bool {
	return !listener.Enabled() && t.Client <= listener.Client && (t.Client != ClientCertificateRequired || !isBehindTLS)
}

// OpenedOnly returns the options that are set, and that restrict clients by their requests or certificates.
func (s *Settings) OpenedOnly() (all []Option) {
	if s.TLS.AsksClients() {
		all = append(all, OptTLSClient)
	}
	if s.HTTP.BodyMax > 0 {
		all = append(all, OptBodyMax)
	}
	if s.ClientLimits.Requests.N > 0 {
		all = append(all, OptRequestRate)
	}
	return all
}

// HasUnopened reports whether IsUnopened holds for any route.
func (r Routes) HasUnopened() bool {
	for pattern, to := range r {
		if to.IsUnopened(pattern) {
			return true
		}
	}
	return false
}

// IsUnopened reports whether the route with that pattern takes clients whose bytes pen does not interpret,
// even if the listener ends TLS.
func (r Route) IsUnopened(pattern string) bool { return r.Passthrough || pattern == NonTLS }

// OpenedTargets is RouteTargets without the routes that are IsUnopened.
func (s *Service) OpenedTargets() iter.Seq[string] {
	return func(yield func(string) bool) {
		for pattern, r := range s.Routes {
			if !r.IsUnopened(pattern) && !yield(r.To) {
				return
			}
		}
		for _, d := range s.Diverts {
			if !yield(d.To) {
				return
			}
		}
	}
}

// BehindTLS returns the services that get the clients of a listener that has ended their TLS, including
// these listeners.
func (v *View) BehindTLS() map[string]bool {
	all := map[string]bool{}
	for _, s := range v.Services {
		if s.Listen.Text == "" || !s.TLS.Enabled() {
			continue
		}
		all[s.Name] = true
		for to := range s.OpenedTargets() {
			all[to] = true
		}
	}
	return all
}

// ByNameUse is a setting of a service that the previous release can store, but does not apply to the
// clients of a listener.
type ByNameUse struct {
	Listener, Service string
	Keyword, Value    string
}

// ByNameUses returns the settings that need ByNameLevel because of where they stand.
func (v *View) ByNameUses() (all []ByNameUse) {
	behindTLS := v.BehindTLS()
	for _, s := range v.Services {
		if to := s.Routes[NonTLS].To; to != "" && s.TLS.Enabled() {
			all = append(all, ByNameUse{s.Name, s.Name, "route " + NonTLS, to})
		}
		if s.Listen.Text == "" {
			continue
		}
		for _, to := range v.Reachable(s) {
			for _, o := range beyondListener(s, to, behindTLS[to.Name]) {
				all = append(all, ByNameUse{s.Name, to.Name, o.String(), to.Format(o)})
			}
		}
	}
	return all
}

// beyondListener returns the options about client certificates in which to asks for more than its
// listener does.
func beyondListener(listener, to *Service, isBehindTLS bool) (all []Option) {
	switch {
	case !to.TLS.AsksClients(), to.TLS.SparesClientsOf(&listener.TLS, isBehindTLS):
		return nil
	case !listener.TLS.Enabled():
		return []Option{OptTLSClient}
	case to.TLS.Client > listener.TLS.Client:
		all = append(all, OptTLSClient)
	}
	for _, o := range []Option{OptTLSCAFile, OptTLSCAPath, OptTLSCRLFile} {
		if !isUnsetOr(to.Get(o).Text(), listener.Get(o).Text()) {
			all = append(all, o)
		}
	}
	return all
}

// LevelFor returns the level that ops need in this state. That is RequiredLevel, or ByNameLevel if they add
// to ByNameUses.
func (v *View) LevelFor(ops []Op) Level {
	need := RequiredLevel(ops)
	if v.Level() >= ByNameLevel {
		return need
	}
	after, err := v.Preview(Command{Ops: ops})
	if err != nil {
		return need // the command changes nothing
	}
	added := map[ByNameUse]bool{}
	for _, use := range after.ByNameUses() {
		added[use] = true
	}
	for _, use := range v.ByNameUses() {
		delete(added, use)
	}
	if len(added) > 0 {
		return max(need, ByNameLevel)
	}
	return need
}
