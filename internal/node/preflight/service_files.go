package preflight

import (
	"fmt"
	"path/filepath"
	"slices"

	"pen/internal/config"
	"pen/internal/host/program"
	"pen/internal/node/acme"
	"pen/proxy"
	"pen/state"
)

// tlsFiles are all of a service that its TLS files depend on.
type tlsFiles struct {
	settings state.TLS
	stored   *state.Files
}

// onceForTLSFiles returns check's result for a service that has only the TLS files of s.
func onceForTLSFiles[T any](known *results[tlsFiles, T], s *state.Service, check func(*state.Service) T) T {
	return known.of(tlsFiles{s.TLS, s.Files}, func() T {
		return check(&state.Service{Name: s.Name, Files: s.Files, TLS: s.TLS})
	})
}

// inspectFiles returns the problems with a service's certificates and other files. A running process
// ignores files that it has loaded before, and that have only become unreadable.
func inspectFiles(c *subject, s *state.Service) (all []config.Problem) {
	plain := *s
	plain.TLS = state.TLS{}
	for _, f := range slices.Concat(onceForTLSFiles(&c.tlsFaults, s, proxy.InspectFiles), proxy.InspectFiles(&plain)) {
		if c.running == nil || !c.running.NotReadable(f.Err) || !c.running.keeps(s, f.Option) {
			all = append(all, config.Problem{Keyword: f.Option.String(), Err: f.Err, Warning: f.Warning})
		}
	}
	return all
}

// keeps reports whether the process has the content of the file that an option of s names.
func (p *Process) keeps(s *state.Service, o state.Option) bool {
	was := p.View.Service(s.Name)
	switch o {
	case state.OptTLSCertificate, state.OptTLSCAFile, state.OptTLSCAPath, state.OptTLSCRLFile:
		return p.CanKeepTLS(s)
	case state.OptServerTLSCAFile:
		return was != nil && was.ServerTLS == s.ServerTLS
	case state.OptErrorPage, state.OptErrorPage502, state.OptErrorPage504:
		return was != nil && was.Get(o) == s.Get(o)
	case state.OptHealthPasswordFile:
		return was != nil && was.Health.PasswordFile == s.Health.PasswordFile
	}
	return false
}

// tlsProblems returns only the problem that keeps a service from speaking TLS. Other problems with its
// files do not stop a start. In a cluster even a TLS problem is only a warning: the node is impaired,
// but votes and can serve the other services.
func tlsProblems(c *subject, s *state.Service) []config.Problem {
	err := onceForTLSFiles(&c.tlsErrors, s, proxy.CheckTLS)
	if err == nil {
		return nil
	}
	if !s.TLS.Enabled() { // a stored site starts, with this target closed
		return []config.Problem{{Keyword: state.OptTLSClient.String(), Err: err, Strict: true}}
	}
	return []config.Problem{{Keyword: state.OptTLSCertificate.String(), Err: err, Warning: c.local.Clustered()}}
}

// changedFiles checks the files of a service that is new, or whose TLS settings or revision change.
// Problems that existed before the change do not block it.
func changedFiles(c *subject, s *state.Service) (all []config.Problem) {
	old := c.running.View.Service(s.Name)
	if old != nil && old.TLS == s.TLS && old.Files == s.Files {
		return nil
	}
	found, known := inspectFiles(c, s), map[string]bool{}
	if old != nil && len(found) > 0 {
		for _, f := range inspectFiles(c, old) {
			known[f.Err.Error()] = true
		}
	}
	for _, f := range found {
		if !f.Warning && !known[f.Err.Error()] {
			all = append(all, problem(f.Keyword, fmt.Errorf("%s: %w", f.Keyword, f.Err))...)
		}
	}
	return all
}

// changedACMERoots checks a new acme_ca_file.
func changedACMERoots(c *subject) []config.Problem {
	file := c.view.Global.ACME.CAFile
	if state.IsStored(file) && c.view.Files() != c.running.View.Files() {
		_, err := acme.ReadRoots(c.view.Files(), file)
		return problem(state.OptACMECAFile.String(), err)
	}
	if file != c.running.View.Global.ACME.CAFile {
		return problem(state.OptACMECAFile.String(), c.running.LoadRoots(file))
	}
	return nil
}

// acmeKeyProblems checks the key files of ACME. A running process checks only the files that change.
func acmeKeyProblems(c *subject) (all []config.Problem) {
	for _, use := range c.view.Global.ACME.KeyUses() {
		if p := c.running; p == nil ||
			p.View.Global.Get(use.Option()).Text() != use.File ||
			(state.IsStored(use.File) && p.View.Files() != c.view.Files()) {
			all = append(all, problem(use.Option().String(), acme.CheckKey(c.view.Files(), use))...)
		}
	}
	return all
}

// dnsHookProblems checks the program of acme_dns; in a running process only if it changes.
func dnsHookProblems(c *subject) []config.Problem {
	hook := c.view.Global.ACME.DNS.Program
	switch {
	case hook == "", c.running != nil && c.running.View.Global.ACME.DNS.Program == hook:
		return nil
	case c.running == nil:
		hook = filepath.Join(c.local.Chroot, hook)
	}
	if err := program.Check(hook); err != nil {
		return problem(state.OptACMEDNS.String(), fmt.Errorf("%v: %w", state.OptACMEDNS, err))
	}
	return nil
}

// geoIPProblems checks that geoip_db is a country database. Its lack is a fault if it admits denied clients.
func geoIPProblems(c *subject) []config.Problem {
	file := c.view.Global.GeoIPDB
	if file == "" {
		return nil
	}
	err := proxy.CheckGeoIP(file)
	if err == nil {
		return nil
	}
	opens := config.DeniesCountries(c.view)
	return []config.Problem{{
		Keyword: "geoip_db",
		Err:     fmt.Errorf("geoip_db: %w: country entries match nobody on this machine; install the database there", err),
		Strict:  opens,
		Warning: !opens,
	}}
}
