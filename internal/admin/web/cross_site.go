package web

import (
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"time"
)

// An operator's browser has other sites open, which must not read or trigger anything here:
//
//   - Against DNS rebinding, the Host header must be an address or one of this node's own names.
//   - Against cross-site request forgery, every request made by another site's page is refused.
//   - The token travels in a header, which browsers, unlike cookies, never add by themselves.

// policy is the Content-Security-Policy: the page may load only its own resources.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

// rejectCrossSite sets the security headers and refuses foreign host names and cross-site requests.
// It wraps every route.
func (s *Server) rejectCrossSite(next http.Handler) http.Handler {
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
		extendWriteDeadline(w)
		switch {
		case !s.settings.Load().isOwnHost(hostOf(r.Host)):
			s.foreign.Add(1)
			refuse(w, http.StatusMisdirectedRequest, "unknown host name: use this node's address, its host name, or a name of its certificate")
		case !sameOrigin(r):
			s.foreign.Add(1)
			refuse(w, http.StatusForbidden, "cross-site requests are not allowed")
		default:
			next.ServeHTTP(w, r)
		}
	})
}

// extendWriteDeadline gives the peer answerTime to read a response, or the next part of one.
func extendWriteDeadline(w http.ResponseWriter) {
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(answerTime)) // TCP has deadlines
}

// hostOf is a Host header without the port.
func hostOf(host string) string {
	if name, _, err := net.SplitHostPort(host); err == nil {
		return name
	}
	return strings.TrimSuffix(strings.TrimPrefix(host, "["), "]")
}

// isOwnHost reports whether host is a valid name for this node. Any IP address is, since it can not
// be rebound by DNS.
func (f *loadedSettings) isOwnHost(host string) bool {
	if _, err := netip.ParseAddr(host); err == nil {
		return true
	}
	host = strings.TrimSuffix(host, ".")
	if host == "" { // HTTP/1.0, as some health checkers speak; browsers always send Host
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

// sameOrigin reports whether the request does not come from another site's page. Clients other than
// browsers send neither header, and pass.
func sameOrigin(r *http.Request) bool {
	if site := r.Header.Get("Sec-Fetch-Site"); site == "cross-site" || site == "same-site" {
		// Following a link to the page is allowed: it is the same as typing its URL.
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
