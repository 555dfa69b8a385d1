package checks

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"pen/internal/config"
	"pen/state"
)

// list checks a reference to an access list. List 0 is the default and may be empty.
func (c *checkRun) list(at position, what string, l state.List) {
	list := c.View.List(l)
	c.listExists(at, what, l, "be let in")
	switch {
	case l.Name == "" && list == nil:
		c.warnf(at, "%s %d: there are lists 0 to %d, and those with names", what, l.Number, state.ACLs-1)
	case l != state.Numbered(0) && list != nil && len(list.Entries) == 0:
		opens := at.word != "control_acl" && !config.IsClassicList(c.View, l) && !c.broken
		c.reportf(opens, at, "access list %v is empty, so it permits everybody: give it an entry, or name list 0", l)
	}
}

// listExists reports a reference to a named list that does not exist. nobody completes the message
// "and nobody would ...".
func (c *checkRun) listExists(at position, what string, l state.List, nobody string) {
	if l.Name != "" && c.View.List(l) == nil && !c.broken {
		c.errorf(at, "%s %v: there is no access list of that name, and nobody would %s", what, l, nobody)
	}
}

// lists checks the access lists and the references to them.
func (c *checkRun) lists() {
	for _, s := range c.View.Services {
		c.list(position{s.Name, "client_acl", 0}, "client_acl", s.ClientACL)
	}
	c.list(position{"", "control_acl", 0}, "control_acl", c.View.Global.ControlACL)
	for i := range c.View.ACL {
		c.listEntries(state.Numbered(i))
	}
	for _, l := range c.View.Named {
		c.listEntries(state.List{Name: l.Name})
	}
}

// countries checks the countries of a list.
func (c *checkRun) countries(l state.List, entries []state.ACLEntry) {
	seen := map[string]bool{}
	for i := range entries {
		code := entries[i].Country
		if code == "" || seen[code] {
			continue
		}
		seen[code] = true
		if what := countryWarning(code); what != "" {
			c.warnf(listPosition(l), "access list %v: country %s %s", l, code, what)
		}
	}
	if len(seen) > 0 && c.View.Global.GeoIPDB == "" {
		c.reportf(c.isUsed(l), listPosition(l), "access list %v: country entries match nobody without a database: name one with `geoip_db FILE`", l)
	}
}

// Unlisted clients get the opposite of a list's last entry, so appending a deny to an allow list admits
// everybody else. Nothing tells such a list from a block list with exceptions, so its author has to say
// which it is. The messages name no entry, so that commands can go on changing a list that is stored
// like this.

// listEntries reports a list whose entries do not act as they read.
func (c *checkRun) listEntries(l state.List) {
	list := c.View.List(l)
	c.countries(l, list.Entries)
	if !list.HasPermit() {
		return
	}
	if uses := openableUses(c.View, l); uses > 0 && !isDecided(list, c.seesIPv6(l)) {
		c.listFault(l, uses, "access list %v has a permit and ends with a deny, so it may admit every client: put the deny entries first, "+
			"or end the list with `acl %[1]v deny all` or `acl %[1]v permit all`; `penctl ban` blocks one client")
	}
	if hidden := list.HiddenDenies(); hidden > 0 && c.isUsed(l) {
		c.hiddenDenies(l, hidden)
	}
}

const hiddenDeny = "access list %v has a deny that never matches, since it lies within an earlier permit: " +
	"put it above that permit in the file, or use `penctl ban`"

// hiddenDenies reports that number of deny entries within a permit. In a block list that is put together from
// several files, they are no fault: its permits are there to overrule whatever a downloaded part names.
func (c *checkRun) hiddenDenies(l state.List, n int) {
	if isBlockList(c.View.List(l)) && !c.isFromOneFile(l) {
		c.warnf(listPosition(l), hiddenDeny, l)
		return
	}
	c.listFault(l, n, hiddenDeny)
}

// isBlockList reports whether a list ends by permitting all other clients, and does not do so before a deny.
func isBlockList(list *state.ACL) bool {
	first := slices.IndexFunc(list.Entries, func(e state.ACLEntry) bool { return e.Permit && e.Mask.IsUnspecified() })
	return first >= 0 && !slices.ContainsFunc(list.Entries[first:], func(e state.ACLEntry) bool { return !e.Permit })
}

// isFromOneFile reports whether the lines of a list are at hand, and all in the same file.
func (c *checkRun) isFromOneFile(l state.List) bool {
	files := map[string]bool{}
	for _, s := range c.writers {
		if s.Keyword.Name == "acl" && s.Context != config.InControl && s.List() == l {
			files[s.Pos.File] = true
		}
	}
	return len(files) == 1
}

// listFault adds one finding for a number of lines that have the same fault. format gets the list.
func (c *checkRun) listFault(l state.List, lines int, format string) {
	f := c.finding(!config.IsClassicList(c.View, l), c.positions[listPosition(l)], fmt.Sprintf(format, l))
	f.Further = lines - 1
	c.findings = append(c.findings, f)
}

// openableUses counts the settings that admit the list's unlisted clients. Those of list 0 count as one,
// since each new service and server has it.
func openableUses(v *state.View, l state.List) (n int) {
	for _, s := range v.Services {
		n += len(slices.DeleteFunc(s.OpenableLists(), func(other state.List) bool { return other != l }))
	}
	if l == state.Numbered(0) {
		return min(n, 1)
	}
	return n
}

// isDecided reports whether a list ends with a permit, or with a deny of all remaining clients.
func isDecided(list *state.ACL, seesIPv6 bool) bool {
	last := list.Entries[len(list.Entries)-1]
	admits4, states4 := list.AdmitsUnlisted(netip.IPv4Unspecified())
	admits6, states6 := list.AdmitsUnlisted(netip.IPv6Unspecified())
	coversAll := last.Mask.IsUnspecified() && states4 && (states6 || !seesIPv6)
	return last.Permit || (coversAll && (!admits4 || !admits6))
}

// isUsed reports whether a setting names the list.
func (c *checkRun) isUsed(l state.List) bool {
	return c.View.Global.ControlACL == l ||
		slices.ContainsFunc(c.View.Services, func(s *state.Service) bool { return s.Tarpit == l || slices.Contains(s.Lists(), l) })
}

// unusedLists reports a list that stands inside a service, as if that applied it, and that nothing uses.
func (c *checkRun) unusedLists(statements []config.Statement) {
	seen := map[state.List]bool{}
	for i := range statements {
		s := &statements[i]
		addsEntry := s.Keyword.Name == "acl" && !s.No && len(s.Args) > 1
		if !addsEntry || s.Context != config.InFile || s.Service == state.DefaultService || seen[s.List()] {
			continue
		}
		seen[s.List()] = true
		if !c.isUsed(s.List()) && !c.broken {
			c.addIdleGuard(s.Pos, fmt.Sprintf("access list %v is not used: add `client_acl %[1]v`, or move a spare list above the services", s.List()))
		}
	}
}

// seesIPv6 reports whether the list decides about clients with IPv6 addresses.
func (c *checkRun) seesIPv6(l state.List) bool {
	return slices.ContainsFunc(c.View.Services, func(s *state.Service) bool {
		return slices.Contains(s.OpenableLists(), l) && slices.ContainsFunc((&setting{Service: s, all: c}).listeners(), c.hasIPv6Clients)
	})
}

// hasIPv6Clients reports whether a client with an IPv6 address can come through the listener of s,
// directly or through a proxy.
func (c *checkRun) hasIPv6Clients(s *state.Service) bool {
	return s.Listen.Addr.Addr().Is6() ||
		(s.Listen.Bare() && slices.ContainsFunc(c.Local.Virtual(), netip.Addr.Is6)) ||
		s.HTTP.ClientFrom.Header != "" || !s.ProxyIn.None()
}

// countries are the codes of ISO 3166-1, and XK, which databases have for Kosovo.
const countries = " AD AE AF AG AI AL AM AO AQ AR AS AT AU AW AX AZ BA BB BD BE BF BG BH BI BJ BL BM BN BO BQ BR BS BT BV BW BY BZ" +
	" CA CC CD CF CG CH CI CK CL CM CN CO CR CU CV CW CX CY CZ DE DJ DK DM DO DZ EC EE EG EH ER ES ET FI FJ FK FM FO FR" +
	" GA GB GD GE GF GG GH GI GL GM GN GP GQ GR GS GT GU GW GY HK HM HN HR HT HU ID IE IL IM IN IO IQ IR IS IT JE JM JO JP" +
	" KE KG KH KI KM KN KP KR KW KY KZ LA LB LC LI LK LR LS LT LU LV LY MA MC MD ME MF MG MH MK ML MM MN MO MP MQ MR MS MT MU MV MW MX MY MZ" +
	" NA NC NE NF NG NI NL NO NP NR NU NZ OM PA PE PF PG PH PK PL PM PN PR PS PT PW PY QA RE RO RS RU RW" +
	" SA SB SC SD SE SG SH SI SJ SK SL SM SN SO SR SS ST SV SX SY SZ TC TD TF TG TH TJ TK TL TM TN TO TR TT TV TW TZ" +
	" UA UG UM US UY UZ VA VC VE VG VI VN VU WF WS XK YE YT ZA ZM ZW "

// countryTypos maps common wrong codes to the right ones.
var countryTypos = map[string]string{
	"UK": "GB", "EN": "GB", "EL": "GR", "SU": "RU",
	"YU": "RS", "CS": "RS", "TP": "TL", "ZR": "CD", "BU": "MM",
}

// countryWarning returns a warning for an unknown country code, else "". It is not an error: older
// databases have codes such as EU and AP, and lists written for the original may use them.
func countryWarning(code string) string {
	switch {
	case strings.Contains(countries, " "+code+" "):
		return ""
	case countryTypos[code] != "":
		return "is not a country code, did you mean " + countryTypos[code] + "?"
	}
	return "is not a country code (ISO 3166-1)"
}

// clientFrom reports a client_from that would trust no peer, or every peer, or that would refuse all visitors.
func (c *checkRun) clientFrom(s *state.Service) {
	from, at := s.HTTP.ClientFrom, position{s.Name, "client_from", 0}
	permits := func(e state.ACLEntry) bool { return e.Permit }
	permitsAll := func(e state.ACLEntry) bool { return e.Permit && e.Mask.IsUnspecified() }
	switch entries := config.EntriesOf(c.View, from.Proxies); {
	case c.broken || s.Listen.Text == "" || !s.HTTP.Heads || from.Header == "":
	case !slices.ContainsFunc(entries, permits):
		c.errorf(at, "client_from needs an access list with a permit entry: acl %v permit ADDRESS", from.Proxies)
	case slices.ContainsFunc(entries, permitsAll):
		c.warnf(at, "access list %v permits every address, so a client can claim any address in %s", from.Proxies, from.Header)
	case s.ClientACL == from.Proxies:
		c.warnf(at, "client_acl %v applies to the address in %s, so the visitors of these proxies get status 403: "+
			"to admit only the proxies, use a firewall or ssl_client_certificate", from.Proxies, from.Header)
	}
}

// clientLimits reports a limit that limits nothing, and an exemption list that exempts every client.
func (c *checkRun) clientLimits(s *state.Service) {
	l := &s.ClientLimits
	exempt := position{s.Name, "client_exempt_acl", 0}
	limited := l.Any() || s.LimitsRequests()
	if !l.Exempt.None() {
		c.listExists(exempt, "client_exempt_acl", l.Exempt, "be without limits")
		if list := c.View.List(l.Exempt); list != nil && len(list.Entries) == 0 && limited {
			c.refusef(exempt, "access list %v is empty, so it permits everybody, and nobody has limits: add entries, or remove client_exempt_acl", l.Exempt)
		}
	}
	if limited && c.hasConnMax(s) && l.ConnMax >= s.ConnMax {
		c.warnf(position{s.Name, "client_conn_max", 0}, "client_conn_max %d: one client can take all %d connections of the service", l.ConnMax, s.ConnMax)
	}
}

// proxyHeader checks the PROXY protocol settings: invalid combinations, and lists that let any
// client claim any address.
func (c *checkRun) proxyHeader(s *state.Service) {
	if s.Protocol == state.UDP && s.ProxyOut == state.ProxyV1 {
		c.errorf(position{s.Name, "proxy_out", 0}, "proxy_out v1 is for protocol tcp: with datagrams each one begins with a header of version 2, use proxy_out v2")
	}
	if s.ProxyIn.None() {
		return
	}
	at := position{s.Name, "proxy_in", 0}
	c.listExists(at, "proxy_in", s.ProxyIn, "be believed")
	if list := c.View.List(s.ProxyIn); list != nil && len(list.Entries) == 0 && s.Listen.Path() == "" {
		c.warnf(at, "access list %v is empty, so every client must send a PROXY header, and can claim any address", s.ProxyIn)
	}
}

// maintenance reports a maintenance that would keep no client out.
func (c *checkRun) maintenance(s *state.Service) {
	at, m := position{s.Name, "maintenance", 0}, s.HTTP.Maintenance
	if m.On && !m.Except.None() && len(config.EntriesOf(c.View, m.Except)) == 0 && !c.broken {
		c.errorf(at, "maintenance except %v needs an access list with entries: acl %[1]v permit ADDRESS", m.Except)
	}
}

func (c *checkRun) hasEntries(l state.List) bool {
	list := c.View.List(l)
	return list != nil && len(list.Entries) > 0
}
