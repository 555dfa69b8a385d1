package proxy

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"pen/proxy/internal/certs/certtest"
	"pen/state"
)

// secretHash is that of the password "secret".
const secretHash = "$apr1$salt$VEpBc9VHGUKwI9.yg13Iu0"

func basicAuth(credentials string) []string {
	return []string{"Authorization", "Basic " + base64.StdEncoding.EncodeToString([]byte(credentials))}
}

func (s *testProxy) restrict(service string, all ...state.Restriction) {
	for _, r := range all {
		s.apply(state.SetRestriction{Service: service, Rule: r})
	}
}

// askPasswords protects a path with a file of ann and bob, and returns its name.
func (s *testProxy) askPasswords(service, path string) string {
	file := certtest.WriteFile(s.t, s.t.TempDir(), "users", []byte("ann:"+secretHash+"\nbob:"+secretHash+"\n"))
	s.restrict(service, state.Restriction{Path: path, Kind: state.RestrictBasic, Value: file})
	return file
}

// askGateway makes all paths but /fields/Open ask the new service sso.
func (s *testProxy) askGateway(uri string, servers ...string) {
	s.apply(state.AddService{Service: "sso"})
	for i, at := range servers {
		s.server(i, at, func(op *state.SetServer) { op.Service = "sso" })
	}
	s.restrict("", state.Restriction{Kind: state.RestrictForward, Value: "sso", URI: uri, Headers: "Remote-User Remote-Groups", Except: "/fields/Open"})
}

// askSite is askGateway with a new site as the last server.
func (s *httpRig) askSite(uri string, before ...string) *rigSite {
	v := s.newSite("sso")
	s.askGateway(uri, append(before, v.address)...)
	s.secureServers("sso")
	return v
}

// serveGateway admits the user that the header Session names.
func serveGateway(w http.ResponseWriter, r *http.Request) {
	w.Header()["Set-Cookie"] = []string{"a=1", "b=2"}
	if user := r.Header.Get("Session"); user != "" {
		w.Header().Set("Remote-User", user)
		return
	}
	w.Header().Set("Location", "http://sso.test/?to=http://a.test")
	w.WriteHeader(http.StatusFound)
	fmt.Fprint(w, r.Header["X-Forwarded-Method"], r.Header["X-Forwarded-Uri"], r.Header["X-Forwarded-For"])
}

// wantAnew checks the status that a new client gets.
func (s *httpRig) wantAnew(target, status string, header ...string) {
	s.t.Helper()
	s.client = s.newClient()
	s.want(target+" "+s.do("GET", target, nil, header...)[:3], target+" "+status)
}

// wantRawStatus checks the status that a new client gets for a method and a target, sent as they are.
func (s *testProxy) wantRawStatus(request string, want int) {
	s.t.Helper()
	c := s.dial()
	defer c.Close()
	io.WriteString(c, request+" HTTP/1.1\r\nHost: a.test\r\n\r\n")
	if got := headStatus(s.t, bufio.NewReader(c), ""); got != want {
		s.t.Errorf("%s: got status %d, want %d", request, got, want)
	}
}

func (s *httpRig) wantUntouched(all ...*rigSite) {
	s.t.Helper()
	for _, v := range all {
		if v.conns.Load() > 0 || v.latest.Load() != nil {
			s.t.Errorf("server %s has had a connection", v.name)
		}
	}
}

// restrictionScenarios are the httpScenarios of path and auth, and of edited headers.
var restrictionScenarios = []httpScenario{
	{name: "path: the lines of both services apply, before and after strip", run: func(s *httpRig) {
		s.behindCDN()
		s.addEntry("office", true, ann)
		s.route("*/app", "app", s.newSite("app").address)
		s.apply(state.SetRoute{Pattern: "*/app", To: "app", Strip: true})
		s.restrict("", state.Restriction{Path: "/app/a", Except: "/app/a/open"})
		s.restrict("app", state.Restriction{Path: "/b", Kind: state.RestrictACL, Value: "office"})
		for target, want := range map[string]string{"/app/A": "403", "/app/a/open": "200", "/app/%62;x": "403", "//app/b": "403", "/app/c": "200", "/b": "200"} {
			s.wantStatuses(bob, target, want)
		}
		s.wantStatuses(ann, "/app/b", "200")
		s.want(s.do("GET", "/fields/X-Original-Url", nil, "X-Original-URL", "/app/a"), "200 []")
		s.textIn("app", state.OptRespond, "200")
		s.wantStatuses(bob, "/app/b", "403")
	}},
	{name: "path: a rate counts each request once, and moves nobody", run: func(s *httpRig) {
		own := s.own()
		s.setState(own, state.Drain)
		s.route("*/login/api", "api", s.newSite("api").address)
		s.restrict("", state.Restriction{Path: "/login", Kind: state.RestrictRate, Value: "3/86400"})
		s.want(s.do("GET", "/login", nil), "200 "+own.name)
		s.restrict("", state.Restriction{Path: "/reset", Kind: state.RestrictRate, Value: "1/86400"})
		s.wantStatuses("", "/login/api", "200 200 429")
		s.wantStatuses("", "/RESET", "200 429")
		s.wantServer(own)
	}},
	{name: "auth basic admits the users of its file", run: func(s *httpRig) {
		var logged atomic.Value
		s.SetHooks(Hooks{OnHTTP: func(all []*HTTPRecord) { logged.Store(all[len(all)-1].User) }})
		s.set(state.OptHTTPLog, state.Bool(true))
		file := s.askPasswords("", "")
		s.want(s.header("/").Get("WWW-Authenticate"), `Basic realm="/", charset="UTF-8"`)
		s.want(s.do("POST", "/", strings.NewReader("order"), basicAuth("ann:wrong")...)[:3], "401")
		s.wantUntouched(s.sites[:]...)
		for _, user := range []string{"ann", "bob", "ann"} {
			s.want(s.do("POST", "/echo", strings.NewReader("order"), basicAuth(user+":secret")...), "200 order")
			eventually(s.t, user+" in the log", func() bool { return logged.Load() == user })
		}
		s.want(s.do("GET", "/", nil, append(basicAuth("ann:secret"), basicAuth("root:x")...)...)[:3], "401")
		for _, c := range [][2]string{{"bob:" + secretHash[:20], "false 200"}, {"bob:" + secretHash, "true 401"}} {
			os.WriteFile(file, []byte(c[0]), 0o600)
			s.want(fmt.Sprint(s.ReloadFiles() == nil, " ", s.do("GET", "/", nil, basicAuth("ann:secret")...)[:3]), c[1])
		}
	}},
	{name: "auth leaves challenges and the way to HTTPS open", run: func(s *httpRig) {
		const challenge = "/.well-known/acme-challenge/"
		s.askPasswords("", "")
		s.route("*", "app", s.sites[0].address)
		s.wantAnew(challenge+"token", "200")
		s.wantAnew(challenge+"other", "401")
		s.route("*"+challenge, "certbot", s.sites[1].address)
		s.wantAnew(challenge+"other", "200")
		s.apply(setIn("app", state.OptRedirect, state.Int(443)))
		s.wantAnew("/", map[bool]string{true: "401", false: "301"}[s.protocol.tls])
	}},
	{name: "auth forward passes on the gateway's word, and never the client's", run: func(s *httpRig) {
		s.askSite("/gateway", refusing(s.t))
		s.want(s.do("PUT", "/a?b", strings.NewReader("order"), "X-Forwarded-Uri", "/open"), "302 [PUT] [/a?b] [127.0.0.1]")
		s.wantUntouched(s.sites[:]...)
		forged := []string{"Session", "ann", "Remote-User", "root", "Remote_user", "root", "Remote-Groups", "root", "X-Forwarded-Uri", "/"}
		s.want(s.do("GET", "/fields/Remote-User/Remote_user/Remote-Groups/X-Forwarded-Uri", nil, forged...), "200 [ann][][][]")
		s.want(s.do("GET", "/fields/Open/Remote-User/Remote_user", nil, forged...), "200 [][][]")
		s.want(fmt.Sprint(s.header("/")["Set-Cookie"]), "[a=1 b=2]")
		h := s.header("/", "Session", "ann")
		s.want(fmt.Sprint(h["Set-Cookie"], h["Cache-Control"], s.Stats("sso").HTTP.Reused > 0), "[a=1 b=2] [private] true")

		s.askPasswords("", "/fields")
		s.want(s.do("GET", "/fields/Remote-User", nil, append(forged, basicAuth("bob:wrong")...)...)[:3], "401")
		s.want(s.do("GET", "/fields/Remote-User", nil, append(forged, basicAuth("bob:secret")...)...), "200 [ann]")
		s.want(s.do("GET", "/fields/Open/%2e%2e/%2e%2e/a", nil, forged...)[:3], "400")
	}},
	{name: "auth forward with host follows the gateway's rule for Host, and no other", run: func(s *httpRig) {
		s.askGateway("/", webServer(s.t, func(w http.ResponseWriter, r *http.Request) {
			w.WriteHeader(http.StatusFound)
			fmt.Fprint(w, r.Host, " ", r.Header["X-Forwarded-Host"], r.Header["Cookie"], r.Header["Added"])
		})...)
		asks := func(words, want string) {
			s.t.Helper()
			s.restrict("", state.Restriction{Kind: state.RestrictForward, Value: "sso", URI: "/", Headers: words})
			s.want(s.do("GET", "/", nil, "Cookie", "a=1"), "302 "+want+" [localhost] [a=1] []")
		}
		asks("host", "localhost")
		s.rule("sso", "request set Host auth.test", "request remove Cookie", "request set Added x", "request set X-Forwarded-Host x")
		asks("Remote-User", "localhost")
		asks("Remote-User host", "auth.test")
		s.rule("sso", "request set host auth.$host")
		asks("host", "auth.localhost")
		s.rule("sso", "request set Host $client_cert_subject")
		asks("host", "localhost")
	}},
	{name: "auth forward holds bodies until the verdict, and waits for a slot", run: func(s *httpRig) {
		sso, data, done := s.askSite("/later/ok"), make([]byte, 100<<10), make(chan struct{})
		s.apply(setIn("sso", state.OptConnMax, state.Int(2)), setIn("sso", state.OptResponseTimeout, state.Int(60_000)))
		go func() {
			defer close(done)
			atOnce(3, func() { s.want(s.do("PUT", "/size", bytes.NewReader(data)), fmt.Sprint("200 ", len(data))) })
		}()
		eventually(s.t, "two queries", func() bool { return sso.held.Load() == 2 })
		s.wantUntouched(s.sites[:]...)
		s.finish()
		<-done
		s.holds("sso", 0)
	}},
	{name: "auth forward repeats a query that crosses a close", run: func(s *httpRig) {
		sso := s.askSite("/ok")
		own := s.own()
		s.askGateway("/crash")
		s.wantServer(own)
		s.want(fmt.Sprint(sso.crashes.Load()), "2")
	}},
	{name: "auth forward fails closed", run: func(s *httpRig) {
		s.askSite("/cut")
		s.wantAnew("/", "503")
		s.askGateway("/later/ok")
		s.apply(setIn("sso", state.OptResponseTimeout, state.Int(50)))
		s.wantAnew("/", "503")
		s.askGateway("/ok")
		for _, index := range []int{state.Emergency, state.Abuse} {
			s.server(index, s.sites[0].address, func(op *state.SetServer) { op.Service = "sso" })
		}
		for _, ops := range [][]state.Op{
			{setIn("sso", state.OptRespond, state.Text("200")), setIn("sso", state.OptResponseTimeout, state.Int(0))},
			{setIn("sso", state.OptRespond, state.Text("")), setIn("sso", state.OptDummy, state.Bool(true))},
			{setIn("sso", state.OptDummy, state.Bool(false)), denyLoopback, setIn("sso", state.OptClientACL, state.Int(1))},
			{state.ClearACL{List: 1}, state.RemoveServer{Service: "sso"}},
			{state.RemoveService{Service: "sso"}},
		} {
			s.holds("sso", 0)
			s.apply(ops...)
			s.wantAnew("/", "503")
		}
		s.wantUntouched(s.sites[:]...)
		s.refused(AuthFailed, 7)
	}},
	{name: "each line of a response's header is edited", run: func(s *httpRig) {
		s.route("*", "app", s.sites[0].address)
		s.rule("", "response replace location http:// https://", "response append Set-Cookie ; $x", "response append Absent x")
		s.rule("app", "response replace location http:// https://", "response replace Set-Cookie =2")
		h := s.header("/gateway")
		s.want(fmt.Sprintf("%q", [][]string{h["Location"], h["Set-Cookie"], h["Absent"]}), `[["https://sso.test/?to=http://a.test"] ["a=1; $x" "b; $x"] []]`)
	}},
}

// Each row is what one client sends at once.
func TestAuthJudgesEveryRequestOfAConnection(t *testing.T) {
	s := newWeb(t, Options{}, webServer(t, func(w http.ResponseWriter, r *http.Request) {
		if _, err := io.ReadAll(r.Body); r.URL.Path == "/secret" && err == nil {
			t.Errorf("the server has got %v", r)
		}
	})...)
	s.askGateway("/", webServer(t, serveGateway)...)
	const rest, signed = " HTTP/1.1|Host: a|", " HTTP/1.1|Host: a|Session: ann|"
	const admitted, secret = "GET /" + signed + "|", "GET /secret" + rest + "|"
	for _, c := range [][2]string{
		{admitted + secret + admitted, "200 302 200"},
		{"GET /fields/Open" + rest + "|" + secret, "200 302"},
		{"GET /fields/Open" + rest + "Connection: upgrade|Upgrade: websocket||" + secret, "200 302"},
		{"GET /secret" + rest + "Connection: upgrade|Upgrade: websocket||" + secret, "302 302"},
		{"PUT /secret" + rest + "Content-Length: 2||ab" + admitted, "302 200"},
		{"PUT /secret" + rest + "Content-Length: 2|Expect: 100-continue||", "302"},
		{"PUT /secret" + signed + "Transfer-Encoding: chunked||0|Remote_User: root||", "400"},
		{"GET /secret" + signed + "Connection: remote-user||", "400"},
		{"GET http://a/secret" + rest + "|", "302"},
		{"GET secret/x://a/fields/Open" + rest + "|", "400"},
		{"CONNECT /fields/Open" + rest + "|" + secret, "400"},
	} {
		conn := s.dial()
		io.WriteString(conn, strings.ReplaceAll(c[0], "|", "\r\n"))
		in := bufio.NewReader(conn)
		for want := range strings.FieldsSeq(c[1]) {
			r, err := http.ReadResponse(in, nil)
			if err != nil || fmt.Sprint(r.StatusCode) != want {
				t.Fatalf("%s: got %v, %v, want %s", c[0], r, err, c[1])
			}
			r.Body.Close()
		}
		conn.Close()
	}
}

func TestAChangeOfSettingsKeepsTheRateOfAPathWithSeveralLines(t *testing.T) {
	s := newAuthRig(t)
	s.addEntry("office", true, "127.0.0.1")
	s.restrict("",
		state.Restriction{Path: "/login", Kind: state.RestrictACL, Value: "office"},
		state.Restriction{Path: "/login", Kind: state.RestrictRate, Value: "1/86400"})
	s.wantAnew("/login", "200")
	s.restrict("", state.Restriction{Path: "/other"})
	s.wantAnew("/login", "429")
}

func TestARequestMustBeWithinEveryRateThatCoversIt(t *testing.T) {
	s := newAuthRig(t)
	s.route("*/login", "app", s.sites[0].address)
	s.restrict("",
		state.Restriction{Path: "/login", Kind: state.RestrictRate, Value: "1/86400"},
		state.Restriction{Path: "/login/form", Kind: state.RestrictRate, Value: "100/86400"})
	s.own() // the next request changes the server, and so is routed twice
	s.wantStatuses("", "/login/form", "200 429")
}

func TestTheAccessListOfAPathRefusesAClientWithoutAnAddress(t *testing.T) {
	s := newWeb(t, Options{}, webServer(t, func(http.ResponseWriter, *http.Request) {})...)
	s.listen(filepath.Join(t.TempDir(), "socket"))
	s.addEntry("office", true, "127.0.0.1")
	s.restrict("", state.Restriction{Path: "/admin", Kind: state.RestrictACL, Value: "office"})
	s.restrict("", state.Restriction{Kind: state.RestrictRate, Value: "100/1"})
	s.wantRawStatus("GET /", http.StatusOK)
	s.wantRawStatus("GET /admin", http.StatusForbidden)
}

// The server behind such a route may serve more than challenges.
func TestARouteForChallengesOpensOnlyChallenges(t *testing.T) {
	const challenge = "/.well-known/acme-challenge/"
	s := newAuthRig(t)
	s.askPasswords("", "")
	s.route("*"+challenge, "certbot", s.sites[0].address)
	s.wantRawStatus("GET "+challenge+"other", http.StatusOK)
	s.wantRawStatus("GET "+challenge+"other/page.php", http.StatusUnauthorized)
	s.wantRawStatus("GET "+challenge+"other?page=admin", http.StatusUnauthorized)
	s.wantRawStatus("DELETE "+challenge+"other", http.StatusUnauthorized)
}

// A redirect's target may be a secret, such as a link with a token.
func TestAPasswordProtectsARedirect(t *testing.T) {
	s := newAuthRig(t)
	s.askPasswords("", "")
	s.textIn("", state.OptRedirectTo, "to https://b.test/secret")
	s.wantAnew("/", "401")
	s.wantAnew("/", "302", basicAuth("ann:secret")...)
}

// The gateway would judge the path before the "#", and the server might read on.
func TestAGatewayIsNotAskedAboutAPathWithAFragment(t *testing.T) {
	s := newAuthRig(t)
	s.askSite("/ok")
	s.wantRawStatus("GET /a", http.StatusOK)
	s.wantRawStatus("GET /a#b", http.StatusBadRequest)
}

func TestAQueryEndsWithItsRequest(t *testing.T) {
	var asked atomic.Int32
	s := newWeb(t, Options{}, refusing(t))
	s.askGateway("/", webServer(t, func(_ http.ResponseWriter, r *http.Request) {
		asked.Add(1)
		<-r.Context().Done()
		asked.Add(-1)
	})...)
	s.apply(setIn("sso", state.OptResponseTimeout, state.Int(3_600_000)))
	for _, end := range []func(){
		func() { s.CloseConnections("", func(*ConnStats) bool { return true }) },
		func() { s.CloseServer("sso", 0) },
		func() {}, // only the client gives up
		func() { s.SetMode(Standby) },
	} {
		c := s.dial()
		io.WriteString(c, requestFor("a.test/"))
		eventually(t, "a query", func() bool { return asked.Load() == 1 })
		s.engine.onAllLoops(func(l *loop) { l.conns.all(func(c *conn) { l.catchUp(c); l.askToReconnect(c) }) })
		end()
		c.Close()
		eventually(t, "its end", func() bool { return asked.Load() == 0 && s.Servers("sso")[0].Conns == 0 })
		s.holds("", 0)
		s.holds("sso", 0)
	}
}

func TestAMissingFileOfUsersAdmitsNobodyUntilItAppears(t *testing.T) {
	s, file := newWeb(t, Options{}, webServer(t, func(http.ResponseWriter, *http.Request) {})...), filepath.Join(t.TempDir(), "users")
	view, err := s.machine.View().Preview(state.Command{Ops: []state.Op{state.SetRestriction{Rule: state.Restriction{Kind: state.RestrictBasic, Value: file}}}})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Configure(view); !strings.Contains(fmt.Sprint(err), file) {
		t.Errorf("got %v, want an error about the file", err)
	}
	gets := func(status string) bool {
		c := s.dial()
		defer c.Close()
		io.WriteString(c, "GET / HTTP/1.0\r\n\r\n")
		return strings.Contains(all(t, c), status)
	}
	if !gets(" 503 ") || len(s.LineFileFaults("")) != 1 {
		t.Error("want status 503, and a fault")
	}
	os.WriteFile(file, []byte("ann:"+secretHash), 0o600)
	eventually(t, "status 401", func() bool { return gets(" 401 ") && s.LineFileFaults("") == nil })
}

func TestAReloadReadsEachFileOfLinesOnce(t *testing.T) {
	s := newWeb(t, Options{}, startServer(t, loopback, mirror))
	s.apply(state.SetLevel{Level: state.NewestLevel}, state.AddService{Service: "b"}, state.AddService{Service: "c"})
	shared, own := s.askPasswords("", ""), s.askPasswords("c", "")
	s.restrict("b", state.Restriction{Kind: state.RestrictBasic, Value: shared})
	os.Remove(shared)
	os.Remove(own)
	got := fmt.Sprint(s.ReloadFiles())
	if strings.Count(got, shared) != 1 || strings.Count(got, own) != 1 {
		t.Errorf("got %s, want one error for each of two files", got)
	}
}
