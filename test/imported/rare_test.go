//go:build linux

package imported

import "strings"

// rareRules sometimes adds a rule that pen cannot carry out, or a less common form of one that it can.
// They are drawn from their own source, so a new one leaves the rest of a seed's file as it is.
func (f *file) rareRules() {
	common := f.Rand
	defer func() { f.Rand = common }()
	if f.Rand = f.rare; f.mode == "http" && f.oneIn(4) {
		pick(f, f.lostRefusal, f.lostHeaderRule, f.partialNameRules, f.partialNameRules, f.rareForm)()
	}
}

func (f *file) untranslatableTest() condition {
	under := func(r request) bool { return strings.HasPrefix(strings.ToLower(r.path), "/a") }
	return pick(f,
		condition{"path,lower -m beg /a", under, always},
		condition{"req.hdr(X-Forwarded-Proto) -m found", always, always},
		condition{"path_reg ^/a[a-z]+/x", under, always},
		condition{"hdr_reg(host) ^[ab]+[.]test", always, always},
		condition{"src localhost 127.1.0.0/16", always, always})
}

func (f *file) lostRefusal() {
	c := f.whenOrUnless(f.untranslatableTest())
	if f.oneIn(3) {
		a, b := f.when(f.hostTest()), f.term(f.untranslatableTest())
		c = condition{a.text + " " + b.text, a.holds.and(b.holds), always}
	}
	f.add(c.holds, everything, "http-request %s %s", pick(f, "deny", "deny", "auth", "reject", "redirect location "+loginPage), c.text)
}

const loginPage = "https://login.example/"

func (f *file) lostHeaderRule() {
	a := pick(f, requestHeader, requestHeader, forwardedFor, forwardedProto)
	name := strings.Fields(string(a))[0]
	if f.oneIn(2) {
		c := f.whenOrUnless(pick(f, f.sourceTest, f.pathTest)())
		f.add(always, []aspect{a}, "http-request %s %s", pick(f, "del-header "+name, "set-header "+name+" fixed"), c.text)
		return
	}
	f.add(always, []aspect{a}, "http-request %s", pick(f, "set-header "+name+" %[path]", "replace-header "+name+" .* fixed", "del-header "+name+" -m beg"))
}

// partialNameRules writes two rules, since their names may overlap.
func (f *file) partialNameRules() {
	for range 2 {
		test := pick(f, "beg www.", "beg a", "beg x.b", "end a.test", "end .test", "sub .b.", "sub a.t")
		method, value, _ := strings.Cut(test, " ")
		match := map[string]func(string, string) bool{"beg": strings.HasPrefix, "end": strings.HasSuffix, "sub": strings.Contains}[method]
		c := f.when(exactly("hdr(host) -i -m "+test, func(r request) bool { return match(r.name(), value) }))
		action := "http-request deny"
		if to := pick(f, f.backends...); f.section == nil && to != f.backends[0] {
			action, to.reached = "use_backend "+to.name, to.reached.or(c.holds)
		}
		f.add(c.holds, everything, "%s %s", action, c.text)
	}
}

func (f *file) rareForm() {
	f.add(func(r request) bool { return strings.HasPrefix(r.path, "/a") }, []aspect{path}, "%s", f.sometimes(4, "http-request set-uri %[url,regsub(^/app/,/)]"))
	f.add(always, []aspect{requestHeader}, "%s", f.sometimes(2, "http-request set-header X-Mark %[ssl_fc]", "option forwardfor header X-Mark"))
	f.add(func(r request) bool { return strings.HasSuffix(r.path, "/admin") }, everything, "http-request %s if { path /admin }", pick(f,
		"redirect code 301 prefix / drop-query append-slash", `return status 201 content-type application/json string '{"a": "#1 \ $b"}'`))
}
