package proxy

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"pen/state"
)

// ruleScenarios are the rows of httpScenarios for cookies, header rules, strip, fixed answers and
// response_timeout.
var ruleScenarios = []httpScenario{
	{name: "cookies spread the clients of one address, and keep each on its server", run: func(s *httpRig) {
		s.set(state.OptHash, state.Int(int(state.HashOn)))
		cookies := s.cookies()
		for _, v := range []*rigSite{s.sites[0], s.sites[1], s.sites[1], s.sites[0]} { // on one connection, as from a proxy
			s.want(s.visit("x=y; "+cookies[v.index]), v.name+" ")
		}
	}},
	{name: "a response that sets the cookie is private", run: func(s *httpRig) {
		s.text(state.OptCookie, "route")
		s.rule("", "response set Cache-Control max-age=60")
		h := s.header("/", "Cookie", "route=forged")
		c, err := http.ParseSetCookie(h.Get("Set-Cookie"))
		if err != nil || !c.HttpOnly || c.SameSite != http.SameSiteLaxMode || c.Secure != s.protocol.tls || c.Path != "/" {
			s.t.Fatalf("got %v, %v", c, err)
		}
		s.want(fmt.Sprint(h["Cache-Control"]), "[max-age=60 private]")
		s.want(fmt.Sprint(s.header("/", "Cookie", "route="+c.Value)["Cache-Control"]), "[max-age=60]")
	}},
	{name: "the cookie has its attributes", run: func(s *httpRig) {
		s.text(state.OptCookie, "route")
		s.text(state.OptCookieAttributes, "SameSite=None Domain=a.test Path=/a Max-Age=60")
		_, attributes, _ := strings.Cut(s.header("/").Get("Set-Cookie"), "; ")
		s.want(attributes, "Path=/a; Domain=a.test; Max-Age=60; HttpOnly; SameSite=None; Secure")
	}},
	{name: "drain keeps the clients with its cookie, and only those", run: func(s *httpRig) {
		cookies := s.cookies()
		s.setState(s.sites[0], state.Drain)
		s.want(s.visit(cookies[0]), "a ")
		s.want(s.visit(""), "b "+cookies[1])
	}},
	{name: "leave gives a client another cookie", run: movesCookie(inState(state.Leave))},
	{name: "maint gives a client another cookie", run: movesCookie(inState(state.Maint))},
	{name: "failed checks give a client another cookie", run: movesCookie((*httpRig).sicken)},
	{name: "a refused connect gives a client another cookie", run: movesCookie(func(s *httpRig, v *rigSite) { s.server(v.index, refusing(s.t), nil) })},
	{name: "a burst of streams stays at its cookie's full server", run: func(s *httpRig) {
		if !s.protocol.http2 {
			return
		}
		cookies := s.cookies()
		for _, v := range s.sites {
			s.setState(v, state.Maint) // frees the slots of kept connections
			s.awaitUnused(v)
			s.setState(v, state.Ready)
		}
		s.limit(2)
		s.set(state.OptRoundRobin, state.Bool(true))
		s.client = s.newClient()
		began := time.Now()
		s.want(s.visit(cookies[1]), "b ") // leaves an idle connection that suits none of the following
		atOnce(30, func() {
			if got := s.visit(cookies[0]); time.Since(began) < stallTime { // after that it may give up on its server
				s.want(got, "a ")
			}
		})
	}},
	{name: "a burst of streams waits for its own requests under roundrobin", run: func(s *httpRig) {
		if !s.protocol.http2 {
			return
		}
		for _, v := range s.sites {
			s.apply(state.SetServer{Index: v.index, Fields: state.FieldSoft | state.FieldHard, Server: state.Server{Soft: 1, Hard: 2}})
		}
		s.set(state.OptRoundRobin, state.Bool(true))
		s.want(s.do("GET", "/", nil)[:3], "200")
		for range 3 {
			atOnce(30, func() { s.want(s.do("GET", "/", nil)[:3], "200") })
		}
	}},
	{name: "a client with a cookie waits in the queue for its own server", run: func(s *httpRig) {
		cookies := s.cookies()
		s.setState(s.sites[0], state.Maint) // frees the slots of kept connections
		s.awaitUnused(s.sites[0])
		s.setState(s.sites[0], state.Ready)
		s.client = s.newClient()
		stream := s.fill()
		s.setState(s.sites[1], state.Ready) // free, but without the session
		s.client = s.newClient()
		got := make(chan string)
		go func() { got <- s.visit(cookies[0]) }()
		eventually(s.t, "a queued client", func() bool { return s.Stats("").Queued > 0 })
		stream.Close()
		s.want(<-got, "a ")
	}},

	{name: "request rules of both services apply, to every request", run: func(s *httpRig) {
		s.route("*/fields", "api", s.newSite("api").address)
		s.rule("", "request set A $client $scheme $host", "request set B entry", "request remove C")
		s.rule("api", "request add B routed")
		for range 2 {
			s.want(s.do("GET", "/fields/A/B/C", nil, "A", "x", "B", "x", "C", "x"), fmt.Sprintf("200 [127.0.0.1 %s localhost][entry routed][]", s.scheme()))
		}
	}},
	{name: "response rules apply, also to pen's own responses", run: func(s *httpRig) {
		s.route("*/away", "away", refusing(s.t))
		s.rule("", "response set A $scheme", "response remove Date")
		s.rule("away", "response add A $host")
		h := s.header("/")
		s.want(fmt.Sprint(h["A"], h["Date"]), "["+s.scheme()+"] []")
		s.want(fmt.Sprint(s.header("/away")["A"]), "["+s.scheme()+" localhost]")
		s.client = s.newClient()
		s.want(fmt.Sprint(s.header("/", "Cookie", strings.Repeat("x", 100<<10))["A"]), "["+s.scheme()+"]")
	}},
	{name: "large bodies pass rules unchanged", heavy: true, run: func(s *httpRig) {
		s.rule("", "request set A b", "response set A "+strings.Repeat("b", 3000))
		data := random(300 << 10)
		for _, body := range []io.Reader{bytes.NewReader(data), io.MultiReader(bytes.NewReader(data))} {
			if got := s.do("POST", "/echo", body); got != "200 "+string(data) {
				s.t.Errorf("got %d bytes, %.40q, want the %d that were sent", len(got), got, len(data))
			}
		}
	}},

	{name: "strip removes the route's path and nothing else", run: func(s *httpRig) {
		s.route("*/app", "app", s.newSite("app").address)
		s.apply(state.SetRoute{Pattern: "*/app", To: "app", Strip: true}, state.SetRoute{Pattern: "*/head", To: "app"})
		s.want(s.do("GET", "/app/head/a%2fb//c?/app", nil), "200 /head/a%2fb//c?/app [127.0.0.1]")
		s.want(s.do("GET", "/head/app", nil), "200 /head/app [127.0.0.1]")
		s.want(s.do("GET", "//head/a%2fb?//x", nil), "200 /head/a%2fb?//x [127.0.0.1]")
		s.want(s.do("GET", "/%61pp/head", nil), "200 /head [127.0.0.1]")
		s.want(s.do("POST", "/app", strings.NewReader("order")), "200 app")
		for _, target := range []string{"/app/../head", "/app/../app/x", "/x%2fy/../head"} {
			s.want(s.do("GET", target, nil)[:3], "400")
			s.client = s.newClient()
		}
		if !s.protocol.http2 { // net/http sends no fragment
			for target, want := range map[string]string{"/x#/../head": "400", "/app/#/../../app": "400", "/app/x#y?/../..": "200"} {
				conn, err := s.connect(s.requests)
				if err != nil {
					s.t.Fatal(err)
				}
				io.WriteString(conn, "GET "+target+" HTTP/1.1\r\nHost: a\r\n\r\n")
				s.want(fmt.Sprint(headStatus(s.t, bufio.NewReader(conn), "GET")), want)
				conn.Close()
			}
		}
	}},
	{name: "respond needs no server", run: func(s *httpRig) {
		s.own()
		s.route("*/gone", "gone")
		for status, want := range map[string]string{"410": "410 Gone\n", `200 a\n\x00$b`: "200 a\n\x00$b", "204": "204 ", "503": "503 Service Unavailable\n"} {
			s.apply(state.Set{Service: "gone", Option: state.OptRespond, Value: state.Text(status)})
			s.want(s.do("POST", "/gone", strings.NewReader("order")), want)
			s.client = s.newClient()
		}
		s.want(fmt.Sprint(s.Stats("gone").HTTP.OwnResponses[503]), "0") // no error of pen's
	}},
	{name: "respond and redirect obey client_acl", run: func(s *httpRig) {
		s.route("*", "inner")
		s.apply(
			state.AppendACL{List: 1, Entry: state.ACLEntry{Permit: true, Addr: netip.MustParseAddr("10.0.0.0"), Mask: netip.MustParseAddr("255.0.0.0")}},
			state.Set{Service: "inner", Option: state.OptClientACL, Value: state.Int(1)},
			state.Set{Service: "inner", Option: state.OptRespond, Value: state.Text("200")},
		)
		s.want(s.do("GET", "/", nil)[:3], "403")
		s.apply(
			state.Set{Service: "inner", Option: state.OptRespond, Value: state.Text("")},
			state.Set{Service: "inner", Option: state.OptRedirect, Value: state.Int(443)},
		)
		s.client = s.newClient()
		s.want(s.do("GET", "/", nil)[:3], "403")
	}},
	{name: "redirect to a URL", run: func(s *httpRig) {
		s.route("*/old", "old")
		s.apply(state.SetRoute{Pattern: "*/old", To: "old", Strip: true})
		for to, want := range map[string]string{"https://b.test/": "302 https://b.test/", "/new$path 308": "308 /new/a%2f?b"} {
			s.apply(state.Set{Service: "old", Option: state.OptRedirectTo, Value: state.Text("to " + to)})
			r, err := s.send("GET", "/old/a%2f?b", nil)
			if err != nil {
				s.t.Fatal(err)
			}
			r.Body.Close()
			s.want(fmt.Sprint(r.StatusCode, " ", r.Header.Get("Location")), want)
		}
	}},

	{name: "a late response becomes 504, and is not repeated", run: func(s *httpRig) {
		s.own()
		s.set(state.OptResponseTimeout, state.Int(50))
		s.rule("", "response set A b")
		r, err := s.send("GET", "/later/", nil)
		if err != nil {
			s.t.Fatal(err)
		}
		r.Body.Close()
		counted := s.Stats("").HTTP
		s.want(fmt.Sprint(r.StatusCode, r.Header["A"], counted.OwnResponses[504], counted.Repeated), "504 [b] 1 0")
		eventually(s.t, "the server sees the request end", func() bool { return s.sites[0].held.Load()+s.sites[1].held.Load() == 0 })
	}},
	{name: "an upload that its server does not read becomes 504", heavy: true, run: func(s *httpRig) {
		s.set(state.OptResponseTimeout, state.Int(50))
		if s.protocol.http2 {
			s.want(s.do("POST", "/later/", rand.Reader)[:3], "504")
			return
		}
		conn, err := s.connect(s.requests)
		if err != nil {
			s.t.Fatal(err)
		}
		var upload sync.WaitGroup
		defer upload.Wait()
		defer conn.Close()
		upload.Go(func() {
			io.Copy(conn, io.MultiReader(strings.NewReader("POST /later/ HTTP/1.1\r\nHost: a\r\nContent-Length: 999999999999\r\n\r\n"), rand.Reader))
		})
		conn.SetReadDeadline(time.Now().Add(hangs))
		s.want(fmt.Sprint(headStatus(s.t, bufio.NewReader(conn), "POST")), "504")
	}},
	{name: "pipelined requests are answered in order up to a 504", run: func(s *httpRig) {
		if s.protocol.http2 {
			return
		}
		s.route("*/later", "late", s.newSite("late").address)
		s.apply(state.Set{Service: "late", Option: state.OptResponseTimeout, Value: state.Int(50)})
		s.rule("", "response set A $host")
		conn, err := s.connect(s.requests)
		if err != nil {
			s.t.Fatal(err)
		}
		defer conn.Close()
		conn.SetDeadline(time.Now().Add(hangs))
		io.WriteString(conn, "GET / HTTP/1.1\r\nHost: a\r\n\r\nGET / HTTP/1.1\r\nHost: b\r\n\r\nGET /later/ HTTP/1.1\r\nHost: c\r\n\r\n")
		got := regexp.MustCompile(`HTTP/1.1 \d+|A: .`).FindAllString(all(s.t, conn), -1)
		s.want(strings.Join(got, ", "), "HTTP/1.1 200, A: a, HTTP/1.1 200, A: b, HTTP/1.1 504, A: c")
	}},
	{name: "response_timeout spares a slow upload and a slow body", run: func(s *httpRig) {
		const timeout = 400 * time.Millisecond
		s.own()
		s.set(state.OptResponseTimeout, state.Int(int(timeout/time.Millisecond)))
		began := time.Now()
		r, err := s.send("GET", "/stream", nil)
		if err == nil && r.StatusCode == http.StatusGatewayTimeout && time.Since(began) >= timeout {
			r.Body.Close()
			s.t.Skip("the machine is too busy")
		} else if err != nil {
			s.t.Fatal(err)
		}
		defer r.Body.Close()
		body, upload := io.Pipe()
		began = time.Now()
		time.AfterFunc(timeout*3/2, func() { io.WriteString(upload, "order"); upload.Close() })
		if got := s.do("POST", "/echo", body); got != "200 order" && time.Since(began) < timeout*5/2 { // else the server was late indeed
			s.t.Errorf("got %q for a slow upload", got)
		}
		s.finish()
		s.want(all(s.t, r.Body)[:len(firstEvent)], firstEvent)
	}},
}

// rule adds lines such as "request set NAME VALUE" to a service.
func (s *testProxy) rule(service string, lines ...string) {
	s.t.Helper()
	for _, line := range lines {
		words := append(strings.SplitN(line, " ", 4), "")
		action := state.HeaderSet + state.HeaderAction(slices.Index(state.HeaderActions, words[1]))
		s.apply(state.SetHeader{Service: service, Rule: state.HeaderRule{Response: words[0] == "response", Action: action, Name: words[2], Value: words[3]}})
	}
}

// get returns the header and the body of the response to a GET.
func (s *httpRig) get(target string, header ...string) (http.Header, string) {
	r, err := s.send("GET", target, nil, header...)
	if err != nil {
		s.t.Errorf("GET %s: %v", target, err)
		return nil, ""
	}
	defer r.Body.Close()
	return r.Header, all(s.t, r.Body)
}

func (s *httpRig) header(target string, header ...string) http.Header {
	h, _ := s.get(target, header...)
	return h
}

// visit sends a cookie, and returns the site that answers and the cookie that is set.
func (s *httpRig) visit(cookie string) string {
	h, site := s.get("/", "Cookie", cookie)
	set, _, _ := strings.Cut(h.Get("Set-Cookie"), ";")
	return site + " " + set
}

// cookies turns the cookie on, and returns that of each site, as two new clients get them.
func (s *httpRig) cookies() (all [2]string) {
	s.text(state.OptCookie, "route")
	for range s.sites {
		s.client = s.newClient()
		site, cookie, _ := strings.Cut(s.visit(""), " ")
		all[strings.Count(site, s.sites[1].name)] = cookie
	}
	if all[0] == "" || all[1] == "" || all[0] == all[1] {
		s.t.Fatalf("two clients got %q, want a cookie of each site", all)
	}
	return all
}

// movesCookie returns the scenario in which an event takes a client away from its cookie's server.
func movesCookie(event func(*httpRig, *rigSite)) func(*httpRig) {
	return func(s *httpRig) {
		cookies := s.cookies()
		s.want(s.visit(cookies[0]), "a ")
		event(s, s.sites[0])
		s.want(s.visit(cookies[0]), "b "+cookies[1])
	}
}
