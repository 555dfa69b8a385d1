package importer

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"pen/state"
)

// sharesConnections reports whether the service for back gets `http_reuse`.
func (p *proxy) sharesConnections(back *proxy) bool {
	from := back.set["http-reuse"]
	return from != nil && from.arg(1) != "never" && p.reads
}

// requestSettings translates a backend's settings for single requests: retry-on, http-reuse, compression
// and timeout server.
func (h *haproxy) requestSettings(s *service, p, back *proxy) {
	if from := back.get("retry-on"); from != nil && from.text(1) != "conn-failure" && from.text(1) != "none" {
		h.notes.add(missing, from.at, "retry-on", "pen tries another server only after a failed connect, so clients now get the other errors: take failing servers out with `health http`")
	}
	if !p.reads {
		return
	}
	if from := back.get("http-reuse"); p.sharesConnections(back) {
		s.readRequests()
		s.say(from.at, "http_reuse")
	}
	h.compression(s, p, back)
	seconds, from := h.duration(back, "timeout server")
	if seconds == 0 {
		return
	}
	if seconds > maxResponseTimeout {
		h.notes.add(needless, from.at, "timeout server", "`response_timeout` is limited to one day: `idle_timeout` ends the wait, without status 504")
		return
	}
	s.readRequests()
	s.say(from.at, "response_timeout", strconv.Itoa(seconds))
}

// maxResponseTimeout is the largest `response_timeout`, in seconds.
const maxResponseTimeout = 24 * 3600

// requestLog gives a service of the frontend p a line for each request, if haproxy writes one.
func (h *haproxy) requestLog(s *service, p *proxy) {
	log := p.set["log"]
	if log == nil || (log.arg(1) == "global" && h.global.set["log"] == nil) || !p.http() {
		return
	}
	for _, option := range []string{"option httplog", "option httpslog"} {
		if from := p.get(option); from != nil && !s.hasKeyword("http_log") {
			s.readRequests()
			s.say(from.at, "http_log")
			h.notes.add(needless, from.at, option, "`http_log` writes keys and values, not haproxy's format")
		}
	}
}

// cookie translates the backend's `cookie` line, and reports whether the service gets a sticky cookie.
func (h *haproxy) cookie(s *service, p, back *proxy) bool {
	from := back.get("cookie")
	if from == nil || !back.http() {
		return false
	}
	if !p.reads {
		h.notes.add(danger, from.at, "cookie", onlyListenerReads)
		return false
	}
	has := func(option string) bool { return slices.Contains(from.args(2), option) }
	name := from.arg(1)
	if !has("insert") { // the application's own cookie already has this name
		name += "-server"
		level, text := danger, "pen ignores the server that the application's cookie names, and sets a cookie of its own"
		if has("prefix") || has("rewrite") {
			level, text = missing, "pen sets a cookie of its own, and passes the application's with the server name that haproxy put into it: open sessions may need a new login"
		}
		h.notes.add(level, from.at, "cookie", text)
	}
	for _, option := range []string{"maxidle", "postonly", "preserve"} {
		if has(option) {
			h.notes.add(missing, from.at, "cookie "+option, "pen sets its cookie whenever a browser gets another server, and has no such option")
		}
	}
	h.notes.add(needless, from.at, "cookie", "the cookie has other values, so each browser gets a new server once")
	s.readRequests()
	s.say(from.at, "sticky", "cookie", name)
	s.say(from.at, append([]string{"cookie_attributes"}, h.cookieAttributes(from)...)...)
	return true
}

// cookieAttributes returns the attributes that a `cookie` line gives its cookie. Of two with the same
// name the last counts, as in a browser.
func (h *haproxy) cookieAttributes(from *statement) []string {
	byName := map[string]string{"samesite": "SameSite=" + state.SameSiteUnset}
	add := func(option, text string) {
		for attribute := range strings.SplitSeq(text, ";") {
			name, _, _ := strings.Cut(strings.ToLower(strings.TrimSpace(attribute)), "=")
			if name == "" || name == "httponly" { // pen always sets HttpOnly
				continue
			}
			if parsed, err := state.ParseCookieAttributes(strings.Join(strings.Fields(attribute), "%20")); err != nil {
				h.notes.add(missing, from.at, "cookie "+option, err.Error())
			} else {
				byName[name] = parsed.String()
			}
		}
	}
	for i := 2; i < len(from.words); i++ {
		switch option, value := from.arg(i), from.arg(i+1); option {
		case "secure":
			add(option, "Secure")
			continue
		case "domain":
			add(option, "Domain="+value)
		case "attr":
			add(option, value)
		case "maxlife":
			if _, err := strconv.Atoi(value); err == nil {
				value += "s" // maxlife counts in seconds, unlike haproxy's other times
			}
			seconds, _ := parseDuration(value) // add reports 0
			add(option, "Max-Age="+strconv.Itoa(seconds))
			h.notes.add(needless, from.at, "cookie maxlife", "with Max-Age the browser expires the cookie, and keeps it across its own restarts")
		default:
			continue
		}
		i++
	}
	return slices.Sorted(maps.Values(byName))
}
