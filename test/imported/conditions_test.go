//go:build linux

package imported

import (
	"fmt"
	"slices"
	"strings"
)

// Rules and clients draw from the same few values, so that they meet. Clients add near misses.
var (
	networks    = []string{"127.1.", "127.2.", "127.3."}
	hosts       = []string{"a.test", "b.test", "www.a.test"}
	clientHosts = slices.Concat(hosts, hosts, []string{"A.test", "a.test:8000", "aa.test", "x.b.test", "other.example"})
	serverNames = slices.Concat(hosts, []string{"x.b.test", "other.example", ""})
	clientPaths = []string{"/", "/app", "/app/", "/app/x?q=1", "/apple", "/APP/x", "/app/v1/x", "/app/i.php", "/i.php?q=1", "/admin", "/admin/x", "/ping", "/ping/x"}
)

// requests is a set of requests.
type requests func(request) bool

func always(request) bool { return true }

func never(request) bool { return false }

func (a requests) or(b requests) requests { return func(r request) bool { return a(r) || b(r) } }

func (a requests) and(b requests) requests { return func(r request) bool { return a(r) && b(r) } }

func (a requests) not() requests { return func(r request) bool { return !a(r) } }

// withHost returns the requests that are in a once a rule has set their Host.
func (a requests) withHost(name string) requests {
	return func(r request) bool { r.host = name; return a(r) }
}

// A condition is a test of haproxy. Its sets only limit what a warning excuses: the right outcome
// always comes from haproxy itself.
type condition struct {
	text         string
	holds, fails requests // a request is in both if the two programs may see it differently
}

var unconditional = condition{"", always, never}

func exactly(text string, holds requests) condition { return condition{text, holds, holds.not()} }

// either is a test of a value that may be read in two ways.
func either(text string, a, b requests) condition {
	return condition{text, a.or(b), a.and(b).not()}
}

func (f *file) sourceTest() condition {
	n := pick(f, networks...)
	return either(pick(f, "src "+n+"0.0/16", "src 192.0.2.1 "+n+"0.0/255.255.0.0", "src -f "+n+"list"),
		func(r request) bool { return r.source == n },
		func(r request) bool { return r.bind.proxy && r.claimed == n || !r.bind.proxy && r.source == n })
}

func (f *file) hostTest() condition {
	h := pick(f, hosts...)
	text, match := "hdr(host) -i "+h, strings.EqualFold
	switch f.IntN(12) {
	case 0, 1:
		text += " " + h + ":8000"
	case 2:
		text = pick(f, "req.hdr(host),lower ", "hdr(Host) -m str -i ", "hdr(host) ") + h
	case 3, 4:
		h = pick(f, ".", ".", "") + h
		text, match = "hdr_end(host) -i "+h, strings.HasSuffix
	case 5:
		text, match = "hdr_dom(host) -i "+h, strings.HasSuffix
	case 6:
		text = "hdr_reg(host) -i ^" + strings.ReplaceAll(h, ".", "[.]") + "$"
	case 7, 8, 9:
		if f.hostVariable {
			text = "var(txn.host) -m str -i " + h
		}
	}
	return either(text, func(r request) bool { return match(r.name(), h) }, func(r request) bool { return r.host == h })
}

func (f *file) pathTest() condition {
	fetch, value, match := pick(f, "path_beg", "path -m beg", "url_beg"), pick(f, "/app/", "/app", "/app/v1/", "/admin/"), strings.HasPrefix
	anchor := ""
	switch f.IntN(5) {
	case 0:
		fetch, value, match = "path", pick(f, "/", "/ping", "/app/", "/admin"), func(a, b string) bool { return a == b }
	case 1:
		fetch, value, match = "path_end", ".php", strings.HasSuffix
	}
	if fetch == "url_beg" && f.oneIn(2) {
		fetch, anchor = "path_reg", "^"
	}
	anyCase := f.oneIn(12)
	if anyCase {
		fetch += " -i"
	}
	path := func(r request) string { p, _, _ := strings.Cut(r.path, "?"); return p }
	holds := func(r request) bool { return match(path(r), value) }
	return either(fetch+" "+anchor+value, holds, func(r request) bool { return holds(r) || anyCase && match(strings.ToLower(path(r)), value) })
}

func (f *file) serverNameTest(fetch string) condition {
	h := pick(f, hosts...)
	return either(fetch+" -i "+h, func(r request) bool { return r.tls && r.sni == h }, func(r request) bool { return r.tls && r.name() == h })
}

func tlsTest() condition { return exactly("ssl_fc", func(r request) bool { return r.bind.tls }) }

func portTest() condition {
	return exactly("dst_port 8000", func(r request) bool { return r.bind.port == 8000 })
}

// term puts a test in braces, or gives it a name in the current section.
func (f *file) term(c condition) condition {
	if f.oneIn(2) {
		c.text = "{ " + c.text + " }"
		return c
	}
	name := fmt.Sprint("is", len(f.lines))
	f.add(never, nothing, "acl %s %s", name, c.text)
	c.text = name
	return c
}

func (f *file) when(test condition) condition {
	c := f.term(test)
	return condition{"if " + c.text, c.holds, c.fails}
}

func (f *file) unless(test condition) condition {
	c := f.term(test)
	return condition{pick(f, "unless ", "if !") + c.text, c.fails, c.holds}
}

func (f *file) whenOrUnless(test condition) condition { return pick(f, f.when, f.unless)(test) }

// requestCondition draws the condition of a route or an answer.
func (f *file) requestCondition() condition {
	if f.hasTLS() && f.oneIn(12) {
		return f.when(f.serverNameTest("ssl_fc_sni"))
	}
	test := func() condition { return pick(f, f.hostTest, f.pathTest)() }
	switch n := f.IntN(30); {
	case n < 6:
		a, b := f.when(f.hostTest()), f.term(f.pathTest())
		return condition{a.text + " " + b.text, a.holds.and(b.holds), a.fails.or(b.fails)}
	case n < 9:
		a, b := f.when(test()), f.term(test())
		return condition{a.text + pick(f, " or ", " || ") + b.text, a.holds.or(b.holds), a.fails.and(b.fails)}
	case n < 13: // a refusal that fails closed affects all that its first test names
		a, b := f.when(test()), f.term(pick(f, f.sourceTest, f.sourceTest, test, tlsTest, portTest)())
		return condition{a.text + pick(f, " !", " ") + b.text, a.holds, always}
	case n < 15:
		return f.unless(test())
	}
	return f.when(test())
}
