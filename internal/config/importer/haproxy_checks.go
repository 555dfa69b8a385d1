package importer

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// checkOptions say what is asked, with the check of pen that asks the same.
var checkOptions = []struct{ option, check string }{
	{"option httpchk", "http"},
	{"option mysql-check", "mysql"},
	{"option pgsql-check", "postgres"},
	{"option redis-check", "redis"},
	{"option smtpchk", "smtp"},
	{"option ldap-check", "ldap"},
	{"option ssl-hello-chk", "tls"},
	{"option tcp-check", "tcp"},
	{"option external-check", ""},
}

// checks says how servers are checked, if any of them is.
func (h *haproxy) checks(s *service, back *proxy, servers []backendServer) {
	first := slices.IndexFunc(servers, func(b backendServer) bool { return b.checked })
	if first < 0 {
		return
	}
	b := servers[first]
	c := check{at: b.at, words: []string{"tcp"}, port: b.checksAt()}
	for _, o := range servers {
		if o.checked && o.checksAt() != c.port {
			h.notes.add(missing, o.at, "port", "all servers of a service are checked at one port, or each at its own")
			c.port = 0
		}
		if o.checked && (o.interval != b.interval || o.rise != b.rise || o.fall != b.fall) {
			h.notes.add(missing, o.at, "inter, rise, fall", checkedAlike)
		}
	}
	for _, o := range checkOptions {
		if from := back.get(o.option); from != nil {
			c.at, c.words = from.at, []string{o.check}
			if h.request(&c, back, from, b); c.words == nil {
				return
			}
			break
		}
	}
	if b.destination == "3306" && c.words[0] == "tcp" { // it blocks those who only connect
		c.words = []string{"mysql"}
	}
	h.checkTiming(&c, back, b)
	c.say(s)
}

// checksAt is the port of the checks, if it is not the server's.
func (b *backendServer) checksAt() int {
	if strconv.Itoa(b.checkPort) == b.destination {
		return 0
	}
	return b.checkPort
}

// request reads what is asked and what the answer has to be.
func (h *haproxy) request(c *check, back *proxy, from *statement, b backendServer) {
	switch c.words[0] {
	case "http":
		h.httpCheck(c, back, from, b)
	case "tcp":
		if h.connectRules(c, back) {
			c.words = []string{"tls"}
		}
		for _, rule := range back.checkRules {
			text := rule.text(1)
			switch {
			case strings.HasPrefix(text, "connect"), strings.HasPrefix(text, "comment"):
				h.markTranslated(rule.at)
			case strings.HasPrefix(text, "send PING"), strings.Contains(text, "+PONG"):
				h.markTranslated(rule.at)
				c.words = []string{"redis"}
			default:
				h.notes.add(missing, rule.at, "tcp-check", lostCheck)
			}
		}
	case "":
		h.notes.add(missing, from.at, from.subject(2), lostCheck)
		c.words = nil
	}
}

// connectRules takes the port from the rule `connect`, and reports whether that asks for TLS.
func (h *haproxy) connectRules(c *check, back *proxy) (tls bool) {
	connected := false
	for _, rule := range back.checkRules {
		if rule.arg(1) != "connect" {
			continue
		}
		if connected {
			h.notes.add(missing, rule.at, rule.subject(2), lostCheck)
			continue
		}
		connected = true
		for i := 2; i < len(rule.words); i++ {
			port, err := strconv.Atoi(rule.arg(i + 1))
			switch option := rule.arg(i); {
			case option == "ssl":
				tls = true
			case option == "port" && err == nil:
				c.port = port
				i++
			case option == "sni":
				i++
				c.host = rule.arg(i)
			case option != "default" && option != "linger":
				h.notes.add(missing, rule.at, rule.subject(2), lostCheck)
			}
		}
	}
	return tls
}

const plainRequest = "a check sends no body, and of your headers only Host: if the servers need more, `health exec` can ask a program of yours"

var (
	hostHeader  = regexp.MustCompile(`(?i)Host:\s*([^\s:]+)`)
	otherHeader = regexp.MustCompile(`[A-Za-z]:`)
)

// httpCheck reads `option httpchk [METHOD] [URI] [VERSION]` and the http-check rules.
func (h *haproxy) httpCheck(c *check, back *proxy, from *statement, b backendServer) {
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
		if otherHeader.MatchString(hostHeader.ReplaceAllString(from.text(4), "")) {
			h.notes.add(missing, from.at, from.subject(2), plainRequest)
		}
	}
	kind := "http"
	if h.connectRules(c, back) || b.tls || b.checkTLS {
		kind = "https"
	}
	var status, body []string
	for _, rule := range back.checkRules {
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
					if strings.EqualFold(value, "host") {
						c.host = rule.arg(i + 2)
					} else {
						h.notes.add(missing, rule.at, rule.subject(2), plainRequest)
					}
				case "body", "body-lf", "uri-lf":
					h.notes.add(missing, rule.at, rule.subject(2), plainRequest)
				}
			}
		case "expect":
			switch words, ok := expectation(rule); {
			case ok && words[0] == "body" && body == nil:
				body = words
			case ok && words[0] != "body" && status == nil:
				status = words
			default:
				h.notes.add(missing, rule.at, rule.subject(3), lostCheck)
			}
		case "connect", "comment", "send-state":
		default:
			h.notes.add(missing, rule.at, rule.subject(2), lostCheck)
		}
	}
	if c.host == "localhost" {
		c.host = ""
	}
	expect := slices.Concat(status, body)
	c.words = append([]string{kind, method, path}, expect...)
	if method == "GET" {
		c.words = append([]string{kind, path}, expect...)
	}
}

// expectation reads `http-check expect status 200` and `expect string TEXT`.
func expectation(rule *statement) ([]string, bool) {
	i := 2
	for i+1 < len(rule.words) && slices.Contains([]string{"min-recv", "comment", "ok-status", "error-status", "tout-status", "on-success", "on-error", "status-code"}, rule.arg(i)) {
		i += 2
	}
	switch value := rule.arg(i + 1); rule.arg(i) {
	case "status":
		return strings.Split(value, ","), value != ""
	case "rstatus": // mostly a range such as ^2 or (2|3)[0-9][0-9]
		var all []string
		pattern, err := regexp.Compile(value)
		for class := 2; class <= 5 && err == nil; class++ {
			if pattern.MatchString(strconv.Itoa(class*100)) && pattern.MatchString(strconv.Itoa(class*100+99)) {
				all = append(all, strconv.Itoa(class*100)+"-"+strconv.Itoa(class*100+99))
			}
		}
		return all, len(all) > 0
	case "string":
		return []string{"body", escapeText(value)}, value != ""
	}
	return nil, false
}

// checkTiming reads how often and how long it is asked.
func (h *haproxy) checkTiming(c *check, back *proxy, b backendServer) {
	seconds := func(at *statement, text string) float64 {
		n, err := parseMicroseconds(text)
		if err != nil {
			h.notes.mistake(at.at, "%v", err)
			return 0
		}
		return min(max(float64(n)/1e6, 0.1), 3600)
	}
	if b.interval != "" {
		c.interval = seconds(b.from, b.interval)
	}
	if from := back.get("timeout check"); from != nil {
		c.timeout = seconds(from, from.arg(2))
	}
	for _, pair := range []struct {
		text string
		to   *int
	}{{b.rise, &c.rise}, {b.fall, &c.fall}} {
		if n, err := strconv.Atoi(pair.text); err == nil {
			*pair.to = min(n, 1000)
		} else if pair.text != "" {
			h.notes.mistake(b.at, "rise and fall: %q is no number", pair.text)
		}
	}
}
