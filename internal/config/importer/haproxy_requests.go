package importer

import (
	"path"
	"regexp"
	"slices"
	"strings"

	"pen/state"
)

// httpRequest sorts a line of `http-request` into header rules, statistics pages and other rules.
func (p *proxy) httpRequest(s *statement) {
	switch {
	case p.headerAction(s):
	case s.arg(1) == "use-service" && s.arg(2) == "prometheus-exporter":
		p.h.notes.add(missing, s.at, s.arg(2), "`metrics PORT` serves Prometheus metrics, with different names")
		p.stats = append(p.stats, s)
	default:
		p.addRule(s)
	}
}

// boundsBodySize matches a test for a large body. Such a rule is not translated, because haproxy does not
// know the size of a chunked body, and so admits requests that `body_max` refuses.
var boundsBodySize = regexp.MustCompile(`(?i)(req\.body_size|hdr(_val)?\(content-length\))( -m int)? g[te] `)

var anyHostLine = regexp.MustCompile(`^(?i)\^host: ?(\.\*|\(\.\*\))?\$? host: ?([\w.:-]+)$`)

// oldRewrite translates reqrep and reqirep, which replace a line of the request. haproxy had them
// before version 2.1.
func (p *proxy) oldRewrite(s *statement) {
	if m := anyHostLine.FindStringSubmatch(s.arg(1) + " " + s.arg(2)); m != nil {
		p.header(s, state.HeaderSet, "Host", m[2], s.text(3))
	} else {
		p.addRule(s)
	}
}

// errorFile reports an `errorfile` line. It is a loss only for a custom page, since haproxy's stock
// pages say no more than its built-in responses.
func (p *proxy) errorFile(s *statement) {
	severity := missing
	if isStockPage(s.arg(1), s.arg(2)) {
		severity = needless
	}
	text := noErrorPages
	if status := s.arg(1); status == "502" || status == "504" {
		text = "with `http`, `error_page " + status + " FILE` replaces pen's own response with that status: the file has only the body, without HTTP headers"
	}
	p.note(severity, s.at, "errorfile", text)
}

// stockDirectories are where packages and images of haproxy install its error pages.
var stockDirectories = []string{"/etc/haproxy/errors", "/usr/local/etc/haproxy/errors"}

// stockTexts are the sentences in the error pages that come with haproxy, by status.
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
