package checks

import (
	"fmt"
	"net/netip"
	"slices"

	"pen/internal/config"
	"pen/state"
)

// Judge returns the strict findings that the statement's command c adds to the settings, and the other
// settings that it leaves idle. An error among them refuses the command. Faults that the settings have
// already refuse nothing.
func Judge(s *config.Statement, before *state.View, c state.Command, local *config.Local) config.Report {
	after, err := before.Preview(c)
	if err != nil || len(c.Ops) == 0 {
		return nil // the change reports the error
	}
	last, now := examineState(before, local, nil), examineState(after, local, []config.Statement{*s})
	found := slices.DeleteFunc(now.findings.LenientFor(last.findings), func(f config.Finding) bool {
		isKnown := slices.ContainsFunc(last.findings, func(known config.Finding) bool { return known.What == f.What })
		isAdded := f.Strict && f.Severity == config.SeverityError
		return !isAdded && (isKnown || (!f.Idle && !f.OfServers))
	})
	if prepares(s, now) {
		for i := range found {
			if found[i].Idle {
				found[i].Severity = config.SeverityWarning
			}
		}
	}
	found = append(found, sideEffects(s, last, now)...)
	if opensList(s, before, after) {
		what := fmt.Sprintf("after this command, access list %v would admit every client that no entry matches: "+
			"first end it with `acl %[1]v deny all` or `acl %[1]v permit all`, and then remove the entry", s.List())
		found = append(found, now.finding(true, config.Pos{}, what))
	}
	if addsHiddenPermit(s, before) {
		what := fmt.Sprintf("that permit would never match, since it lies within an earlier deny of access list %v: "+
			"put it above that deny in the file, or remove the deny", s.List())
		found = append(found, now.finding(true, config.Pos{}, what))
	}
	if addsDenyToException(s, before, after) {
		found = append(found, now.finding(true, config.Pos{}, fmt.Sprintf(hiddenDeny, s.List())))
	}
	isClassic := s.IsClassic() && (len(after.Services) == 1 || s.Keyword.Name == "timeout")
	addsService := len(after.Services) > len(before.Services) // that changes nothing for the clients of the others
	if isClassic || addsService || isEmergency(s) {
		return found.Lenient()
	}
	return found
}

func examineState(v *state.View, local *config.Local, statements []config.Statement) *checkRun {
	c := &checkRun{Plan: &config.Plan{View: v, Local: *local}, positions: positionsOf(statements, v), files: local.Mentioned, declined: declinedLimits(v)}
	c.run(statements)
	return c
}

// prepares reports whether a command may come before the one that makes it act. Commands come one at a
// time, so the safe order sets a service up before it gets clients.
func prepares(s *config.Statement, c *checkRun) bool {
	own := setting{config.ServiceOrEmpty(c.View, s.Service), s.Keyword.Name, c}
	if s.Keyword.Name == "ssl_servers_ca_file" && own.ServerTLS.Mode != state.ServerTLSOff {
		return true // between `ssl_servers insecure` and `verify`
	}
	if isCAKeyword(s.Keyword.Name) && c.behindTLS[s.Service] {
		return true // ssl_client_certificate is refused without the CAs
	}
	return s.Keyword.Prepares || (s.Keyword.PerService && len(own.listeners()) == 0)
}

// addsHiddenPermit reports whether a command appends a permit that cannot match to a list in use.
func addsHiddenPermit(s *config.Statement, v *state.View) bool {
	if s.Keyword.Name != "acl" || s.No || len(s.Args) == 1 || s.AsksHits() || s.RemovesEntry() {
		return false
	}
	list := v.List(s.List())
	if list == nil || !v.IsOpenable(s.List()) || config.IsClassicList(v, s.List()) {
		return false
	}
	return slices.ContainsFunc(s.AddedEntries(), list.HidesPermit)
}

// addsDenyToException reports whether a command adds a deny that cannot match to a block list in use. Such
// a list may have others, see checkRun.hiddenDenies.
func addsDenyToException(s *config.Statement, before, after *state.View) bool {
	if s.Keyword.Name != "acl" || !after.IsOpenable(s.List()) || config.IsClassicList(after, s.List()) {
		return false
	}
	was, now := before.List(s.List()), after.List(s.List())
	return was != nil && now != nil && isBlockList(now) && now.HiddenDenies() > was.HiddenDenies()
}

// isEmergency reports whether a command takes a server or its check out, which must always work.
func isEmergency(s *config.Statement) bool {
	return s.No && slices.Contains([]string{"server", "discover", "health"}, s.Keyword.Name)
}

// sideEffects returns a finding for each other setting that clients meet without its effect after a
// command, and did not before. For an access or TLS setting the finding is strict.
func sideEffects(s *config.Statement, last, now *checkRun) (all config.Report) {
	for _, service := range now.View.Services {
		for _, k := range keywords() {
			after := setting{service, k.Name, now}
			isOwn := k.Name == s.Keyword.Name && service.Name == s.Service
			if isOwn || !k.PerService || config.HasImpliedLine(k.Name) || !after.isSet() {
				continue
			}
			why := after.whyIdleForClients(k)
			before := setting{config.ServiceOrEmpty(last.View, service.Name), k.Name, last}
			if why == "" || !before.isSet() || before.whyIdleForClients(k) != "" {
				continue
			}
			if len(before.listeners()) == 0 && after.actsElsewhere(k) { // as a line of `defaults` may
				continue
			}
			// A target's CAs cannot be removed before its ssl_client_certificate.
			isLeftOver := isCAKeyword(k.Name) && s.Keyword.Name == "ssl_client_certificate" && service.Name == s.Service
			strict := k.Guards && k.Name != "ssl_key" && !isLeftOver
			what := "after this command, " + config.InService(service.Name, k.Name+" "+why)
			if strict {
				what += "; remove that setting first, or change both in a file"
			}
			all = append(all, now.finding(strict, config.Pos{}, what))
		}
	}
	return all
}

// isSet reports whether the state shows that the setting is on.
func (s *setting) isSet() bool {
	isRules := slices.Contains([]string{"path", "header", "health_header", "divert"}, s.word)
	return (isRules || len(s.options()) > 0) && s.isOn()
}

// whyIdleForClients is whyIdle, but "" in a service that no client reaches.
func (s *setting) whyIdleForClients(k *config.Keyword) string {
	if len(s.listeners()) == 0 || s.isRepeated(k) {
		return ""
	}
	return s.whyIdle(k)
}

// actsElsewhere reports whether the setting has the same value, and an effect, in another service.
func (s *setting) actsElsewhere(k *config.Keyword) bool {
	return slices.ContainsFunc(s.all.View.Services, func(other *state.Service) bool {
		return s.isSameIn([]*state.Service{other}) && (&setting{other, s.word, s.all}).whyIdle(k) == ""
	})
}

var families = []netip.Addr{netip.IPv4Unspecified(), netip.IPv6Unspecified()}

// opensList reports whether a command takes the last permit entry from a list in use, which then admits
// the unlisted clients that it has refused.
func opensList(s *config.Statement, before, after *state.View) bool {
	if s.Keyword.Name != "acl" || config.IsClassicList(after, s.List()) || !after.IsOpenable(s.List()) {
		return false
	}
	was, is := before.List(s.List()), after.List(s.List())
	if was == nil || is == nil || !was.HasPermit() || is.HasPermit() {
		return false
	}
	return slices.ContainsFunc(families, func(zero netip.Addr) bool {
		admitted, _ := was.AdmitsUnlisted(zero)
		admits, _ := is.AdmitsUnlisted(zero)
		return admits && !admitted
	})
}
