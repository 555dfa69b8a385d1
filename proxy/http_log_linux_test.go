package proxy

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pen/proxy/internal/http1"
	"pen/state"
	"pen/test/lib/tier"
)

// logWith turns http_log on. The result returns what describe says of the next record.
func (s *httpRig) logWith(describe func(*HTTPRecord) string) (next func() string) {
	lines := make(chan string, 100)
	s.SetHooks(Hooks{OnHTTP: func(all []*HTTPRecord) {
		for _, r := range all {
			lines <- describe(r)
		}
	}})
	s.set(state.OptHTTPLog, state.Bool(true))
	return func() string {
		select {
		case line := <-lines:
			return line
		case <-time.After(time.Minute):
			return "no record"
		}
	}
}

func idOf(r *HTTPRecord) string {
	if r.ID == (http1.RequestID{}) {
		return ""
	}
	return string(r.ID.AppendTo(nil))
}

func (s *httpRig) setRequestID(service string, response bool) {
	s.apply(state.SetHeader{Service: service, Rule: state.HeaderRule{Response: response, Action: state.HeaderSet, Name: "Id", Value: "$request_id"}})
}

// logScenarios are the httpScenarios of $request_id and http_log_fields.
var logScenarios = []httpScenario{
	{name: "request_id: server, client and log get the same new one", run: func(s *httpRig) {
		logged := s.logWith(idOf)
		s.do("GET", "/", nil)
		s.want(logged(), "")
		s.route("*", "app", s.newSite("app").address)
		s.setRequestID("app", false)
		s.want(s.do("GET", "/fields/Id", nil), "200 ["+logged()+"]")
		s.setRequestID("", true)
		last := strings.Repeat("a", 32)
		for range 3 {
			header, body := s.get("/fields/Id", "Id", last)
			id := logged()
			if s.want(header.Get("Id")+" "+body, id+" ["+id+"]"); len(id) != 32 || id[:16] == last[:16] || id[16:] == last[16:] {
				s.t.Errorf("got %q after %q, want 32 new digits", id, last)
			}
			last = id
		}
	}},
	{name: "request_id: a repeated request keeps it", run: func(s *httpRig) {
		if !s.pools() || s.protocol.grpc {
			return
		}
		logged := s.logWith(idOf)
		s.setRequestID("", false)
		s.setRequestID("", true)
		s.want(s.do("GET", "/raw/late", nil), "200 ok")
		s.awaitIdle()
		logged()
		header, body := s.get("/fields/Id")
		id := logged()
		s.want(fmt.Sprint(s.Stats("").HTTP.Repeated, " ", header.Get("Id"), " ", body), "1 "+id+" ["+id+"]")
	}},
	{name: "request_id: pen's own responses have one too", run: func(s *httpRig) {
		logged := s.logWith(idOf)
		s.setRequestID("", true)
		s.restrict("", state.Restriction{Path: "/closed"})
		if id := s.header("/closed").Get("Id"); id == "" || id != logged() {
			s.t.Errorf("a refusal has %q, want that of its record", id)
		}
		if s.protocol.http2 {
			return
		}
		conn, err := s.connect(s.requests)
		if err != nil {
			s.t.Fatal(err)
		}
		defer conn.Close()
		responses, last := bufio.NewReader(conn), ""
		for _, head := range []string{"HEAD / HTTP/1.1\r\nHost: a\r\n\r\n", "HEAD / HTTP/1.1\r\nno colon\r\n\r\n"} {
			io.WriteString(conn, head)
			r, err := http.ReadResponse(responses, &http.Request{Method: http.MethodHead})
			if err != nil {
				s.t.Fatal(err)
			}
			id := r.Header.Get("Id")
			if s.want(id, logged()); id == last {
				s.t.Errorf("%q has the id of the request before", head)
			}
			last = id
		}
	}},
	{name: "http_log_fields: the user agent, and the referrer without its query", run: func(s *httpRig) {
		logged := s.logWith(func(r *HTTPRecord) string { return fmt.Sprintf("%s|%s", r.UserAgent, r.Referrer) })
		visit := func(target, agent, referrer string) string {
			s.do("GET", target, nil, "User-Agent", agent, "Referer", referrer)
			return logged()
		}
		s.route("*/app", "app", s.newSite("app").address)
		s.want(visit("/app", "a", "b"), "|")
		s.textIn("", state.OptHTTPLogFields, "user_agent")
		s.textIn("app", state.OptHTTPLogFields, "referrer")
		s.want(visit("/app", "a b", "http://c/d?token=1"), "a b|http://c/d")
		s.want(visit("/app", strings.Repeat("a", 400), "/d#token"), strings.Repeat("a", 300)+"|/d")
		s.want(visit("/", "a", "b"), "a|")
	}},
	{name: "http_log_fields: a wrong password, and whose address the line has", run: func(s *httpRig) {
		logged := s.logWith(func(r *HTTPRecord) string {
			return fmt.Sprint(r.Client.Addr(), " ", [...]string{NoGuesser: "-", ClientGuessed: "client", GuessedViaProxy: "proxy"}[r.WrongPassword])
		})
		login := func(credentials, named string) string {
			s.client = s.newClient()
			s.do("GET", "/", nil, append(basicAuth(credentials), "X-Forwarded-For", named)...)
			return logged()
		}
		s.askPasswords("", "")
		s.want(login("ann:wrong", bob), "127.0.0.1 -")
		s.textIn("", state.OptHTTPLogFields, "wrong_password")
		s.want(login("ann:wrong", bob), "127.0.0.1 client")
		s.want(login("nobody:secret", bob), "127.0.0.1 client")
		s.want(login("ann:secret", bob), "127.0.0.1 -")
		s.want(login("", bob), "127.0.0.1 -")

		s.addEntry("balancers", true, "127.0.0.1")
		s.apply(state.AddService{Service: "other"}, setIn("other", state.OptProxyInList, state.Text("balancers")),
			setIn("other", state.OptListen, state.Bind(listenOn(filepath.Join(s.t.TempDir(), "other")))))
		s.want(login("ann:wrong", bob), "127.0.0.1 proxy")
		s.apply(state.RemoveService{Service: "other"})

		s.behindCDN()
		s.want(login("ann:wrong", ann+", "+bob), bob+" client")
		s.want(login("ann:wrong", ""), "127.0.0.1 proxy")
		s.want(login("ann:wrong", "127.0.0.1"), "127.0.0.1 proxy")
	}},
	{name: "http_log_fields: a gateway's refusal is no wrong password", run: func(s *httpRig) {
		logged := s.logWith(func(r *HTTPRecord) string { return fmt.Sprint(r.Status, r.WrongPassword == NoGuesser) })
		s.textIn("", state.OptHTTPLogFields, "wrong_password")
		s.askSite("/gateway")
		s.do("GET", "/", nil, basicAuth("ann:wrong")...)
		s.want(logged(), "302 true")
	}},
}

// A guesser learns from the delay that a password is not the remembered one, and can leave at once.
func TestWithoutAVerdictOnlyAContradictedPasswordIsWrong(t *testing.T) {
	tier.NotQuick(t, "waits for hashTimeout")
	s := newAuthRig(t)
	logged := s.logWith(func(r *HTTPRecord) string {
		return fmt.Sprintf("%s %d %t", r.Path, r.Status, r.WrongPassword != NoGuesser)
	})
	s.textIn("", state.OptHTTPLogFields, "wrong_password")
	s.askPasswords("", "")
	s.do("GET", "/", nil, basicAuth("ann:secret")...)
	s.want(logged(), "/ 200 false")

	for range cap(s.hashWorkers) {
		s.hashWorkers <- struct{}{}
	}
	for path, credentials := range map[string]string{"/contradicted": "ann:wrong", "/unknown": "bob:secret"} {
		fmt.Fprintf(s.dial(), "GET %s HTTP/1.1\r\nHost: a\r\n%s\r\n\r\n", path, strings.Join(basicAuth(credentials), ": "))
	}
	a, b := logged(), logged()
	s.want(min(a, b)+", "+max(a, b), "/contradicted 503 true, /unknown 503 false")
}
