package policy_test

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"strings"
	"testing"

	"pen/internal/config"
	"pen/proxy/internal/acl"
	"pen/proxy/internal/backend"
	"pen/proxy/internal/forwardauth"
	"pen/proxy/internal/htpasswd"
	"pen/proxy/internal/http1"
	"pen/proxy/internal/linefile"
	"pen/proxy/internal/policy"
	"pen/state"
)

// The clients that the lists of every site know.
const (
	clerk    = "192.0.2.1"    // in the list office
	stranger = "198.51.100.1" // in the block list blocked
	cdn      = "203.0.113.1"  // in the list cdn
	outlaw   = "192.0.2.66"   // banned
	local    = ""             // on a Unix socket
)

// preamble precedes the lines of every site. They continue the listening service, front.
const preamble = `acl office permit 192.0.2.0/24
acl blocked deny 198.51.100.0/24
acl cdn permit 203.0.113.0/24
service front
listen 8080
http
`

const (
	server = "server a 10.0.0.1:80"

	ownChallenge   = "/.well-known/acme-challenge/own-0123456789abcdefghij"
	otherChallenge = "/.well-known/acme-challenge/its-0123456789abcdefghij"
)

// lineFiles are the files of `path` and `auth`. ann's password is secret, and bob's is other.
var lineFiles = map[string]string{
	"/keys":     "shop 0123456789abcdef\n",
	"/crawlers": "GPTBot\nCCBot\n" + otherCrawlers(198),
	"/users":    "ann:$apr1$abcdefgh$h9FWgUz3n9YxylKLlR5SQ/\nbob:$apr1$abcdefgi$T.W70a/YtrS7s58/Qa8ho0\n",
	"/admins":   "bob:$apr1$abcdefgi$T.W70a/YtrS7s58/Qa8ho0\n",
}

// otherCrawlers returns n lines with names that begin with all letters.
func otherCrawlers(n int) string {
	var lines strings.Builder
	for i := range n {
		fmt.Fprintf(&lines, "%c%c%cspider%d\n", 'a'+i%26, 'a'+i*7%25, 'a'+i*11%23, i)
	}
	return lines.String()
}

// site is a configuration in force, without listeners and servers.
type site struct {
	t        testing.TB
	services map[string]*policy.Service
	backends map[string]*backend.Service
	files    map[string]*lineFile // the files of this configuration, by name
	lists    *acl.Lists
	log      bytes.Buffer

	challenges map[string]string
	buildErr   error
}

// emptySite returns a site that has yet to be configured.
func emptySite(t testing.TB) *site {
	return &site{
		t:        t,
		services: map[string]*policy.Service{},
		backends: map[string]*backend.Service{},
	}
}

// newSite returns a site with these lines of a configuration file. "; " separates lines too.
func newSite(t testing.TB, lines string, more ...state.Op) *site {
	t.Helper()
	s := emptySite(t)
	s.configure(lines, more...)
	return s
}

// configure replaces the site's lines. more does what no file can.
func (s *site) configure(lines string, more ...state.Op) {
	s.t.Helper()
	view := s.plan(preamble+strings.ReplaceAll(lines, "; ", "\n"), more)
	s.lists = s.lists.Compile(view, nil)
	for _, sv := range view.Services {
		if s.services[sv.Name] == nil {
			s.backends[sv.Name] = backend.New(sv, backend.Options{})
			s.services[sv.Name] = policy.New(sv.Name, s.backends[sv.Name], slog.New(slog.NewTextHandler(&s.log, nil)))
		}
	}
	s.buildErr = nil
	s.files = map[string]*lineFile{}
	for _, sv := range view.Services {
		change, err := s.services[sv.Name].Build(view, sv, s.sources(view, sv))
		s.buildErr = errors.Join(s.buildErr, err)
		s.backends[sv.Name].Build(view, sv, s.lists).Publish()
		change.Publish()
	}
}

func (s *site) plan(text string, more []state.Op) *state.View {
	s.t.Helper()
	statements, err := config.ParseReader("/pen.conf", strings.NewReader(text))
	if err != nil {
		s.t.Fatalf("%v in:\n%s", err, text)
	}
	plan, err := config.Planner{}.Plan(s.t.Context(), statements)
	if err != nil {
		s.t.Fatalf("%v in:\n%s", err, text)
	}
	ops := []state.Op{
		state.SetLevel{Level: state.NewestLevel},
		state.SetBan{Prefix: netip.MustParsePrefix(outlaw + "/32"), Until: state.Forever},
	}
	view, err := plan.View.Preview(state.Command{Ops: append(ops, more...)})
	if err != nil {
		s.t.Fatal(err)
	}
	return view
}

func (s *site) sources(view *state.View, sv *state.Service) *policy.Sources {
	return &policy.Sources{
		Service: func(name string) *policy.Service {
			if view.Service(name) == nil {
				return nil
			}
			return s.services[name]
		},
		File:       s.openFile,
		Lists:      s.lists,
		HasACMEDir: sv.HTTP.ACMEDir != "",
		Challenges: s.challenges,
		Trust:      s.loadTrust(sv),
		BehindTLS:  view.BehindTLS()[sv.Name],
	}
}

// answerChallenges makes the next configuration answer ownChallenge.
func (s *site) answerChallenges() {
	s.challenges = map[string]string{ownChallenge[strings.LastIndex(ownChallenge, "/")+1:]: "proof"}
}

type lineFile struct{ contents *linefile.Contents }

func (f *lineFile) Current() *linefile.Contents { return f.contents }

var errNoFile = errors.New("no such file")

func (s *site) openFile(line state.Restriction, old policy.LineFile) (policy.LineFile, error) {
	name := line.File()
	text, ok := lineFiles[strings.Replace(name, "stored:", "/", 1)]
	if !ok {
		return &lineFile{}, errNoFile
	}
	if s.files[name] == nil {
		contents, err := linefile.Parse(linefile.KindOf(line), []byte(text))
		if err != nil {
			s.t.Fatal(err)
		}
		s.files[name] = &lineFile{contents}
	}
	if old != nil {
		s.files[name].contents.Inherit(old.Current())
	}
	return s.files[name], nil
}

func password(nameAndPassword string) string {
	return "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte(nameAndPassword))
}

// The cookies for which the gateway of `auth forward` admits a request, or gives no verdict. It answers
// any other request with 302.
const (
	session      = "Cookie: session"
	breakGateway = "Cookie: break"
)

// conn is a client's connection. It joins a parser to the policy, as the event loops do.
type conn struct {
	http1.Exchange
	policy.Decision
	policy.Connection

	site  *site
	entry *policy.Service
	stale bool
	out   []byte
}

// connect returns a connection from peer to the service front.
func (s *site) connect(peer string) *conn {
	addr, _ := netip.ParseAddr(peer) // local has none
	c := &conn{site: s, entry: s.services["front"], out: make([]byte, 0, 1024)}
	c.Port = 8080
	c.Init(http1.Rewriter{Client: addr, Router: c})
	return c
}

func (c *conn) Identify(peer netip.Addr, fields []byte) (netip.Addr, bool) {
	client := c.Decision.Identify(c.entry, peer, fields)
	return client, c.IsProxied()
}

func (c *conn) ClientHeader() string { return c.site.backends["front"].Spec().HTTP.ClientFrom.Header }

func (c *conn) Route(head []byte) (http1.Edits, bool) {
	return c.Decide(&policy.Request{
		Entry:      c.entry,
		Connection: &c.Connection,
		Parser:     &c.Exchange,
		Head:       head,
		Stale:      c.stale,
	})
}

func (c *conn) AdmitsBody(size int64) bool { return c.Decision.AdmitsBody(c.entry, size) }

// parse has a request decided, and returns the head that a server would get.
func (c *conn) parse(request []byte) []byte {
	c.Restart()
	out, _, _ := c.FromClient(c.out, request, nil)
	return out
}

// result is what has become of a request.
type result struct {
	policy.Destination
	status  int      // of pen's own response; 0: a server gets the request
	service string   // the service that gets or answers the request
	abuse   bool     // the server is the abuse server
	head    string   // what the server gets
	checks  []string // the texts of the auth checks that were left to the caller
}

// String returns "SERVICE TARGET" for a request that a server gets, and else "STATUS SERVICE".
func (r result) String() string {
	switch {
	case r.status != 0:
		return fmt.Sprint(r.status, " ", r.service)
	case r.abuse:
		return r.service + "'s abuse server"
	}
	return r.service + " " + strings.Fields(r.head)[1]
}

// headOf completes a request such as "GET /" with a version, and with a Host unless fields have one.
// "Host:" stands for no Host.
func headOf(line string, fields ...string) []byte {
	all := []string{line + " HTTP/1.1", "Host: www.test"}
	for _, field := range fields {
		switch {
		case field == "Host:":
			all = append([]string{line + " HTTP/1.0"}, all[2:]...)
		case strings.HasPrefix(field, "Host:"):
			all[1] = field
		case field != "":
			all = append(all, field)
		}
	}
	return []byte(strings.Join(all, "\r\n") + "\r\n\r\n")
}

// send takes a request as far as its server or pen's answer, with the work of the event loop and of
// backend's access lists.
func (c *conn) send(line string, fields ...string) result {
	r := result{head: string(c.parse(headOf(line, fields...)))}
	c.Commit()
	if !c.Begun() {
		return result{status: c.Fault().ErrorResponse().Status, service: "front"}
	}
	for check := c.NextCheck(); check != nil; check = c.NextCheck() {
		if c.Service != nil {
			c.site.t.Fatalf("%s has a service before its auth checks have passed", line)
		}
		r.checks = append(r.checks, string(check.Text))
		verdict, err := c.judge(check)
		c.Resume(c.entry, &verdict, err)
	}
	r.Destination = c.Destination
	r.service = c.Target(c.entry).Owner.(string)
	servers := c.site.backends[r.service]
	switch {
	case c.Service == nil:
		r.status = cmp.Or(c.Response, http1.StatusResponse(http.StatusAccepted)).Status // 202: left to acme_dir
	case servers.DeniedByACL(c.Client()):
		r.status = http.StatusForbidden
	default:
		r.abuse = !servers.Permits(servers.Spec().ClientACL, c.Client())
	}
	return r
}

var errGateway = errors.New("the gateway gives no verdict")

func (c *conn) judge(check *policy.AuthCheck) (forwardauth.Verdict, error) {
	switch {
	case check.File != nil:
		user, err := htpasswd.NewQueue(make(htpasswd.Workers, 1)).Check(c.site.t.Context(), check.File, c.Client(), check.Text)
		return forwardauth.Verdict{Admits: user != ""}, err
	case check.Asked == nil || !check.Asked.TakesQueries(c.Client()) || bytes.Contains(check.Text, []byte(breakGateway)):
		return forwardauth.Verdict{}, errGateway
	case bytes.Contains(check.Text, []byte(session)):
		return forwardauth.Verdict{Admits: true}, nil
	}
	return forwardauth.Verdict{Refusal: http1.StatusResponse(http.StatusFound)}, nil
}

// response returns what the client gets of a server's response to the latest request.
func (c *conn) response() string {
	const plain = "HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\npage"
	if !c.EditsResponse() {
		return plain
	}
	return string(c.EditResponses(new([]byte), []byte(plain), ""))
}

// expect sends a request on a new connection, and compares the result's String with want.
func (s *site) expect(want, peer, line string, fields ...string) result {
	s.t.Helper()
	got := s.connect(peer).send(line, fields...)
	if got.String() != want {
		s.t.Errorf("%s %q from %q: got %v, want %s", line, fields, peer, got, want)
	}
	return got
}

func equal[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

func contains(t *testing.T, text, part string, want bool) {
	t.Helper()
	if strings.Contains(text, part) != want {
		t.Errorf("%q contains %q: got %t, want %t", text, part, !want, want)
	}
}
