package proxy

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"pen/proxy/internal/certs/certtest"
	"pen/state"
)

func unlessMethod(methods string) state.Clause {
	return state.Clause{Unless: true, Methods: methods}
}

func agentIn(file string) state.Clause {
	return state.Clause{Header: "User-Agent", File: file}
}

// conditionScenarios are the httpScenarios of `if` and `unless`, and of `auth bearer`.
var conditionScenarios = []httpScenario{
	{name: "unless method: a target's line refuses writes, and no header overrides the method", run: func(s *httpRig) {
		const overrides = "/fields/X-Http-Method-Override/X-Http-Method/X-Method-Override/X_http_method_override"
		forged := []string{"X-HTTP-Method-Override", "PUT", "X-HTTP-Method", "PUT", "X-Method-Override", "PUT", "X_http_method_override", "PUT"}
		s.route("*", "app", s.sites[0].address)
		s.restrict("app", state.Restriction{Path: "/closed"})
		s.want(s.do("GET", overrides, nil, forged...), "200 [PUT][PUT][PUT][PUT]")
		s.restrict("app", state.Restriction{When: unlessMethod("GET")})
		s.want(s.do("GET", overrides, nil, forged...), "200 [][][][]")
		for method, want := range map[string]string{"HEAD": "200", "PUT": "403", "get": "403"} {
			s.client = s.newClient()
			s.want(method+s.do(method, "/", nil)[:3], method+want)
		}
	}},
	{name: "unless client: the office needs no sign-in, forges no identity, and fills no cache", run: func(s *httpRig) {
		s.behindCDN()
		s.addEntry("office", true, ann)
		s.askSite("/gateway")
		s.apply(state.SetRestriction{Rule: state.Restriction{Kind: state.RestrictForward}, Remove: true})
		s.restrict("", state.Restriction{
			Kind: state.RestrictForward, Value: "sso", URI: "/gateway", Headers: "Remote-User", When: state.Clause{Unless: true, Client: "office"},
		})
		s.wantStatuses(bob, "/", "302")
		h, body := s.get("/fields/Remote-User", "X-Forwarded-For", ann, "Remote-User", "root")
		s.want(body+h.Get("Cache-Control"), "[]private")
		s.addEntry("office", true, bob)
		s.wantStatuses(bob, "/", "200")
	}},
	{name: "if header: the texts of a file, which a reload reads again", run: func(s *httpRig) {
		file := certtest.WriteFile(s.t, s.t.TempDir(), "crawlers", []byte("GPTBot\n"))
		s.restrict("", state.Restriction{When: agentIn(file), Except: "/robots.txt"})
		s.wantAnew("/robots.txt", "200", "User-Agent", "GPTBot")
		for _, c := range []struct{ text, isRead, ofGPTBot, ofCCBot string }{
			{"CCBot\x00", "false", "403", "200"},
			{"CCBot", "true", "200", "403"},
		} {
			os.WriteFile(file, []byte(c.text), 0o600)
			s.want(fmt.Sprint(s.ReloadFiles() == nil), c.isRead)
			s.wantAnew("/", c.ofGPTBot, "User-Agent", "a (gptbot/1)")
			s.wantAnew("/", c.ofCCBot, "User-Agent", "CCBot")
		}
	}},
	{name: "a preflight that is exempt from auth gets no body, and its client keeps the connection", run: func(s *httpRig) {
		const key = "0123456789abcdef"
		withKey := []string{"Authorization", "Bearer " + key}
		preflight := func(target string) string {
			return s.do("OPTIONS", target, nil, "Access-Control-Request-Method", "PUT")
		}
		file := certtest.WriteFile(s.t, s.t.TempDir(), "keys", []byte("shop "+key))
		s.restrict("", state.Restriction{Kind: state.RestrictBearer, Value: file, When: unlessMethod("OPTIONS")})
		first := s.do("OPTIONS", "/peer", nil, withKey...)
		s.awaitIdle()
		s.want(preflight("/status/204"), "204 ")
		s.awaitIdle()
		s.want(s.do("GET", "/peer", nil, withKey...), first)
		s.want(preflight("/"), "200 ")
		s.want(preflight("/stream"), "200 ")
		eventually(s.t, "the endless response is given up", func() bool { return s.sites[0].held.Load()+s.sites[1].held.Load() == 0 })
		s.want(s.do("GET", "/size", nil, withKey...), "200 0")
		s.want(s.do("OPTIONS", "/", nil)[:3], "401")
	}},
	{name: "auth bearer logs the key's name, and a wrong key as a wrong password", run: func(s *httpRig) {
		const key = "0123456789abcdef"
		logged := s.logWith(func(r *HTTPRecord) string {
			return fmt.Sprintf("%d %q %t", r.Status, r.User, r.WrongPassword == ClientGuessed)
		})
		s.textIn("", state.OptHTTPLogFields, "wrong_password")
		s.restrict("", state.Restriction{Kind: state.RestrictBearer, Value: certtest.WriteFile(s.t, s.t.TempDir(), "keys", []byte("shop "+key))})
		s.want(s.header("/").Get("WWW-Authenticate"), `Bearer realm="/"`)
		s.want(logged(), `401 "" false`)
		s.do("GET", "/", nil, "Authorization", "Bearer x"+key)
		s.want(logged(), `401 "" true`)
		s.wantUntouched(s.sites[:]...)
		s.do("GET", "/", nil, "Authorization", "Bearer "+key)
		s.want(logged(), `200 "shop" false`)
	}},
}

func TestUnlessMethodExemptsNoWebSocket(t *testing.T) {
	s := newWeb(t, Options{}, webServer(t, func(http.ResponseWriter, *http.Request) {})...)
	s.restrict("",
		state.Restriction{Path: "/read", When: unlessMethod("GET")},
		state.Restriction{When: state.Clause{Condition: state.Condition{Methods: "TRACE"}}})
	for _, row := range []struct {
		path, protocol string
		want           int
	}{
		{"/read", "websocket", http.StatusForbidden},
		{"/read", "h2c", http.StatusOK}, // that offer is dropped
		{"/chat", "websocket", http.StatusOK},
	} {
		c := s.dial()
		io.WriteString(c, "GET "+row.path+" HTTP/1.1\r\nHost: a\r\nConnection: upgrade\r\nUpgrade: "+row.protocol+"\r\n\r\n")
		if got := headStatus(t, bufio.NewReader(c), ""); got != row.want {
			t.Errorf("%s to %s: got status %d, want %d", row.protocol, row.path, got, row.want)
		}
		c.Close()
	}
}

func TestAMissingFileOfTextsClosesItsPathUntilItAppears(t *testing.T) {
	s := newWeb(t, Options{}, webServer(t, func(http.ResponseWriter, *http.Request) {})...)
	file := filepath.Join(t.TempDir(), "crawlers")
	view, err := s.machine.View().Preview(state.Command{Ops: []state.Op{state.SetRestriction{Rule: state.Restriction{Path: "/a", When: agentIn(file)}}}})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Configure(view); err == nil || len(s.LineFileFaults("")) != 1 {
		t.Errorf("got %v and the faults %v, want an error and one fault", err, s.LineFileFaults(""))
	}
	s.wantRawStatus("GET /a", http.StatusServiceUnavailable)
	os.WriteFile(file, []byte("GPTBot"), 0o600)
	eventually(t, "the file to be read", func() bool { return len(s.UserNames()) == 1 })
	s.wantRawStatus("GET /a", http.StatusOK)
}
