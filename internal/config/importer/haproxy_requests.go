package importer

import (
	"path"
	"regexp"
	"slices"
	"strings"
)

// httpRequest takes a rule about requests over, where pen has something like it.
func (p *proxy) httpRequest(s *statement) {
	switch action := s.arg(1); {
	case action == "deny", action == "allow":
		p.accessRule(s)
		p.answerRule(s)
	case refuses[action]:
		p.accessRule(s)
	case action == "redirect", action == "return":
		p.answerRule(s)
	case p.headerAction(s):
	case action == "set-path", strings.HasPrefix(action, "replace-path"):
		p.rewritePath(s)
	case action == "auth":
		p.note(danger, s.at, s.subject(2), noAuth)
	case strings.HasPrefix(action, "track-sc"), strings.HasPrefix(action, "sc-"):
		p.note(danger, s.at, s.subject(2), noRates)
	case strings.HasPrefix(action, "capture"), strings.HasPrefix(action, "set-log-level"):
		p.note(needless, s.at, s.subject(2), noLog)
	case action == "use-service" && s.arg(2) == "prometheus-exporter":
		p.h.notes.add(missing, s.at, s.arg(2), "`metrics PORT` gives figures to Prometheus, under other names")
		p.stats = append(p.stats, s)
	default:
		p.note(danger, s.at, s.subject(2), noChange)
	}
}

// answerRule notes a rule for readAnswers.
func (p *proxy) answerRule(s *statement) { p.answerRules = append(p.answerRules, s) }

var (
	plainRedirect     = regexp.MustCompile(`redirect( code \d+)? scheme https( code \d+)?( (if ! ?|unless )\{ ssl_fc \})?$`)
	permanentRedirect = regexp.MustCompile(` code 30[18]\b`)
)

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
		if !permanentRedirect.MatchString(text) {
			p.note(missing, s.at, "redirect", "`redirect https` answers 301 or 308, which browsers remember; haproxy's code is 302 unless another is named")
		}
		if !plainRedirect.MatchString(text) {
			p.note(danger, s.at, "redirect", "`redirect https [PORT]` sends all clients without TLS to the same URL: `route` and `acme_dir` make exceptions, a web server does the rest")
		}
		return
	}
	p.note(danger, s.at, "redirect", noAnswer)
}

// errorFile is only a loss if somebody has made the page: the others are what haproxy sends anyway.
func (p *proxy) errorFile(s *statement) {
	severity := missing
	if isStockPage(s.arg(1), s.arg(2)) {
		severity = needless
	}
	p.note(severity, s.at, "errorfile", noErrorPages)
}

// stockDirectories are where packages and images of haproxy install its error pages.
var stockDirectories = []string{"/etc/haproxy/errors", "/usr/local/etc/haproxy/errors"}

// stockTexts are the sentences of those pages, by status.
var stockTexts = map[string]string{
	"400": "Your browser sent an invalid request.", "403": "Request forbidden by administrative rules.",
	"408": "Your browser didn't send a complete request in time.", "500": "An internal server error occurred.",
	"502": "The server returned an invalid or incomplete response.", "503": "No server is available to handle this request.",
	"504": "The server didn't respond in time.",
}

// isStockPage reports whether a file is the page that haproxy comes with: by its name, and by its
// text if it is on this machine.
func isStockPage(status, file string) bool {
	text := stockTexts[status]
	if text == "" || path.Base(file) != status+".http" || !slices.Contains(stockDirectories, path.Dir(file)) {
		return false
	}
	page, err := readSource(file)
	return err != nil || strings.HasSuffix(strings.Join(page.lines, ""), "</h1>"+text+"</body></html>")
}
