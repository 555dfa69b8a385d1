//go:build linux

package imported

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// A file is a configuration of haproxy, drawn from a seed. In its text, FRONT stands for the
// balancer's address and BLOCK. for the network of the servers.
type file struct {
	*rand.Rand
	rare     *rand.Rand // see rareRules
	coding   *rand.Rand // see compression
	lines    []line
	binds    []bind
	backends []*backend

	mode         string // of the frontend
	backendMode  string
	hostVariable bool     // txn.host is set
	section      *backend // being written; nil: the frontend
}

// A line knows what a warning about it can excuse.
type line struct {
	text    string
	reaches requests
	affects []aspect
	backend *backend // nil: any
}

type bind struct {
	port       int
	tls, proxy bool
}

type backend struct {
	name    string
	reached requests // by any of the rules that lead here
	servers []int    // the last byte of their addresses
	checked bool
	sticky  bool // by table or cookie
	renames bool // a rule sets Host to innerHost
	byLoad  bool // the shares depend on when connections close
}

func pick[T any](f *file, among ...T) T { return among[f.IntN(len(among))] }

func (f *file) oneIn(n int) bool { return f.IntN(n) == 0 }

// sometimes returns one of the texts once in n times, and else nothing.
func (f *file) sometimes(n int, among ...string) string {
	if f.oneIn(n) {
		return pick(f, among...)
	}
	return ""
}

func (f *file) add(reaches requests, affects []aspect, format string, args ...any) {
	if f.section != nil && f.section.renames {
		reaches = reaches.or(reaches.withHost(innerHost))
	}
	if text := strings.Join(strings.Fields(fmt.Sprintf(format, args...)), " "); text != "" {
		f.lines = append(f.lines, line{text, reaches, affects, f.section})
	}
}

func (f *file) hasTLS() bool { return slices.ContainsFunc(f.binds, func(b bind) bool { return b.tls }) }

func (f *file) text(front, block string) string {
	var b strings.Builder
	for _, l := range f.lines {
		b.WriteString(l.text + "\n")
	}
	return strings.NewReplacer("FRONT", front, "BLOCK.", block).Replace(b.String())
}

// inAnyOrder runs the steps, each of which writes some lines.
func (f *file) inAnyOrder(steps []func()) {
	for _, i := range f.Perm(len(steps)) {
		steps[i]()
	}
}

func newFile(seed uint64) *file {
	f := &file{Rand: rand.New(rand.NewPCG(seed, 0)), rare: rand.New(rand.NewPCG(seed, 1)), coding: rand.New(rand.NewPCG(seed, 2))}
	f.mode = pick(f, "http", "http", "http", "tcp")
	f.backendMode = pick(f, f.mode, f.mode, f.mode, "http")
	for i := range 1 + f.IntN(3) {
		f.backends = append(f.backends, &backend{name: string(rune('a' + i)), reached: never})
	}
	f.add(never, nothing, "defaults")
	f.add(never, nothing, "mode %s", f.backendMode)
	for _, timeout := range []string{"connect", "client", "server", "check"} {
		f.add(never, nothing, "timeout %s 1m", timeout)
	}
	if seed%2 == 1 {
		f.add(never, nothing, "retries %d", seed%3)
	}
	f.add(always, choice, "default-server inter %v fall %d rise 1", checkInterval, pick(f, 1, 1, 1, 2))
	f.add(always, choice, "%s", f.sometimes(8, "balance source", "balance first", "option allbackups"))
	f.add(always, forwarding, "%s", f.sometimes(6, "option forwardfor"))
	f.compression()

	for _, b := range f.frontend() {
		f.section = b
		f.add(always, everything, "backend %s", b.name)
		steps := f.serverSteps(b)
		for range pick(f, 0, 0, 1, 2) {
			if f.backendMode == "http" {
				steps = append(steps, pick(f, f.headerRule, f.headerRule, f.headerRule, f.forwardRule, f.stripRule, f.accessRule, f.answerRule))
			}
		}
		f.inAnyOrder(steps)
		f.rareRules()
		f.compression()
	}
	return f
}

// frontend writes a frontend or a listen section, and returns the backends that are left to write.
func (f *file) frontend() []*backend {
	first, left := f.backends[0], f.backends
	first.reached = always
	var steps []func()
	if f.mode == f.backendMode && f.oneIn(3) {
		f.add(always, everything, "listen %s", first.name)
		steps, left = f.serverSteps(first), left[1:]
	} else {
		f.add(always, everything, "frontend front")
		f.add(never, nothing, "mode %s", f.mode)
		if len(left) > 1 && f.oneIn(6) {
			first.reached = never
			steps = append(steps, func() { f.route(first) })
		} else {
			steps = append(steps, func() { f.add(always, everything, "default_backend %s", first.name) })
		}
	}
	for i, tls := range pick(f, []bool{false}, []bool{false}, []bool{true}, []bool{false, true}) {
		f.bind(bind{8000 + i, tls, f.oneIn(5)})
	}
	if f.hostVariable = f.mode == "http" && f.oneIn(6); f.hostVariable {
		f.add(never, nothing, "http-request set-var(txn.host) hdr(host)")
	}
	for _, b := range f.backends[1:] {
		for range pick(f, 1, 1, 2) {
			steps = append(steps, func() { f.route(b) })
		}
	}
	for range f.IntN(4) {
		if f.mode == "http" {
			steps = append(steps, pick(f, f.accessRule, f.accessRule, f.answerRule, f.answerRule, f.headerRule, f.headerRule, f.forwardRule, f.httpsRule))
		} else if f.oneIn(2) {
			steps = append(steps, f.accessRule)
		}
	}
	if f.mode == "http" && f.oneIn(12) {
		f.add(func(r request) bool { return r.path == "/ping" }, everything, "monitor-uri /ping")
	}
	f.rareRules()
	f.compression()
	f.inAnyOrder(steps)
	if f.mode == "tcp" && len(f.backends) > 1 {
		f.add(never, nothing, "tcp-request inspect-delay 1m")
		f.add(never, nothing, "tcp-request content accept if %s", map[string]string{"http": "HTTP", "tcp": "{ req.ssl_hello_type 1 }"}[f.backendMode])
	}
	return left
}

func (f *file) bind(b bind) {
	f.binds = append(f.binds, b)
	options := ""
	if b.tls {
		options = "ssl " + pick(f, "crt certs/1.pem", "crt certs/2.pem crt certs/1.pem", "crt certs/", "crt certs/3.pem crt certs", "crt-list certs.list")
	}
	if b.proxy {
		options += " accept-proxy"
	}
	f.add(func(r request) bool { return r.bind == b }, []aspect{certificate}, "bind FRONT:%d %s", b.port, options)
}

func (f *file) route(to *backend) {
	var c condition
	switch {
	case f.mode == "http":
		c = f.requestCondition()
	case f.backendMode == "http":
		c = f.when(f.hostTest())
	case f.hasTLS() && !f.oneIn(5):
		c = f.when(f.serverNameTest("ssl_fc_sni"))
	default:
		c = f.when(f.serverNameTest(pick(f, "req.ssl_sni", "req_ssl_sni")))
	}
	to.reached = to.reached.or(c.holds)
	f.add(c.holds, everything, "use_backend %s %s", to.name, c.text)
}

func (f *file) accessRule() {
	stage := pick(f, "http-request", "tcp-request content")
	if f.section == nil {
		stage = pick(f, stage, stage, "tcp-request connection", "tcp-request connection", "tcp-request session")
	}
	accept, refuse := "accept", "reject"
	if stage == "http-request" {
		accept, refuse = "allow", "deny"
	}
	if f.oneIn(5) {
		c := f.when(f.sourceTest())
		f.add(c.holds, everything, "%s %s %s", stage, accept, c.text)
		if f.oneIn(2) {
			f.add(c.fails, everything, "%s %s", stage, refuse)
			return
		}
	}
	c := f.whenOrUnless(f.sourceTest())
	f.add(c.holds, everything, "%s %s %s", stage, refuse, c.text)
}

func (f *file) answerRule() {
	c := unconditional
	if f.section == nil || f.oneIn(3) {
		c = f.requestCondition()
	}
	f.add(c.holds, everything, "%s %s", pick(f,
		"http-request allow", "http-request deny", "http-request deny", "http-request deny deny_status 429", "http-request return status 204",
		"http-request redirect location https://new.example/", "http-request redirect prefix https://new.example code 308",
		"redirect location https://old.example/x code 301", "redirect prefix http://old.example"), c.text)
}

func (f *file) httpsRule() {
	if f.hasTLS() {
		c := f.unless(tlsTest())
		f.add(c.holds, everything, "%s redirect scheme https %s %s", f.sometimes(2, "http-request"), pick(f, "code 301", "code 301", ""), c.text)
	}
}

const innerHost = "inner.test"

func (f *file) headerRule() {
	c := unconditional
	if f.oneIn(6) {
		c = f.whenOrUnless(tlsTest())
	}
	value := fmt.Sprint("line", len(f.lines)+1)
	stage, affected := pick(f, "http-response", "http-response", "http-after-response"), responseHeader
	if f.oneIn(2) {
		stage, affected = "http-request", requestHeader
		value = pick(f, value, value, "%[src]", "%[dst_port]", "%[ssl_fc,iif(https,http)]", `"100%% sure"`)
	}
	if f.section != nil && f.oneIn(6) {
		f.add(c.holds, []aspect{host}, "http-request set-header Host %s %s", innerHost, c.text)
		f.section.renames = true
		return
	}
	if f.section != nil && affected == requestHeader {
		c.holds = always // if the rule is lost behind a route, all clients lose the header
	}
	f.add(c.holds, []aspect{affected}, "%s %s %s", stage, pick(f, "set-header X-Mark "+value, "add-header X-Mark "+value, "del-header X-Mark"), c.text)
}

func (f *file) forwardRule() {
	f.add(always, forwarding, "%s", pick(f, "option forwardfor", "option forwardfor if-none",
		"http-request set-header X-Forwarded-For %[src]", "http-request add-header X-Forwarded-For %[src]",
		"http-request set-header X-Forwarded-Proto https if { ssl_fc }", "http-request set-header X-Forwarded-Proto https"))
}

func (f *file) stripRule() {
	f.add(func(r request) bool { return strings.HasPrefix(r.path, "/app") }, []aspect{path}, "http-request %s",
		pick(f, `replace-path ^/app/(.*) /\1`, `replace-path /app(/)?(.*) /\2`, `set-path %[path,regsub(^/app/,/)]`))
}

// serverSteps returns the steps that write the servers of a backend, and how they are chosen.
func (f *file) serverSteps(b *backend) (steps []func()) {
	say := func(texts ...string) {
		steps = append(steps, func() {
			outer := f.section
			f.section = b
			for _, text := range texts {
				f.add(always, choice, "%s", text)
			}
			f.section = outer
		})
	}
	balance := f.sometimes(2, "balance roundrobin", "balance static-rr", "balance leastconn", "balance source", "balance first")
	b.byLoad = balance == "balance leastconn"
	say(balance)
	say(f.sometimes(8, "option allbackups"))
	say(f.sometimes(6, "default-server backup", "default-server weight 3"))

	cookie := false
	if b.sticky = f.oneIn(4); b.sticky {
		if cookie = f.backendMode == "http" && f.oneIn(2); cookie {
			say("cookie SERVER insert indirect")
		} else {
			say("stick-table type ip size 10k", "stick on src")
		}
	}
	common := f.sometimes(8, "send-proxy")
	if b.checked = f.oneIn(2); b.checked {
		common += " check"
		if !f.oneIn(4) {
			say("option httpchk GET "+checkPage, pick(f, "", "http-check expect status 200", "http-check expect status 200-299,401",
				"http-check expect rstatus ^2", "http-check expect rstatus (2|3)[0-9][0-9]|401", "http-check expect string ready", "http-check expect ! status 503"))
		}
	}
	weighted := f.oneIn(4)
	for i := range 1 + f.IntN(4) {
		n, options := 10*(1+slices.Index(f.backends, b))+i, common
		if weighted {
			options += fmt.Sprint(" weight ", pick(f, 0, 1, 1, 2, 2, 3, 3))
		}
		if cookie {
			options += fmt.Sprint(" cookie c", n)
		}
		if i > 0 {
			options += f.sometimes(3, " backup", " backup", " backup", " disabled")
		}
		b.servers = append(b.servers, n)
		say(fmt.Sprintf("server s%d BLOCK.%d:%d %s", n, n, serverPort, options))
	}
	return steps
}

// request draws a client for the file.
func (f *file) request() request {
	r := request{
		bind: pick(f, f.binds...), source: pick(f, networks...), claimed: pick(f, networks...),
		host: pick(f, clientHosts...), path: pick(f, clientPaths...), forges: f.oneIn(2),
	}
	if r.tls = r.bind.tls || f.backendMode == "tcp" && !f.oneIn(4); r.tls {
		r.sni = pick(f, r.name(), pick(f, serverNames...))
	}
	return r
}
