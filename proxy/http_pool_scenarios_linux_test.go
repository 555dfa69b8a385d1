package proxy

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"pen/state"
)

// poolScenarios are about what may go wrong when a server connection carries many requests.
var poolScenarios = []httpScenario{
	{name: "bytes after a response end a pooled connection, and reach no client", run: func(s *httpRig) {
		if s.pools() && !s.protocol.grpc {
			s.want(s.do("GET", "/raw/surplus", nil), "200 ok")
			s.own()
			s.want(fmt.Sprint(s.Stats("").HTTP.Reused), "0")
		}
	}},
	{name: "a GET is repeated after late surplus bytes, and a POST gets 502", run: func(s *httpRig) {
		if s.pools() && !s.protocol.grpc {
			s.want(s.do("GET", "/raw/late", nil), "200 ok")
			s.awaitIdle()
			s.want(s.do("GET", "/raw/late", nil), "200 ok")
			s.awaitIdle()
			s.want(s.do("POST", "/", strings.NewReader("order"))[:3], "502")
			s.want(fmt.Sprint(s.Stats("").HTTP.Repeated), "1")
		}
	}},
	{name: "a client stays when a pooled connection closes after its response", run: func(s *httpRig) {
		if s.pools() && !s.protocol.grpc {
			s.want(s.do("GET", "/raw/close", nil), "200 ok")
			s.own()
		}
	}},
	{name: "an error for a request with a body ends a pooled connection", run: func(s *httpRig) {
		first := s.peer()
		s.want(s.do("GET", "/status/404", nil), "404 ")
		s.awaitIdle()
		s.want(s.peer(), first)
		s.want(s.do("POST", "/status/403", strings.NewReader("password")), "403 ")
		if kept, want := s.peer() == first, !s.pools() || s.protocol.grpc; kept != want {
			s.t.Errorf("connection kept: got %t, want %t", kept, want)
		}
	}},
	{name: "a client's first POST gets a new connection, in place of an idle one", run: func(s *httpRig) {
		seen := map[string]bool{}
		for range 6 {
			s.client = s.newClient()
			peer := s.do("POST", "/peer", strings.NewReader("order"))
			if seen[peer] && !s.protocol.grpc {
				s.t.Errorf("%s has had two first requests", peer)
			}
			if seen[peer] = true; s.reuse {
				eventually(s.t, "the request has ended", func() bool { return s.Servers("")[0].Conns+s.Servers("")[1].Conns == 0 })
			}
		}
		if idle := s.Stats("").HTTP.IdleConns; s.reuse && idle > 2 {
			s.t.Errorf("%d idle connections, want at most one for each loop", idle)
		}
	}},
	{name: "new settings retire pooled connections, idle or not", run: func(s *httpRig) {
		stream := s.stream()
		s.peer()
		s.set(state.OptSource, state.Text("127.0.0.6"))
		s.finish()
		all(s.t, stream)
		if !s.pools() {
			s.client = s.newClient()
		}
		for range 3 {
			s.want(s.peer()[:len("200 127.0.0.6:")], "200 127.0.0.6:")
		}
	}},
	{name: "a lower max retires pooled connections", run: func(s *httpRig) {
		if !s.pools() {
			return
		}
		first := s.peer()
		if s.limit(1); s.peer() == first {
			s.t.Error("the connection from before is still in use")
		}
	}},
	{name: "all loops together stay within max", run: func(s *httpRig) {
		if !s.reuse {
			return
		}
		s.limit(1)
		s.setState(s.sites[1], state.Maint)
		s.set(state.OptQueue, state.Int(100))
		want := s.peer()
		atOnce(8, func() {
			own := *s
			own.client = s.newClient()
			for range 10 {
				s.want(own.do("GET", "/peer", nil), want)
			}
		})
	}},
	{name: "a GET that is never acknowledged goes to another server", run: func(s *httpRig) {
		if s.pools() {
			own := s.own()
			s.want(s.sendToDeadMachine(own, "GET", nil), "200 "+s.other(own).name)
			s.want(fmt.Sprint(s.Servers("")[own.index].Failures), "1")
		}
	}},
	{name: "a POST that is never acknowledged waits for response_timeout", run: func(s *httpRig) {
		if s.pools() {
			own := s.own()
			s.set(state.OptResponseTimeout, state.Int(900)) // which must not hide the failure
			s.want(s.sendToDeadMachine(own, "POST", strings.NewReader("order"))[:3], "504")
			s.want(fmt.Sprint(s.Servers("")[own.index].Failures), "1")
		}
	}},
	{name: "a POST that is never acknowledged gets 502 in the end", run: func(s *httpRig) {
		if s.pools() {
			own := s.own()
			s.set(state.OptOnDownAfter, state.Int(600))
			s.set(state.OptTimeout, state.Int(1))
			s.want(s.sendToDeaf(own, "POST", strings.NewReader("order"), func() { s.skipAckPatience(5 * time.Minute) })[:3], "502")
			s.want(fmt.Sprint(s.Servers("")[own.index].Failures), "1")
		}
	}},
	{name: "a stream is refused if its server has closed before it arrived", run: func(s *httpRig) {
		if s.protocol.http2 && !s.protocol.grpc {
			own := s.own()
			s.want(s.sendToDeaf(own, "POST", strings.NewReader("order"), func() { own.latest.Load().Close() }), "refused")
		}
	}},
	{name: "the response to Connection: close says so", run: func(s *httpRig) {
		if s.protocol.http2 {
			return
		}
		r, err := s.send("GET", "/", nil, "Connection", "close")
		if err != nil {
			s.t.Fatal(err)
		}
		defer r.Body.Close()
		s.want(fmt.Sprint(r.Close), "true")
	}},

	{name: "an idle client gives way to a waiting one", run: func(s *httpRig) {
		s.fill().Close()
		first, second := s.client, s.newClient()
		for _, s.client = range []http.RoundTripper{first, second, first, second} {
			s.want(s.do("POST", "/echo", strings.NewReader("order")), "200 order")
		}
	}},
	{name: "an idle connection with NTLM does not give way", run: func(s *httpRig) {
		s.fill().Close()
		began := time.Now()
		login := s.do("GET", "/peer", nil, "Authorization", "NTLM TlRMTVNTUAAB")
		s.set(state.OptQueueTimeout, state.Int(300))
		first := s.client
		s.client = s.newClient()
		refused := s.do("GET", "/", nil)[:3]
		s.client = first
		again := s.do("GET", "/peer", nil, "Authorization", "NTLM TlRMTVNTUAAD")
		if time.Since(began) < serverIdleTime { // or an HTTP/2 client's connection may have expired
			s.want(refused, "503")
			s.want(again, login)
		}
	}},
}

// sendToDeaf sends a request over the idle connection to v, whose packets no longer arrive there. It
// calls then when the request has taken that connection.
func (s *httpRig) sendToDeaf(v *rigSite, method string, body io.Reader, then func()) (got string) {
	needNativeSockets(s.t)
	s.awaitIdle()
	dropPackets(s.t, v.latest.Load())
	reused := s.Stats("").HTTP.Reused
	var sending sync.WaitGroup
	sending.Go(func() { got = s.do(method, "/", body) })
	eventually(s.t, "the request has its connection", func() bool { return s.Stats("").HTTP.Reused > reused })
	s.engine.onAllLoops(func(*loop) {}) // that turn of its loop is over
	then()
	sending.Wait()
	return got
}

// sendToDeadMachine is sendToDeaf with a short timeout for that connection alone.
func (s *httpRig) sendToDeadMachine(v *rigSite, method string, body io.Reader) string {
	s.set(state.OptBlacklist, state.Int(600)) // the site still accepts, so a probe would clear a default mark
	s.set(state.OptTimeout, state.Int(1))
	return s.sendToDeaf(v, method, body, func() { s.set(state.OptTimeout, state.Int(30)) })
}

// skipAckPatience waits for a request that will wait longer than least for its acknowledgement, and
// ends that time.
func (s *httpRig) skipAckPatience(least time.Duration) {
	eventually(s.t, "the second wait", func() bool {
		return slices.ContainsFunc(s.engine.forEachConn(s.frontend(""), func(c *loopConn, r *iterResult) {
			if l := c.loop; c.phase == phaseOpen && l.http.at(c.index).ackDue > l.tick+ticks(least) {
				l.http.at(c.index).ackDue = l.tick
				l.resetTimer(c.conn)
				r.all++
			}
		}), func(r iterResult) bool { return r.all > 0 })
	})
}

// serveRaw sends a valid response, and then misbehaves.
func serveRaw(w http.ResponseWriter, how string) {
	const ok = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"
	conn, in, err := http.NewResponseController(w).Hijack()
	if err != nil {
		panic(err)
	}
	defer conn.Close()
	switch how {
	case "close":
		io.WriteString(conn, ok)
		return
	case "closing-page":
		io.WriteString(conn, "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 2000\r\n\r\n"+strings.Repeat("a", 2000))
		return
	case "surplus":
		io.WriteString(conn, ok+ok)
	case "late":
		io.WriteString(conn, ok)
		in.ReadByte()
		io.WriteString(conn, "private page\n"+ok)
	}
	io.Copy(io.Discard, in)
}
