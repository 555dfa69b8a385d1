package policy_test

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
)

var (
	firstSeed = flag.Uint64("seed", 1, "the seed of the first generated site")
	siteCount = flag.Uint64("sites", 250, "how many sites to generate")
)

const requestsPerSite = 100

// dice draws the parts of sites and requests. A value that is listed twice is twice as likely.
type dice struct{ *rand.Rand }

func (d dice) oneIn(n int) bool          { return d.IntN(n) == 0 }
func (d dice) pick(all ...string) string { return all[d.IntN(len(all))] }

// rarely picks a value once in n times, and else returns "".
func (d dice) rarely(n int, all ...string) string { return onlyIf(d.oneIn(n), d.pick(all...)) }

func (d dice) site() *modelSite {
	s := &modelSite{clientFrom: d.oneIn(2)}
	credentials := d.pick("basic", "basic", "bearer") // one site cannot have both for the same request
	for _, name := range []string{"front", "app", "api"} {
		s.services = append(s.services, d.service(name, credentials))
	}
	for range d.IntN(4) {
		r := d.route()
		if !slices.ContainsFunc(s.routes, func(o modelRoute) bool { return o.pattern() == r.pattern() }) {
			s.routes = append(s.routes, r)
		}
	}
	s.services[0].servers = len(s.routes) == 0 || !d.oneIn(4)
	for _, line := range []modelDivert{{method: "PUT"}, {header: "X-Canary", text: "yes"}, {header: "X-Canary"}} {
		if d.oneIn(4) {
			line.to = d.pick("app", "api")
			s.diverts = append(s.diverts, line)
		}
	}
	return s
}

func (d dice) route() modelRoute {
	r := modelRoute{
		name:  d.pick("*", "*", "*.test", "www.test", "api.test"),
		path:  d.pick("", "/app", "/app", "/admin", "/app/admin"),
		to:    d.pick("app", "api"),
		strip: d.oneIn(2),
	}
	if !r.strip && d.oneIn(3) {
		r.to = ""
	}
	r.exact = r.path != "" && !r.strip && d.oneIn(4)
	r.nocase = r.path != "" && d.oneIn(4)
	r.prefix = onlyIf(r.strip && (r.path == "" || d.oneIn(3)), d.pick("/admin", "/v2"))
	return r
}

func (d dice) service(name, credentials string) *modelService {
	sv := &modelService{
		name:        name,
		servers:     true,
		clientACL:   d.rarely(4, "office", "blocked"),
		maintenance: d.rarely(8, "on", "office", "office"),
		toHTTPS:     d.oneIn(10),
		connect:     d.oneIn(3),
		bodyMax:     10 * d.IntN(3),
	}
	sv.abuse = sv.clientACL != "" && d.oneIn(2)
	sv.respond = !sv.toHTTPS && d.oneIn(10)
	for range d.IntN(4) {
		l := d.line(credentials)
		replaces := func(o modelLine) bool {
			return o.path == l.path && o.restriction[:4] == l.restriction[:4] && o.condition == l.condition
		}
		if !slices.ContainsFunc(sv.lines, replaces) {
			sv.lines = append(sv.lines, l)
		}
	}
	return sv
}

func (d dice) line(credentials string) modelLine {
	l := modelLine{
		path: d.pick("/", "/admin", "/admin", "/app", "/app/admin", "/login"),
		restriction: d.pick("deny", "deny", "client_acl office", "client_acl blocked",
			"auth basic /users", "auth basic /admins", "auth forward sso /check Remote-User"),
	}
	if credentials == "bearer" && strings.HasPrefix(l.restriction, "auth basic") {
		l.restriction = "auth bearer /keys"
	}
	if d.oneIn(2) {
		l.condition = d.pick("if ", "unless ") + d.pick("method GET", "method PUT OPTIONS", "method HEAD POST", "client office")
	}
	if l.restriction == "deny" && d.oneIn(3) {
		l.condition = "if header User-Agent " + d.pick("in /crawlers", "curl", "")
	}
	below := strings.TrimSuffix(l.path, "/")
	l.except = d.rarely(3, below+"/hook", "="+below+"/hook", "/app/admin/hook")
	return l
}

// request returns a request, and whether its path has the plainest spelling.
func (d dice) request() (_ *modelRequest, plain bool) {
	r := &modelRequest{
		peer:   d.pick(clerk, clerk, stranger, cdn, cdn, local),
		method: d.pick("GET", "GET", "GET", "GET", "HEAD", "POST", "PUT", "put", "Get", "OPTIONS", "CONNECT"),
		host: cmp.Or(
			d.rarely(12, "api.test:x", "api.test:]", "api..test", ".api.test", "api.test:80:80", "api.test%2e"),
			d.pick("www.test", "www.test", "WWW.test:80", "api.test", "api.test.", "a.b.test", "other.example", "[::1]")),
		fields: map[string]string{
			"X-Forwarded-For":   d.pick("", clerk, clerk, stranger, clerk+", "+stranger, stranger+", "+clerk+", "+cdn, outlaw, "unknown"),
			"X-Forwarded-Proto": d.pick("", "https"),
			"X-Canary":          d.rarely(3, "no", "oh YES"),
			"Authorization":     strings.TrimPrefix(d.pick("", password("ann:secret"), password("bob:other"), d.rarely(4, password("ann:other"))), "Authorization: "),
			"Cookie":            strings.TrimPrefix(d.pick("", session, session, breakGateway), "Cookie: "),
			"User-Agent":        d.pick("", "Mozilla/5.0", "CURL/8", "Mozilla/5.0 (gptbot/1.2)", "CCBo"),
			"Remote-User":       "forged",
			"X-Original-URL":    "/admin",
		},
	}
	r.fields[d.pick(methodOverrides...)] = http.MethodDelete
	if d.oneIn(3) {
		r.fields["Authorization"] = d.pick(validKey, validKey, validKey+"0", validKey[:len(validKey)-1])
	}
	if r.method == http.MethodGet && d.oneIn(4) {
		r.fields["Connection"] = "Upgrade"
		r.fields["Upgrade"] = "websocket"
	}
	if r.method == http.MethodOptions {
		r.fields["Access-Control-Request-Method"] = d.pick("", "PUT", "PUT")
	}
	maps.DeleteFunc(r.fields, func(_, value string) bool { return value == "" })
	if r.method == http.MethodConnect {
		r.host = d.pick("www.test:443", "api.test:443", "other.example:443")
		return r, true
	}
	if r.method == http.MethodPost || (r.method == http.MethodOptions && d.oneIn(4)) {
		r.body = 10 + d.IntN(2) + 10*d.IntN(2)
	}
	r.routed = cmp.Or(
		d.rarely(12, ownChallenge, otherChallenge),
		d.pick("", "/app")+d.pick("", "/admin", "/admin", "/admins", "/login", "/login.css")+d.pick("", "", "/x", "/hook", "/hook/x", "/hook.php"),
		"/")
	r.path = r.routed
	if r.routed == "/" || strings.HasPrefix(r.routed, "/.") || !d.oneIn(3) {
		return r, true
	}
	d.respell(r)
	return r, false
}

// respell gives the request's path another spelling that a server may accept. The routes see through all
// but capital letters and parameters.
func (d dice) respell(r *modelRequest) {
	at := 0
	if d.oneIn(2) {
		at = strings.LastIndex(r.path, "/")
	}
	before, after := r.path[:at], r.path[at+1:]
	switch d.IntN(5) {
	case 0:
		r.path = before + "/" + strings.ToUpper(after[:1]) + after[1:]
		r.routed = r.path
	case 1:
		r.path += ";v=1"
		r.routed = r.path
	case 2:
		r.path = fmt.Sprintf("%s/%%%02x%s", before, after[0], after[1:])
	default:
		r.path = before + d.pick("//", "/./", "/x/../", "/hook/../", "/app/%2e%2e/", `/\`, "/hook/..%2f") + after
	}
}

func (r *modelRequest) sendTo(s *site) (result, *conn) {
	fields := []string{"Host: " + r.host}
	for _, name := range slices.Sorted(maps.Keys(r.fields)) {
		fields = append(fields, name+": "+r.fields[name])
	}
	if r.body > 0 {
		fields = append(fields, fmt.Sprint("Content-Length: ", r.body))
	}
	c := s.connect(r.peer)
	return c.send(r.method+" "+cmp.Or(r.path, r.host), fields...), c
}

// differs returns how the result differs from the expectation, or "". If the path is not plain, pen may
// refuse more than the model, and the server may get another spelling.
func (want expectation) differs(got result, c *conn, plain bool) string {
	showsSite := got.status == 0 || got.status == http.StatusGone
	switch {
	case !plain && !showsSite, slices.Contains(want.refusals, got.status), want.mayRefuse && got.status == http.StatusBadRequest:
		return ""
	case len(want.refusals) > 0 || got.status != want.status || got.service != want.service:
		return "another fate"
	case got.status != 0:
		return ""
	case got.abuse != want.abuse:
		return "another kind of server"
	case plain && want.path != "" && strings.Fields(got.head)[1] != want.path:
		return "another path"
	case slices.ContainsFunc(want.dropped, func(name string) bool { return strings.Contains(got.head, name+":") }):
		return "a forged header"
	case want.path == "": // a tunnel's response is not cached
		return ""
	}
	response := c.response()
	if noBody := !strings.HasSuffix(response, "page"); noBody != want.noBody && (plain || want.noBody) {
		return "another body"
	}
	if private := strings.Contains(response, "private"); private != want.private && (plain || want.private) {
		return "another privacy"
	}
	return ""
}

func TestDecisionsFollowTheManual(t *testing.T) {
	statuses := map[int]int{}
	for seed := *firstSeed; seed < *firstSeed+*siteCount; seed++ {
		d := dice{rand.New(rand.NewPCG(seed, 0))}
		model := d.site()
		s := emptySite(t)
		s.answerChallenges()
		s.configure(model.String())
		for range requestsPerSite {
			r, plain := d.request()
			got, c := r.sendTo(s)
			want := model.expect(r)
			if how := want.differs(got, c, plain); how != "" {
				t.Fatalf("%s; repeat with -seed %d -sites 1\n%v\nrequest %+v\ngot     %v (%v)\nwant    %+v", how, seed, model, *r, got, got.Err, want)
			}
			statuses[got.status]++
		}
	}
	t.Log("requests by pen's status:", statuses)
	for _, status := range []int{0, 200, 301, 302, 308, 400, 401, 403, 404, 405, 410, 413, 503} {
		if *siteCount >= 100 && statuses[status] == 0 {
			t.Errorf("no request has got status %d, so the generator misses a rule", status)
		}
	}
}
