package proxy

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pen/state"
	"pen/test/lib/tier"
)

// httpScenario is something that a client must see in the same way over every protocol.
type httpScenario struct {
	name string
	run  func(*httpRig)
	// heavy says that it mostly computes. Its cells then run in turn, or they would time out on a busy
	// machine, and there are half as many.
	heavy bool
}

// httpScenarios has a row for each thing that pen does with requests. A new HTTP feature adds its
// rows here. See httpRig for what they start with.
var httpScenarios = []httpScenario{
	// Requests and responses.
	{name: "a client keeps its connection and its server", run: func(s *httpRig) {
		own := s.own()
		for range 10 {
			s.wantServer(own)
		}
	}},
	{name: "with tracking, each request counts as a visit", run: func(s *httpRig) {
		s.set(state.OptTracking, state.Int(3600))
		own := s.own()
		lastVisit := func() state.Time { return slices.Collect(s.Clients(""))[0].Used }
		first := lastVisit()
		eventually(s.t, "a later visit", func() bool {
			s.wantServer(own)
			return lastVisit() > first+1000
		})
	}},
	{name: "the server gets the target and the client's address", run: func(s *httpRig) {
		s.want(s.do("GET", "/head/a%2fb?x;y", nil, "X-Forwarded-For", "10.6.6.6"), "200 /head/a%2fb?x;y [127.0.0.1]")
	}},
	{name: "responses without a body", run: func(s *httpRig) {
		s.want(s.do("HEAD", "/", nil), "200 ")
		s.want(s.do("GET", "/status/204", nil), "204 ")
		s.want(s.do("GET", "/status/304", nil), "304 ")
	}},
	{name: "large bodies, with and without a length", heavy: true, run: func(s *httpRig) {
		data := random(1 << 20)
		for _, body := range []io.Reader{bytes.NewReader(data), io.MultiReader(bytes.NewReader(data))} {
			if got := s.do("POST", "/echo", body); got != "200 "+string(data) {
				s.t.Errorf("got %d bytes, %.40q, want the %d that were sent", len(got), got, len(data))
			}
		}
	}},
	{name: "a head that is too large", run: func(s *httpRig) {
		s.want(s.do("GET", "/", nil, "Cookie", strings.Repeat("x", 100<<10))[:3], "431")
	}},
	{name: "a response that is cut off is an error", run: func(s *httpRig) {
		s.want(s.do("GET", "/cut", nil), "error")
	}},
	{name: "each request takes its route", run: func(s *httpRig) {
		own := s.own()
		s.route("*/api", "api", s.newSite("api").address)
		s.want(s.do("GET", "/api", nil), "200 api")
		s.wantServer(own)
	}},
	{name: "a pending http-01 challenge is answered, and other tokens reach the servers", run: func(s *httpRig) {
		const path = "/.well-known/acme-challenge/"
		s.route("*/.well-known", "own", s.newSite("own").address)
		s.want(s.do("GET", path+"other", nil), "200 own")
		s.want(s.do("GET", path+"token", nil), "200 token.key") // last, since HTTP/1 closes after it
	}},
	{name: "routes by an exact path and by a suffix", run: func(s *httpRig) {
		own := s.own()
		s.route("*=/up", "probe", s.newSite("probe").address)
		s.route("*/*.php", "php", s.newSite("php").address)
		s.want(s.do("GET", "/up?a.php", nil), "200 probe")
		s.want(s.do("GET", "/up/a.php?b", nil), "200 php")
		s.wantServer(own)
		s.want(s.do("GET", "/a.ph%70", nil), "200 php")
		s.want(s.do("GET", "/a.ph%2570", nil)[:3], "400")
	}},
	{name: "maintenance covers kept connections and routes, but no ACME challenge", run: func(s *httpRig) {
		const challenge = "/.well-known/acme-challenge/"
		s.own()
		s.text(state.OptMaintenance, "on")
		s.want(s.do("GET", "/", nil)[:3], "503")
		s.route("*/.well-known", "own", s.newSite("own").address)
		for path, want := range map[string]string{"token": "200", "other": "200", "../x": "503", "other?x": "503"} {
			s.client = s.newClient()
			s.want(s.do("GET", challenge+path, nil)[:3], want)
		}
		s.want(fmt.Sprint(s.Stats("").HTTP.OwnResponses[503]), "0")
	}},
	{name: "a ban ends a response in progress", run: func(s *httpRig) {
		body := s.stream()
		s.apply(banOps("127.0.0.1/32", state.Forever)...)
		if _, err := io.ReadAll(body); err == nil || s.requests.Err() != nil {
			s.t.Errorf("the response ends with %v, want a reset", err)
		}
		s.want(s.do("GET", "/", nil), "error")
	}},
	{name: "a failed server's response in progress is reset, and its idle connections end", run: func(s *httpRig) {
		cutAll := func() int {
			return s.engine.endServerConns(s.frontend(""), func(c *loopConn) bool { return c.reachesServer() }, ServerDown, 0)
		}
		body := s.stream()
		s.want(fmt.Sprint(cutAll()), "1")
		if _, err := io.ReadAll(body); err == nil || s.requests.Err() != nil {
			s.t.Errorf("the response ends with %v, want a reset", err)
		}
		own := s.own()
		s.awaitIdle()
		if cutAll(); !s.pools() {
			s.awaitUnused(own)
			s.client = s.newClient()
		}
		s.own()
	}},
	{name: "a server that refuses connections is skipped", run: func(s *httpRig) {
		s.route("*/api", "api", refusing(s.t), s.newSite("api").address, refusing(s.t))
		s.route("*/away", "away", refusing(s.t))
		s.want(s.do("GET", "/api", nil), "200 api")
		s.want(s.do("GET", "/away", nil)[:3], "503")
	}},

	{name: "a path that begins with two slashes is unchanged", run: func(s *httpRig) {
		var seen atomic.Value
		s.SetHooks(Hooks{OnRequest: func(r *Request) { seen.Store(string(r.Data)) }})
		s.do("GET", "//x%2Fy", nil)
		s.want(strings.Fields(fmt.Sprint(seen.Load(), " - -"))[1], "//x%2Fy")
	}},
	{name: "a response of pen's own is counted", run: func(s *httpRig) {
		s.route("*/away", "away", refusing(s.t))
		s.want(s.do("GET", "/away", nil)[:3], "503")
		s.want(fmt.Sprint(s.Stats("away").HTTP.OwnResponses[503]), "1")
	}},
	{name: "each request is counted and logged once", run: logsEachRequest},
	{name: "a request without a response is counted", run: countsRequestsWithoutResponse},
	{name: "a late response is logged for its server", run: logsLateResponse},

	{name: "a draining node finishes requests, and has the client reconnect", run: reconnectsOnDrain},
	{name: "a draining node loses no request", heavy: true, run: losesNoRequestOnDrain},

	// Server connections.
	{name: "requests in a row use one server connection", run: func(s *httpRig) {
		first := s.peer()
		s.do("POST", "/echo", strings.NewReader("order"))
		s.awaitIdle()
		s.want(s.peer(), first)
	}},
	{name: "clients share server connections only with http_reuse", run: func(s *httpRig) {
		s.wantShared(s.reuse, "/peer")
	}},
	{name: "a connection with NTLM is never shared", run: func(s *httpRig) {
		s.wantShared(false, "/peer", "Authorization", "NTLM TlRMTVNTUAAB")
	}},
	{name: "a connection that was asked to Negotiate is never shared", run: func(s *httpRig) {
		s.wantShared(false, "/challenge")
	}},
	{name: "http_reuse selects a server for each request", run: func(s *httpRig) {
		s.set(state.OptRoundRobin, state.Bool(true))
		first := s.own()
		s.awaitIdle()
		if s.reuse {
			first = s.other(first)
		}
		s.wantServer(first)
	}},
	{name: "with http_reuse an idle client does not count against max", run: func(s *httpRig) {
		own, want := s.own(), 1
		if s.reuse {
			want = 0
		}
		eventually(s.t, fmt.Sprint(want, " connections counted"), func() bool { return s.Servers("")[own.index].Conns == want })
	}},
	{name: "a GET is repeated when a pooled connection closes", run: func(s *httpRig) {
		s.own()
		s.awaitIdle()
		if s.pools() {
			s.want(s.do("GET", "/crash", nil), "200 ")
			s.want(fmt.Sprint(s.Stats("").HTTP.Repeated), "1")
		} else {
			s.want(s.do("GET", "/crash", nil), "error")
		}
	}},
	{name: "a POST is left to the client when a kept connection closes", run: losesPOST("/crash")},
	{name: "a POST is not refused when its server resets after reading it", run: losesPOST("/crash/reset")},

	// Many requests of one client.
	{name: "uploads at the same time", heavy: true, run: func(s *httpRig) {
		s.own()
		data := make([]byte, 300<<10)
		atOnce(40, func() { s.want(s.do("PUT", "/size", bytes.NewReader(data)), fmt.Sprint("200 ", len(data))) })
	}},
	{name: "bodies that the server does not read stop no other", heavy: true, run: func(s *httpRig) {
		own, data := s.own(), make([]byte, 5<<20) // more than the sockets take
		var uploads sync.WaitGroup
		for range 5 {
			uploads.Go(func() { s.want(s.do("PUT", "/later/size", bytes.NewReader(data)), fmt.Sprint("200 ", len(data))) })
		}
		eventually(s.t, "all uploads begun", func() bool { return own.held.Load() == 5 })
		s.want(s.do("PUT", "/size", bytes.NewReader(data[:2<<20])), fmt.Sprint("200 ", 2<<20))
		s.finish()
		uploads.Wait()
	}},
	{name: "a page beside many event streams", heavy: true, run: func(s *httpRig) {
		own := s.own()
		atOnce(40, func() { s.stream() })
		s.wantServer(own)
	}},
	{name: "a client that gives up frees its server", run: func(s *httpRig) {
		own := s.own()
		s.stream().Close()
		eventually(s.t, "the server's request is canceled", func() bool { return own.held.Load() == 0 })
	}},

	// Full servers.
	{name: "a full server sends its client to the other", run: func(s *httpRig) {
		s.limit(2)
		own := s.own()
		s.stream()
		s.stream()
		s.wantServer(s.other(own))
	}},
	{name: "503 after queue_timeout", run: func(s *httpRig) {
		s.fill()
		s.set(state.OptQueueTimeout, state.Int(100))
		began := time.Now()
		s.want(s.do("GET", "/", nil)[:3], "503")
		if took := time.Since(began); took < 100*time.Millisecond {
			s.t.Errorf("refused after %v, want queue_timeout first", took)
		}
	}},
	{name: "a queued request gets the slot that becomes free", run: func(s *httpRig) {
		stream := s.fill()
		var queued sync.WaitGroup
		queued.Go(func() { s.wantServer(s.sites[0]) })
		eventually(s.t, "queued", func() bool { return s.Stats("").Queued == 1 })
		stream.Close()
		queued.Wait()
	}},
	{name: "client_conn_max bounds a client's streams", run: func(s *httpRig) {
		s.set(state.OptClientConnMax, state.Int(2))
		s.set(state.OptQueueTimeout, state.Int(100))
		s.stream()
		s.stream()
		if got := s.do("GET", "/", nil); strings.HasPrefix(got, "200") {
			s.t.Errorf("got %q, want a refusal", got)
		}
		s.refused(ClientConnMax, 1)
	}},

	// A kept connection whose server goes away.
	{name: "server fails its checks", run: movesOn((*httpRig).sicken)},
	{name: "server in leave", run: movesOn(inState(state.Leave))},
	{name: "server in maint", run: movesOn(inState(state.Maint))},
	{name: "server disabled", run: movesOn(func(s *httpRig, v *rigSite) {
		s.apply(state.SetServer{Index: v.index, Fields: state.FieldOutUntil, Server: state.Server{OutUntil: state.At(time.Now().Add(time.Hour))}})
	})},
	{name: "server removed", run: movesOn(func(s *httpRig, v *rigSite) { s.apply(state.RemoveServer{Index: v.index}) })},
	{name: "server has a new address", run: movesOn(func(s *httpRig, v *rigSite) { s.server(v.index, s.other(v).address, nil) })},
	{name: "an idle connection lets its server go", run: func(s *httpRig) {
		own := s.own()
		s.setState(own, state.Maint)
		s.awaitUnused(own)
		s.wantServer(s.other(own))
	}},
	{name: "an idle connection without a server still has idle_timeout", run: func(s *httpRig) {
		own := s.own()
		s.setState(own, state.Maint)
		s.awaitUnused(own)
		s.set(state.OptIdle, state.Int(1))
		s.holds("", 0)
	}},
	{name: "a stream stays while other requests move", run: func(s *httpRig) {
		own := s.own()
		stream := s.stream()
		s.setState(own, state.Leave)
		s.wantServer(s.other(own))
		s.finish()
		s.want(all(s.t, stream), own.name)
		s.awaitUnused(own)
	}},
	{name: "a move takes no further slot and is no new client", run: func(s *httpRig) {
		s.leave(1)
		s.set(state.OptClientConnMax, state.Int(1))
		movesOn(inState(state.Maint))(s)
		if got := s.Stats("").Accepted; got != 1 {
			s.t.Errorf("%d clients accepted, want 1", got)
		}
	}},
	{name: "a move in a routed service", run: func(s *httpRig) {
		s.route("*", "api", s.sites[0].address, s.sites[1].address)
		own := s.own()
		s.apply(state.SetServer{Service: "api", Index: own.index, Fields: state.FieldState, Server: state.Server{State: state.Maint}})
		s.awaitUnused(own)
		s.wantServer(s.other(own))
	}},
	{name: "a move to a backup, and back", run: func(s *httpRig) {
		own := s.own()
		s.apply(state.SetServer{Index: s.other(own).index, Fields: state.FieldBackup, Server: state.Server{Backup: state.BackupOn}})
		s.setState(own, state.Maint)
		s.wantServer(s.other(own))
		s.setState(own, state.Ready)
		s.wantServer(own)
	}},
	{name: "a move to the emergency server", run: func(s *httpRig) {
		own, sorry := s.own(), s.newSite("sorry")
		s.server(state.Emergency, sorry.address, nil)
		s.setState(s.other(own), state.Maint)
		s.setState(own, state.Maint)
		s.wantServer(sorry)
	}},
	{name: "a rolling restart loses no POST", run: func(s *httpRig) {
		own := s.own()
		var over atomic.Bool
		var clients sync.WaitGroup
		clients.Go(func() {
			atOnce(4, func() {
				for ; !over.Load() && !s.t.Failed(); time.Sleep(time.Millisecond) {
					s.want(s.do("POST", "/echo", strings.NewReader("order")), "200 order")
				}
			})
		})
		defer clients.Wait()
		defer over.Store(true)
		for range 4 {
			s.setState(own, state.Maint)
			eventually(s.t, "requests have moved", func() bool { return s.other(own).conns.Load() > 0 })
			s.awaitUnused(own)
			s.setState(own, state.Ready)
			own = s.other(own)
		}
	}},
	{name: "drain keeps its clients", run: func(s *httpRig) {
		own := s.own()
		s.setState(own, state.Drain)
		s.wantServer(own)
	}},
	{name: "the last server keeps its clients", run: func(s *httpRig) {
		own := s.own()
		s.setState(s.other(own), state.Maint)
		s.setState(own, state.Leave)
		if s.reuse { // a client has no server of its own
			s.want(s.do("GET", "/", nil)[:3], "503")
		} else {
			s.wantServer(own)
		}
	}},
	{name: "checks that fail everywhere move nobody", run: func(s *httpRig) {
		own := s.own()
		s.sicken(s.other(own))
		s.sicken(own)
		s.wantServer(own)
	}},
	{name: "health_all_down refuse holds for kept connections", run: func(s *httpRig) {
		own := s.own()
		s.set(state.OptHealthAllDown, state.Int(int(state.AllDownRefuse)))
		s.sicken(s.other(own))
		s.sicken(own)
		if got := s.do("GET", "/", nil); strings.HasPrefix(got, "200") {
			s.t.Errorf("got %q, want a refusal", got)
		}
	}},
}

// movesOn returns the scenario in which event takes a client's server away during a request. That
// request finishes, the next gets the other server, and the first is left without connections.
func movesOn(event func(*httpRig, *rigSite)) func(*httpRig) {
	return func(s *httpRig) {
		own := s.own()
		stream := s.stream()
		event(s, own)
		s.finish()
		s.want(all(s.t, stream), own.name)
		s.want(s.do("POST", "/", strings.NewReader("order")), "200 "+s.other(own).name)
		s.awaitUnused(own)
	}
}

// losesPOST returns the scenario in which a server reads a POST from a kept connection and does not
// answer. Neither may pen send it again, nor tell the client that it can.
func losesPOST(target string) func(*httpRig) {
	return func(s *httpRig) {
		own, want := s.own(), "err"
		if s.protocol.grpc {
			want = "502"
		}
		s.awaitIdle()
		s.want(s.do("POST", target, strings.NewReader("order"))[:3], want)
		s.want(fmt.Sprint(own.crashes.Load()), "1")
	}
}

func inState(wanted state.ServerState) func(*httpRig, *rigSite) {
	return func(s *httpRig, v *rigSite) { s.setState(v, wanted) }
}

// rigCells are the settings with which each protocol runs each scenario. The first two differ in
// both, since the short run has only those.
var rigCells = []struct {
	limit int // the servers' max
	reuse bool
}{{100, false}, {0, true}, {0, false}, {100, true}}

func TestHTTPScenarios(t *testing.T) {
	tier.NotQuick(t, tier.Heavy)
	all := slices.Concat(
		httpScenarios, httpErrorScenarios, divertScenarios, bodyMaxScenarios, compressScenarios, userScenarios, ruleScenarios, poolScenarios, clientScenarios, restrictionScenarios, conditionScenarios,
		routeOptionScenarios, hostScenarios, keyScenarios, logScenarios, pageScenarios,
	)
	for _, scenario := range all {
		t.Run(scenario.name, func(t *testing.T) {
			checkLeaks(t)
			var cells sync.WaitGroup // at once, since they mostly wait
			n := len(rigCells)
			if testing.Short() {
				n /= 2
			}
			if scenario.heavy {
				n /= 2
			}
			for _, protocol := range rigProtocols {
				for _, cell := range rigCells[:n] {
					cells.Go(func() {
						t.Run(fmt.Sprint(protocol.name, ", max ", cell.limit, ", reuse ", cell.reuse), func(t *testing.T) {
							s := newHTTPRig(t, protocol, cell.limit, cell.reuse)
							scenario.run(s)
							s.end()
						})
					})
					if scenario.heavy {
						cells.Wait()
					}
				}
			}
			cells.Wait()
		})
	}
}
