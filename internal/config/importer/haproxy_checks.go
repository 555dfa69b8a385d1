package importer

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"pen/internal/config"
	"pen/state"
)

// checkOptions maps haproxy's options for health checks to the most similar check of pen.
var checkOptions = map[string]string{
	"httpchk": "http", "mysql-check": "mysql", "pgsql-check": "postgres", "redis-check": "redis", "smtpchk": "smtp",
	"ldap-check": "ldap", "ssl-hello-chk": "tcp", "tcp-check": "tcp", "external-check": "exec",
}

// checkSetting is the key in proxy.set for all of checkOptions, so that a later option replaces an
// earlier one.
const checkSetting = "check"

// checkRule is a line of http-check or tcp-check.
type checkRule struct {
	*statement
	section *proxy // the section that has the line
}

func (p *proxy) addCheckRule(s *statement) { p.checkRules = append(p.checkRules, checkRule{s, p}) }

// rulesOf returns the http-check or tcp-check rules that apply to a section. The rules inherited from
// its defaults are dropped if it has rules of its own, or (for http-check) its own `option httpchk`.
func (p *proxy) rulesOf(keyword string) (rules []*statement) {
	var section *proxy
	if option := p.set[checkSetting]; keyword == "http-check" && option != nil && slices.Contains(p.lines, option.at) {
		section = p
	}
	for _, r := range slices.Backward(p.checkRules) {
		if r.arg(0) == keyword && (section == nil || section == r.section) {
			rules, section = append(rules, r.statement), r.section
		}
	}
	slices.Reverse(rules)
	return rules
}

// checks writes the service's health check, if any server has `check`. pen has one check for all
// servers, so the first checked server's options count.
func (h *haproxy) checks(s *service, back *proxy, servers []backendServer) {
	first := slices.IndexFunc(servers, func(b backendServer) bool { return b.checked })
	if first < 0 {
		return
	}
	b := servers[first]
	c := check{at: b.at, words: []string{"tcp"}, tls: b.checkTLS || (b.tls && b.checkPort == 0)}
	c.wrapped = slices.ContainsFunc(servers, func(b backendServer) bool {
		return b.checkProxy ||
			((b.tls || b.proxyOut != "") && b.checksAt() == 0)
	})
	for _, o := range servers {
		if o.checked && (o.interval != b.interval || o.fastInterval != b.fastInterval || o.rise != b.rise || o.fall != b.fall) {
			h.notes.add(missing, o.at, "inter, rise, fall", checkedAlike)
		}
		if o.checked && o.checkTLS != b.checkTLS {
			h.notes.add(danger, o.at, "check-ssl", checkedAlike)
		}
	}
	if from := back.get(checkSetting); from != nil {
		c.at, c.words = from.at, []string{checkOptions[from.arg(1)]}
		if c.words[0] == "exec" {
			h.notes.add(danger, from.at, from.subject(2), lostCheck)
			return
		}
		h.request(&c, back, from)
		if text := c.leniency(from.arg(1)); text != "" {
			h.notes.add(missing, from.at, from.subject(2), text)
		}
	}
	if c.port == 0 { // no `connect` rule has named a port
		h.checkPorts(&c, b, servers)
	}
	h.checkTransport(&c, b)
	if slices.Equal(c.words, []string{"redis"}) && !c.password { // `health redis` would pass a server that demands one
		c.words = []string{"tcp", `PING\r\n`, "+PONG"}
	}
	h.checkTiming(&c, back, b)
	c.say(s)
	if config.AsksForPrimary(state.Health{Check: strings.Join(c.words, " ")}) {
		h.notes.add(needless, c.at, "check for a primary", "only one server at a time gets clients: write `no single_primary` if these are poolers of one database")
	}
	for i := range servers {
		switch o := &servers[i]; {
		case o.checked:
		case !c.onlyConnects() && isLastResort(servers, i):
			o.emergency = true
			if o.sticky {
				h.notes.add(danger, o.at, "backup", "a backup without a check becomes the `emergency` server, whose clients return when another server recovers")
			}
		default:
			c.unchecked(h.notes, o.at)
		}
	}
	h.onMarkedDown(s, servers)
}

// checkPorts sets the check's port to that of the first checked server. If the checked servers differ,
// each server gets its own `health_port`.
func (h *haproxy) checkPorts(c *check, first backendServer, servers []backendServer) {
	c.port = first.checksAt()
	c.ownPorts = slices.ContainsFunc(servers, func(b backendServer) bool { return b.checked && b.checksAt() != c.port })
	for i := 0; i < len(servers) && c.ownPorts; i++ {
		b := &servers[i]
		b.healthPort = b.checksAt()
		if b.discovered || ((b.healthPort == 0) != (c.port == 0) && (b.tls || b.checkProxy)) {
			h.notes.add(danger, b.at, "port", checkedAlike)
		}
	}
}

// isLastResort reports whether server i is a backup that gets clients only after all others.
func isLastResort(servers []backendServer, i int) bool {
	b := servers[i]
	for j, other := range servers {
		if j != i && other.backup && other.prio >= b.prio {
			return false
		}
	}
	return b.backup && !b.maintained && !b.drained
}

// checksAt returns the port at which the server is checked, or 0 if that is its own port.
func (b *backendServer) checksAt() int {
	if strconv.Itoa(b.checkPort) == b.destination {
		return 0
	}
	return b.checkPort
}

// request reads the check's request and expected response from the option from, and from the backend's
// check rules.
func (h *haproxy) request(c *check, back *proxy, from *statement) {
	switch from.arg(1) {
	case "httpchk":
		h.httpCheck(c, from, back.rulesOf("http-check"))
	case "tcp-check":
		rules := back.rulesOf("tcp-check")
		h.connectRules(c, rules)
		h.dialogue(c, rules)
	case "mysql-check", "pgsql-check":
		if from.arg(2) == "user" {
			c.user = from.arg(3)
		}
	}
}

// leniency returns a warning if the check passes servers that the given option of haproxy takes
// out, and otherwise nothing.
func (c *check) leniency(option string) string {
	const refusedUser = "a server that refuses this user gets clients now: add `health_password_file`, so that the login must succeed"
	switch kind := strings.Join(c.words, " "); {
	case option == "ssl-hello-chk": // haproxy also accepts a TLS alert, so `health tls` could take all servers out
		return "pen has no check that passes any TLS reply: `health tcp` also passes a server that does not answer, " +
			"and `health tls` needs a whole handshake, with `health_host` if the servers demand a name"
	case kind == "postgres":
		return refusedUser + ", and use `health postgres primary` to find a primary"
	case kind == "mysql" && c.user != "": // without a user, haproxy reads only the greeting
		return refusedUser + ", and name a new user with that password in `health_user`, since haproxy's has none"
	case kind == "ldap":
		return "a server that refuses an anonymous bind gets clients now: `health exec` can run your own check"
	}
	return ""
}

// failsOnExpiry is the note for a TLS check at the clients' port, where the source accepts any
// certificate.
const failsOnExpiry = "pen also takes a server out when the certificate on the clients' port has expired; `penctl doctor` reports that ahead of time"

// checkTransport compares how haproxy and pen connect for a check. pen connects to a server's own
// port as it does for clients, with TLS and PROXY header, and to any other port without them.
func (h *haproxy) checkTransport(c *check, b backendServer) {
	asClient := c.port == 0
	switch kind := c.words[0]; {
	case !c.tls:
	case kind == "http":
		c.words[0] = "https"
	case kind == "tcp":
		c.words[0] = "tls"
	case !b.tls || !asClient:
		h.notes.add(danger, b.at, "check-ssl", "this check does not begin with a TLS handshake, so it may fail on healthy servers: use `health tls`, or `health exec` with your own program")
	}
	if kind := c.words[0]; (kind == "https" || kind == "tls") && c.host != "" && (!b.tls || !asClient) {
		if c.host == "localhost" { // few certificates have that name
			c.host = ""
			h.notes.add(missing, c.at, "Host localhost", "the check sends the server's address as Host: add `health_host localhost` if the certificate is valid for that name")
		} else {
			h.notes.add(danger, c.at, "Host "+c.host, "the check fails unless the server's certificate is valid for `health_host`")
		}
	}
	switch verifies := c.tls && (b.verify == "required" || (b.verify == "" && b.caFile != "")); {
	case c.words[0] != "https" && c.words[0] != "tls":
	case asClient && !b.tls && !verifies:
		h.notes.add(needless, c.at, "check over TLS", failsOnExpiry)
	case !asClient && verifies:
		h.notes.add(needless, c.at, "check over TLS", "at `health_port`, pen does not verify the certificate: an expired one is reported, and its server stays up")
	}
	if b.checkProxy && (b.proxyOut == "" || !asClient) {
		h.notes.add(danger, b.at, "check-send-proxy", "checks have a PROXY header only with `proxy_out` and at the server's own port, so this one may fail on healthy servers: remove `health_port`, or check a port that needs no header")
	}
}

// onMarkedDown translates `on-marked-down shutdown-sessions`.
func (h *haproxy) onMarkedDown(s *service, servers []backendServer) {
	first := slices.IndexFunc(servers, func(b backendServer) bool { return b.checked && b.resetWhenDown })
	if first < 0 {
		return
	}
	s.say(servers[first].at, "on_down", "reset")
	for _, b := range servers {
		if b.checked && !b.resetWhenDown {
			h.notes.add(missing, b.at, "server", "`on_down reset` applies to all servers of a service, also to those without on-marked-down")
		}
	}
}

// connectRules takes port and TLS from the rule `connect`.
func (h *haproxy) connectRules(c *check, rules []*statement) {
	connected := false
	for _, rule := range rules {
		if rule.arg(1) != "connect" {
			continue
		}
		if connected {
			h.notes.add(danger, rule.at, rule.subject(2), lostCheck)
			continue
		}
		connected = true
		h.markTranslated(rule.at)
		for i := 2; i < len(rule.words); i++ {
			port, err := strconv.Atoi(rule.arg(i + 1))
			switch option := rule.arg(i); {
			case option == "ssl":
				c.tls = true
			case option == "port" && err == nil:
				c.port = port
				i++
			case option == "comment":
				i++
			case option == "sni":
				i++
				c.host = rule.arg(i)
			case option != "default" && option != "linger":
				h.notes.add(danger, rule.at, rule.subject(2), lostCheck)
			}
		}
	}
}

var (
	hostHeader  = regexp.MustCompile(`(?i)(?:^|\s|[r\\]n)Host:\s*([^\s:]+)`) // also after a mangled line break
	otherHeader = regexp.MustCompile(`[A-Za-z]:`)
)

// httpCheck reads `option httpchk [METHOD] [URI] [VERSION]` and the http-check rules.
func (h *haproxy) httpCheck(c *check, from *statement, rules []*statement) {
	method, path := "OPTIONS", "/"
	switch len(from.words) {
	case 2:
	case 3:
		path = from.arg(2)
	default:
		method, path = from.arg(2), from.arg(3)
		if m := hostHeader.FindStringSubmatch(from.text(4)); m != nil {
			c.host = m[1]
		}
		if !c.addHeadersAfterVersion(from.text(4)) {
			h.notes.add(danger, from.at, from.subject(2), plainRequest)
		}
	}
	h.connectRules(c, rules)
	requests := 0
	for _, rule := range rules {
		if rule.arg(1) == "send" {
			requests++
		}
	}
	var expected expectation
	for _, rule := range rules {
		h.markTranslated(rule.at)
		switch rule.arg(1) {
		case "send":
			for i := 2; i+1 < len(rule.words); i++ {
				switch value := rule.arg(i + 1); rule.arg(i) {
				case "meth":
					method = value
				case "uri":
					path = value
				case "hdr":
					i += 2
					if strings.EqualFold(value, "host") {
						c.host = rule.arg(i)
						continue
					}
					added := requests == 1 && c.addHeader(value, rule.arg(i))
					if !added {
						h.notes.add(danger, rule.at, rule.subject(2), plainRequest)
					}
				case "body", "body-lf", "uri-lf":
					h.notes.add(danger, rule.at, rule.subject(2), plainRequest)
				}
			}
		case "expect":
			if !expected.add(rule, method) {
				h.notes.add(danger, rule.at, rule.subject(3), lostCheck)
			}
		case "disable-on-404":
			h.notes.add(danger, rule.at, rule.subject(2), "no check drains a server: 404 fails the check unless it is expected, "+
				"and then the server's known clients move too; drain it with `penctl server NAME state drain`")
		case "connect", "comment", "send-state":
		default:
			h.notes.add(danger, rule.at, rule.subject(2), lostCheck)
		}
	}
	expect := expected.words()
	c.words = append([]string{"http", method, path}, expect...)
	if method == "GET" {
		c.words = append([]string{"http", path}, expect...)
	}
}

// checkTiming sets the check's intervals, timeout, rise and fall from the server b and its backend.
func (h *haproxy) checkTiming(c *check, back *proxy, b backendServer) {
	seconds := func(at *statement, text string) float64 {
		n, err := parseMicroseconds(text)
		if err != nil {
			h.notes.mistake(at.at, "%v", err)
			return 0
		}
		return min(max(float64(n)/1e6, 0.1), 3600)
	}
	c.interval = seconds(b.from, b.interval)
	c.timeout = c.interval // as in haproxy without `timeout check`
	if from := back.get("timeout check"); from != nil {
		c.timeout = seconds(from, from.arg(2))
		if c.isBareTCP() { // `timeout check` begins after the connect
			c.timeout = c.interval
			if connect := back.set["timeout connect"]; connect != nil {
				c.timeout = min(c.timeout, seconds(connect, connect.arg(2)))
			}
		}
	}
	c.fast = seconds(b.from, cmp.Or(b.fastInterval, b.interval))
	c.rise = b.rise
	c.fall = b.fall
}
