package commands

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"

	"pen/internal/admin/facts"
)

// failureAdvice returns the likely cause and the remedy, if a server's failure points to a setting.
// It goes by the reason's text, since only that is replicated.
func failureAdvice(s *facts.Service, v *facts.Server) (why, fix string) {
	reason := v.Condition.Reason()
	handshake, withServerTLS := strings.CutPrefix(reason, "TLS handshake: ")
	switch {
	case !withServerTLS:
	case strings.HasPrefix(handshake, "the server speaks no TLS"):
		return "pen encrypts, and the server expects plain text", "remove `ssl_servers`, or use the server's port for TLS"
	case strings.HasPrefix(handshake, "certificate is not for"):
		return "pen expects another name than those in the server's certificate", "set `ssl_servers_name NAME`, with a name from that certificate"
	case strings.HasSuffix(handshake, "unrecognized name"):
		return "the server refuses a handshake without the name of one of its sites", "set `health_host NAME` for a check with its own TLS, or `ssl_servers_name NAME`"
	case strings.HasPrefix(handshake, "certificate signed by unknown"):
		return "pen does not know the server's CA, or the server sends no chain", "set `ssl_servers_ca_file FILE`, with the certificate of that CA"
	}
	var status int
	if _, err := fmt.Sscanf(reason, "HTTP %d instead", &status); err != nil {
		return "", ""
	}
	kind, _, _ := strings.Cut(v.Check, " ")
	otherPath := "set `health " + cmp.Or(kind, "http") + " PATH`, with a path that answers without a login or a redirect"
	switch {
	case status == http.StatusTooManyRequests && !s.SinglePrimary:
		return "the server limits the rate of the checks, or is a standby", "exempt the nodes from that limit; if only one server should pass, set `single_primary`"
	case s.Usable > 0: // the check suits other servers
	case status == http.StatusBadRequest, status == http.StatusMisdirectedRequest:
		return "the server may not accept the check's Host header", "set `health_host NAME`, with the name of the site"
	case status == http.StatusUnauthorized:
		return "the check's path needs a login", otherPath
	case status == http.StatusForbidden, status == http.StatusNotFound:
		return "the server does not serve the check's path, or not under this name", otherPath + "; or name the site with health_host"
	case status/100 == 3:
		return "the server redirects the check, and checks follow no redirect", otherPath
	}
	return "", ""
}

// failsAtCheckPort reports whether v fails a check that goes to another port than its clients.
func failsAtCheckPort(v *facts.Server) bool { return v.Condition.FailsCheck && v.CheckPort != 0 }

// addCheckPort names the port that has failed, since the text of p has only the one for clients.
func addCheckPort(p *facts.Problem, v *facts.Server) {
	if !failsAtCheckPort(v) {
		return
	}
	if p.Why != "" {
		p.Why += "; "
	}
	p.Why += fmt.Sprintf("the check goes to health_port %d", v.CheckPort)
	if !acceptsConnections(*v) {
		p.Fix = fmt.Sprintf("check that the server listens on port %d, and that the nodes can reach it", v.CheckPort)
	}
}
