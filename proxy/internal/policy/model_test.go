package policy_test

import (
	"cmp"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
)

// The model says what the reference (docs/reference: routes, restrictions, access, http) promises for a
// request. It shares no code with the product. Where several refusals apply and the reference gives them
// no order, it accepts each.

// modelService is a service's lines.
type modelService struct {
	name        string
	servers     bool
	clientACL   string // a list; empty: none
	abuse       bool
	maintenance string // empty, "on", or the list of exempt clients
	toHTTPS     bool
	respond     bool // with status 410
	connect     bool
	bodyMax     int
	lines       []modelLine
}

// modelLine is a `path` or `auth` line.
type modelLine struct {
	path, restriction, except string
	condition                 string // such as "unless method GET"; empty: none
}

type modelRoute struct {
	name, path, to string // without to, the route responds with status 410
	exact, nocase  bool
	strip          bool
	prefix         string
}

type modelDivert struct {
	method, header, text, to string
}

type modelSite struct {
	services   []*modelService // the first is the listening service
	routes     []modelRoute
	diverts    []modelDivert
	clientFrom bool
}

// modelRequest is a request with what it means.
type modelRequest struct {
	peer   string
	method string
	host   string // as sent, valid or not
	path   string // as sent; empty for CONNECT
	routed string // the path as the routes read it
	body   int
	fields map[string]string
}

// expectation is a request's fate according to the model.
type expectation struct {
	refusals  []int // the statuses with which pen may refuse; if there is one, the other fields are unset
	mayRefuse bool  // status 400 is right too

	status  int // of pen's own answer; 0: a server gets the request
	service string
	abuse   bool
	path    string
	private bool
	noBody  bool     // the client gets only the head of the server's response
	dropped []string // headers of the client that the server must not get
}

func permits(list, client string) bool {
	switch {
	case client == local:
		return true
	case list == "office":
		return strings.HasPrefix(client, "192.0.2.")
	case list == "blocked":
		return !strings.HasPrefix(client, "198.51.100.")
	}
	return true
}

// visit is the model's work on one request.
type visit struct {
	*modelSite
	*modelRequest
	expectation

	client         string
	proxied, https bool
	front, target  *modelService
}

func (v *visit) refuseIf(condition bool, status int) {
	if condition {
		v.refusals = append(v.refusals, status)
	}
}

func (s *modelSite) expect(r *modelRequest) expectation {
	v := &visit{modelSite: s, modelRequest: r, front: s.services[0], target: s.services[0]}
	v.walk()
	if len(v.refusals) > 0 {
		return expectation{refusals: v.refusals, mayRefuse: v.mayRefuse}
	}
	v.service = v.target.name
	return v.expectation
}

func (v *visit) walk() {
	v.identify()
	hasNames := slices.ContainsFunc(v.routes, func(r modelRoute) bool { return r.name != "*" })
	v.refuseIf(hasNames && !v.hasValidHost(), http.StatusBadRequest)
	if v.routed == ownChallenge && v.reads() {
		v.status = http.StatusOK
		return
	}
	if !v.findTarget() {
		return
	}
	if v.status == 0 && v.method == http.MethodConnect {
		v.refuseIf(!v.target.connect, http.StatusMethodNotAllowed)
	}
	for _, sv := range []*modelService{v.front, v.target} {
		v.refuseIf(sv.bodyMax > 0 && v.body > sv.bodyMax, http.StatusRequestEntityTooLarge)
		v.refuseIf(v.method == http.MethodConnect && len(sv.lines) > 0, http.StatusBadRequest)
		v.private = v.private || sv.maintenance != "" || sv.clientACL == "office"
		for _, line := range sv.lines {
			v.apply(line)
		}
	}
	v.private = v.private && v.proxied
}

func (v *visit) reads() bool { return v.method == http.MethodGet || v.method == http.MethodHead }

// identify follows the table of client_from.
func (v *visit) identify() {
	v.client = v.peer
	v.proxied = v.clientFrom && v.peer == cdn
	if !v.proxied {
		return
	}
	v.https = v.fields["X-Forwarded-Proto"] == "https"
	for _, entry := range slices.Backward(strings.Fields(strings.ReplaceAll(v.fields["X-Forwarded-For"], ",", " "))) {
		v.client = entry
		if entry != cdn {
			break
		}
	}
	v.refuseIf(v.client == "unknown", http.StatusBadRequest)
	v.refuseIf(v.client == outlaw, http.StatusForbidden)
	v.refuseIf(!permits(v.front.clientACL, v.client) && !v.front.abuse, http.StatusForbidden)
}

var validHost = regexp.MustCompile(`^(\[[0-9a-f:]+\]|[\w-]+(\.[\w-]+)*\.?)(:\d+)?$`)

func (v *visit) hasValidHost() bool { return validHost.MatchString(v.host) }

// findTarget applies routes, maintenance, fixed responses and divert. It reports whether the request has
// come to something that `path` and `auth` cover.
func (v *visit) findTarget() bool {
	v.expectation.path = v.routed
	admitted := permits(v.front.clientACL, v.client)
	route, routed := v.bestRoute(v.routed)
	if route.nocase && route.strip { // a more specific route wins however the stripped prefix is spelled
		route, _ = v.bestRoute(route.path + v.routed[len(route.path):])
	}
	switch {
	case !admitted:
	case routed && route.to == "":
		isChallenge := v.reads() && v.routed == otherChallenge
		if v.findsClosed(v.front) && !isChallenge {
			v.refuseIf(true, http.StatusServiceUnavailable)
			return false
		}
		v.status = http.StatusGone
		return true
	case routed:
		v.target = v.serviceNamed(route.to)
		v.expectation.path = route.rewrite(v.routed)
		v.refuseIf(v.method == http.MethodConnect && route.prefix != "", http.StatusBadRequest)
	case !v.front.servers && !v.front.respond && !v.front.toHTTPS:
		v.refuseIf(true, http.StatusNotFound)
		return false
	}
	if !v.enter() {
		return false
	}
	if i := slices.IndexFunc(v.diverts, v.matches); i >= 0 && admitted && !routed && v.status == 0 {
		v.target = v.serviceNamed(v.diverts[i].to)
		return v.enter()
	}
	return true
}

// enter applies the target's own settings. Its result is that of findTarget.
func (v *visit) enter() bool {
	to := v.target
	admitted := permits(to.clientACL, v.client)
	v.abuse = !admitted && to.abuse
	v.refuseIf(!admitted && !to.abuse, http.StatusForbidden)
	isChallenge := v.reads() && (v.routed == otherChallenge || v.routed == ownChallenge)
	switch {
	case (v.findsClosed(v.front) || v.findsClosed(to)) && !isChallenge:
		v.refuseIf(true, http.StatusServiceUnavailable)
		return false
	case !admitted && !to.abuse:
	case to.toHTTPS && !v.https:
		v.mayRefuse = !v.hasValidHost() // the reference does not say where such a client is sent
		v.status = http.StatusPermanentRedirect
		if v.reads() {
			v.status = http.StatusMovedPermanently
		}
		return false
	case v.abuse:
	case to.toHTTPS && !to.servers:
		v.refuseIf(true, http.StatusNotFound)
		return false
	case to.respond:
		v.status = http.StatusGone
	}
	return true
}

// findsClosed reports whether the client gets the maintenance page of sv.
func (v *visit) findsClosed(sv *modelService) bool {
	isExempt := sv.maintenance != "on" && v.client != local && permits(sv.maintenance, v.client)
	return sv.maintenance != "" && !isExempt && permits(sv.clientACL, v.client)
}

func (s *modelSite) serviceNamed(name string) *modelService {
	return s.services[slices.IndexFunc(s.services, func(sv *modelService) bool { return sv.name == name })]
}

// bestRoute returns the matching route with the most specific name, and within that, path.
func (v *visit) bestRoute(path string) (modelRoute, bool) {
	name, _, _ := strings.Cut(strings.ToLower(v.host), ":")
	name = strings.TrimSuffix(name, ".")
	matching := slices.DeleteFunc(slices.Clone(v.routes), func(r modelRoute) bool { return !r.matches(name, path) })
	if len(matching) == 0 {
		return modelRoute{}, false
	}
	return slices.MaxFunc(matching, func(a, b modelRoute) int { return slices.Compare(a.rank(), b.rank()) }), true
}

func (r modelRoute) matches(name, path string) bool {
	if r.nocase {
		path = strings.ToLower(path)
	}
	suffix, isWild := strings.CutPrefix(r.name, "*")
	return (name == r.name || (isWild && strings.HasSuffix(name, suffix))) &&
		(r.path == "" || path == r.path || (!r.exact && strings.HasPrefix(path, r.path+"/")))
}

func (r modelRoute) rank() []int {
	rank := []int{len(r.name), 0, len(r.path)}
	if r.name[0] != '*' {
		rank[0] = 1000
	}
	if r.exact {
		rank[1] = 1
	}
	return rank
}

func (r modelRoute) rewrite(path string) string {
	if !r.strip || path == "" {
		return path
	}
	return cmp.Or(r.prefix+path[len(r.path):], "/")
}

func (v *visit) matches(d modelDivert) bool {
	if d.method != "" {
		return strings.EqualFold(d.method, v.method)
	}
	return v.hasHeader(d.header, d.text)
}

func (v *visit) hasHeader(name, text string) bool {
	value, ok := v.fields[name]
	return ok && strings.Contains(strings.ToLower(value), strings.ToLower(text))
}

// apply applies a line of the listening service or of the target.
func (v *visit) apply(l modelLine) {
	v.dropped = append(v.dropped, "X-Original-URL")
	kind, value, _ := strings.Cut(l.restriction, " ")
	if strings.HasPrefix(value, "forward") {
		v.dropped = append(v.dropped, "Remote-User")
	}
	if strings.Contains(l.condition, " method ") {
		v.dropped = append(v.dropped, methodOverrides...)
	}
	if (!l.covers(v.routed) && !l.covers(v.expectation.path)) || l.excepts(v.modelRequest.path) {
		return
	}
	v.private = v.private || strings.Contains(l.condition, " client ")
	if l.condition != "" && !v.meets(strings.Fields(l.condition)) {
		needsPreflight := kind == "auth" &&
			v.method == http.MethodOptions &&
			strings.HasPrefix(l.condition, "unless method") &&
			!strings.Contains(l.condition, "GET")
		if !needsPreflight {
			return
		}
		if v.fields["Access-Control-Request-Method"] != "" && v.body == 0 {
			v.noBody = true
			return
		}
	}
	v.private = true
	credentials := "Authorization: " + v.fields["Authorization"]
	switch {
	case kind == "deny":
		v.refuseIf(true, http.StatusForbidden)
	case kind == "client_acl":
		v.refuseIf(v.client == local || !permits(value, v.client), http.StatusForbidden)
	case value == "basic /users":
		v.refuseIf(credentials != password("ann:secret") && credentials != password("bob:other"), http.StatusUnauthorized)
	case value == "basic /admins":
		v.refuseIf(credentials != password("bob:other"), http.StatusUnauthorized)
	case value == "bearer /keys":
		v.refuseIf(v.fields["Authorization"] != validKey, http.StatusUnauthorized)
	default:
		cookie := "Cookie: " + v.fields["Cookie"]
		v.refuseIf(!v.hasValidHost(), http.StatusBadRequest)
		v.refuseIf(cookie == breakGateway, http.StatusServiceUnavailable)
		v.refuseIf(cookie != breakGateway && cookie != session, http.StatusFound)
	}
}

const validKey = "Bearer 0123456789abcdef"

var methodOverrides = []string{"X-HTTP-Method-Override", "X-HTTP-Method", "X-Method-Override"}

// meets reports whether a line with the words of this condition applies to the request.
func (v *visit) meets(words []string) bool {
	unless, subject, values := words[0] == "unless", words[1], words[2:]
	var holds, doubt bool
	switch {
	case subject == "method":
		holds = slices.Contains(values, v.method) || (v.method == http.MethodHead && slices.Contains(values, http.MethodGet))
		doubt = v.method != strings.ToUpper(v.method) || (unless && v.fields["Upgrade"] != "")
	case subject == "client":
		holds = permits(values[0], v.client)
		doubt = v.client == local
	case len(values) == 3: // NAME in FILE
		holds = slices.ContainsFunc(strings.Fields(lineFiles[values[2]]), func(text string) bool { return v.hasHeader(values[0], text) })
	default:
		holds = v.hasHeader(values[0], strings.Join(values[1:], ""))
	}
	return doubt || holds != unless
}

var (
	parameters = regexp.MustCompile(`;[^/]*`)
	nameGoesOn = regexp.MustCompile(`^[\w-]`)
	neverOpen  = regexp.MustCompile(`/\.\.?(/|$)|//|;|\\|%2[fF]`)
)

func (l modelLine) covers(path string) bool {
	rest, ok := strings.CutPrefix(strings.ToLower(parameters.ReplaceAllString(path, "")), l.path)
	return ok && (l.path == "/" || !nameGoesOn.MatchString(rest))
}

func (l modelLine) excepts(sent string) bool {
	open, exact := strings.CutPrefix(l.except, "=")
	return l.except != "" && !neverOpen.MatchString(sent) && (sent == open || (!exact && strings.HasPrefix(sent, open+"/")))
}

// String returns the site as lines of a file, after the preamble.
func (s *modelSite) String() string {
	var b strings.Builder
	writeIf := func(condition bool, words ...any) {
		if condition {
			fmt.Fprintln(&b, words...)
		}
	}
	writeIf(s.clientFrom, "client_from X-Forwarded-For cdn")
	for _, r := range s.routes {
		writeIf(true, r.pattern(), r.to, onlyIf(r.nocase, "nocase"), onlyIf(r.strip, "strip"), r.prefix, onlyIf(r.to == "", "respond 410"))
	}
	for _, d := range s.diverts {
		writeIf(d.method != "", "divert method", d.method, d.to)
		writeIf(d.method == "", "divert header", d.header, d.text, d.to)
	}
	for i, sv := range s.services {
		writeIf(i > 0, "service", sv.name)
		writeIf(sv.servers, server)
		writeIf(sv.clientACL != "", "client_acl", sv.clientACL)
		writeIf(sv.abuse, "abuse 10.0.0.2:80")
		writeIf(sv.maintenance != "", "maintenance", onlyIf(sv.maintenance != "on", "except "+sv.maintenance))
		writeIf(sv.toHTTPS, "redirect https")
		writeIf(sv.respond, "respond 410")
		writeIf(sv.connect, "http_connect")
		writeIf(sv.bodyMax > 0, "body_max", sv.bodyMax)
		for _, l := range sv.lines {
			writeIf(true, "path", l.path, l.restriction, l.condition, onlyIf(l.except != "", "except"), l.except)
		}
	}
	return b.String() + "service sso\n" + server
}

func (r modelRoute) pattern() string { return "route " + r.name + onlyIf(r.exact, "=") + r.path }

func onlyIf(condition bool, text string) string {
	if condition {
		return text
	}
	return ""
}
