package importer

import (
	"slices"
	"strconv"
)

// readsRequests reports whether the requests from the frontend p to back can be parsed. Behind a
// route that depends on the frontend alone.
func (p *proxy) readsRequests(back *proxy) bool { return p.http() || back.http() && len(p.rules) == 0 }

// sharesConnections reports whether the service for back gets `http_reuse`.
func (p *proxy) sharesConnections(back *proxy) bool {
	from := back.set["http-reuse"]
	return from != nil && from.arg(1) != "never" && p.readsRequests(back)
}

// requestSettings are those of a backend that are about single requests.
func (h *haproxy) requestSettings(s *service, p, back *proxy) {
	if !p.readsRequests(back) {
		return
	}
	if from := back.get("http-reuse"); p.sharesConnections(back) {
		s.readRequests()
		s.say(from.at, "http_reuse")
		if from.arg(1) == "safe" {
			h.notes.add(needless, from.at, "http-reuse safe", "with `http_reuse` a client's first request may use an idle connection too")
		}
	}
	seconds, from := h.duration(back, "timeout server")
	if seconds == 0 {
		return
	}
	if seconds > maxResponseTimeout {
		h.notes.add(needless, from.at, "timeout server", "`response_timeout` is a day at most: `idle_timeout` ends the wait, without status 504")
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
	if log == nil || log.arg(1) == "global" && h.global.set["log"] == nil || !p.http() {
		return
	}
	for _, option := range []string{"option httplog", "option httpslog"} {
		if from := p.get(option); from != nil && !s.hasKeyword("http_log") {
			s.readRequests()
			s.say(from.at, "http_log")
			h.notes.add(needless, from.at, option, "the lines of `http_log` have keys and values, in another format than haproxy's")
		}
	}
}

// cookie keeps browsers on their server as back does, and reports whether the service gets one.
func (h *haproxy) cookie(s *service, p, back *proxy) bool {
	from := back.get("cookie")
	if from == nil || !back.http() {
		return false
	}
	if !p.readsRequests(back) {
		h.notes.add(missing, from.at, "cookie", onlyListenerReads)
		return false
	}
	has := func(option string) bool {
		return slices.ContainsFunc(from.words[min(2, len(from.words)):], func(w word) bool { return w.text == option })
	}
	name := from.arg(1)
	if !has("insert") { // the name is that of the application's own cookie
		name += "-server"
		h.notes.add(needless, from.at, "cookie", "pen leaves the application's cookie alone, and sets one of its own beside it")
	}
	for _, option := range []string{"domain", "maxidle", "maxlife", "attr", "postonly", "preserve"} {
		if has(option) {
			h.notes.add(missing, from.at, "cookie "+option, "pen sets its cookie for one host name until the browser closes, with HttpOnly and SameSite=Lax, and has no options for it")
		}
	}
	h.notes.add(needless, from.at, "cookie", "the cookie has other values, so each browser gets a new server once")
	s.readRequests()
	s.say(from.at, "cookie", name)
	return true
}
