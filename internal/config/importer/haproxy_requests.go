package importer

import (
	"regexp"
	"strings"
)

// httpRequest takes a rule about requests over, where pen has something like it.
func (p *proxy) httpRequest(s *statement) {
	switch action := s.arg(1); {
	case refuses[action], action == "allow":
		p.accessRule(s)
	case action == "redirect":
		p.redirect(s)
	case strings.HasPrefix(action, "set-header"), strings.HasPrefix(action, "add-header"):
		p.header(s, s.arg(2))
	case action == "auth":
		p.note(missing, s.at, s.subject(2), noAuth)
	case strings.HasPrefix(action, "track-sc"), strings.HasPrefix(action, "sc-"):
		p.note(missing, s.at, s.subject(2), noRates)
	case strings.HasPrefix(action, "capture"), strings.HasPrefix(action, "set-log-level"):
		p.note(needless, s.at, s.subject(2), noLog)
	case action == "use-service" && s.arg(2) == "prometheus-exporter":
		p.h.notes.add(missing, s.at, s.arg(2), "`metrics PORT` gives figures to Prometheus, under other names")
		p.stats = true
	case action == "return":
		p.note(missing, s.at, s.subject(2), noAnswer)
	default:
		p.note(missing, s.at, s.subject(2), noChange)
	}
}

// header takes a header over that tells servers about their clients: `http` gives it.
func (p *proxy) header(s *statement, name string) {
	switch strings.ToLower(strings.TrimSuffix(name, ":")) {
	case "x-forwarded-proto", "x-forwarded-for":
		if p.set["option forwardfor"] == nil {
			p.set["option forwardfor"] = s
			return
		}
		p.note(needless, s.at, name, "`http` gives it")
	default:
		p.note(missing, s.at, s.subject(3), noChange)
	}
}

// oldHeader is reqadd, of versions before 2.1.
func (p *proxy) oldHeader(s *statement) {
	name, _, _ := strings.Cut(s.arg(1), ":")
	p.header(s, name)
}

var plainRedirect = regexp.MustCompile(`redirect( code \d+)? scheme https( code \d+)?( (if ! ?|unless )\{ ssl_fc \})?$`)

// redirect takes a redirection: one that sends everybody from HTTP to HTTPS means that nobody is
// served without TLS.
func (p *proxy) redirect(s *statement) {
	text := s.text(0)
	_, condition, conditional := strings.Cut(text, " if ")
	if !conditional {
		_, condition, conditional = strings.Cut(text, " unless ")
	}
	toHTTPS := strings.Contains(text, "scheme https") || strings.Contains(text, "location https://") || strings.Contains(text, "prefix https://")
	if toHTTPS && (!conditional || strings.Contains(condition, "ssl_fc") || strings.Contains(condition, "dst_port")) {
		p.redirects = append(p.redirects, s)
		if !plainRedirect.MatchString(text) {
			p.note(missing, s.at, "redirect", "`redirect https [PORT]` sends all clients without TLS to the same URL: `route` and `acme_dir` make exceptions, a web server does the rest")
		}
		return
	}
	p.note(missing, s.at, "redirect", noAnswer)
}

// errorFile is only a loss if somebody has made the page: the others are what haproxy sends anyway.
func (p *proxy) errorFile(s *statement) {
	severity := missing
	if strings.HasPrefix(s.arg(2), "/etc/haproxy/errors/") || strings.HasPrefix(s.arg(2), "/usr/local/etc/haproxy/errors/") {
		severity = needless
	}
	p.note(severity, s.at, "errorfile", noErrorPages)
}
