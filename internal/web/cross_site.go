package web

import (
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"time"
)

// The browser of an operator has other sites open. None of them may read or press anything here:
//
//   - A name of theirs that leads to this address is not answered: the node is called by an address, or by a name that
//     is its own.
//   - A request that another site's page has made is not answered, whatever it is.
//   - The token is in a header. Browsers add cookies by themselves, and no headers.

// policy lets the page have what it came with, and nothing else.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

// guard is before every page.
func (s *Server) guard(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", policy)
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "no-referrer")
		h.Set("Cross-Origin-Resource-Policy", "same-origin")
		if r.TLS != nil { // browsers complain of it elsewhere
			h.Set("Cross-Origin-Opener-Policy", "same-origin")
		}
		h.Set("Cache-Control", "no-store")
		s.answers.Add(1)
		mayAnswer(w)
		switch {
		case !s.settings.Load().isOwn(hostOf(r.Host)):
			s.foreign.Add(1)
			refuse(w, http.StatusMisdirectedRequest, "this node is not called so: use its address, its host name, or a name of its certificate")
		case !sameOrigin(r):
			s.foreign.Add(1)
			refuse(w, http.StatusForbidden, "not for pages of other sites")
		default:
			next.ServeHTTP(w, r)
		}
	})
}

// mayAnswer gives the peer its time to take an answer, or the next piece of one.
func mayAnswer(w http.ResponseWriter) {
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(answerTime)) // TCP has deadlines
}

// hostOf is a Host header without the port.
func hostOf(host string) string {
	if name, _, err := net.SplitHostPort(host); err == nil {
		return name
	}
	return strings.TrimSuffix(strings.TrimPrefix(host, "["), "]")
}

// isOwn reports whether a browser may call this node so. An address can not be made to lead elsewhere.
func (f *loadedSettings) isOwn(host string) bool {
	if _, err := netip.ParseAddr(host); err == nil {
		return true
	}
	host = strings.TrimSuffix(host, ".")
	if host == "" { // HTTP/1.0, as some programs speak that look whether a node is well; a browser always says it
		return true
	}
	if strings.EqualFold(host, "localhost") {
		return true
	}
	for _, name := range f.names {
		if strings.EqualFold(host, name) {
			return true
		}
	}
	return f.cert != nil && f.cert.Leaf != nil && f.cert.Leaf.VerifyHostname(host) == nil
}

// sameOrigin reports whether no other site's page has made the request. What is no browser says nothing of it.
func sameOrigin(r *http.Request) bool {
	if site := r.Header.Get("Sec-Fetch-Site"); site == "cross-site" || site == "same-site" {
		// A link that somebody follows is no request of a page: it shows the page as if it were typed.
		return r.Method == http.MethodGet && r.URL.Path == "/" && r.Header.Get("Sec-Fetch-Mode") == "navigate"
	}
	for _, origin := range r.Header.Values("Origin") {
		scheme := "http"
		if r.TLS != nil {
			scheme = "https"
		}
		u, err := url.Parse(origin)
		if err != nil || u.Scheme != scheme || !strings.EqualFold(u.Host, r.Host) {
			return false
		}
	}
	return true
}
