package proxy

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"sync"
	"testing"

	"pen/state"
)

// keyScenarios are the rows of httpScenarios for `sticky query` and `sticky header`.
var keyScenarios = []httpScenario{
	{name: "each request goes to the server of its key, and one without a key by its address", run: func(s *httpRig) {
		own, rooms := s.own(), s.rooms()
		for range 2 { // on one connection, and then on another
			for _, v := range []*rigSite{s.sites[0], s.sites[1], s.sites[1], s.sites[0], s.other(own)} {
				s.want(s.join(rooms[v.index]), "200 "+v.name)
			}
			s.wantServer(own)
			s.client = s.newClient()
		}
		s.want(fmt.Sprint(len(slices.Collect(s.Clients("")))), "1")
	}},
	{name: "a routed request has the key of its service", run: func(s *httpRig) {
		s.text(state.OptStickyKey, "query room")
		s.route("*/api", "api", s.newSite("x").address, s.newSite("y").address)
		s.apply(state.Set{Service: "api", Option: state.OptStickyKey, Value: state.Text("header X-Tenant")})
		first := s.do("GET", "/api?room=1", nil, "X-Tenant", "a")
		if other := s.do("GET", "/api?room=1", nil, "X-Tenant", "b"); other == first || other[:3] != "200" {
			s.t.Errorf("got %q and %q, want a server for each tenant", first, other)
		}
		s.want(s.do("GET", "/api?room=2", nil, "x-tenant", "a"), first)
	}},
	{name: "clients that bring a new key together get one server", run: func(s *httpRig) {
		s.text(state.OptStickyKey, "query room")
		var got sync.Map
		atOnce(8, func() {
			client := *s
			client.client = s.newClient()
			got.Store(client.join("new"), true)
		})
		got.Delete(s.join("new"))
		got.Range(func(other, _ any) bool { s.t.Errorf("a client got %q", other); return true })
	}},
	{name: "drain keeps a key, maint moves it, and it does not return", run: func(s *httpRig) {
		rooms := s.rooms()
		for _, step := range []struct {
			state state.ServerState
			want  string
		}{{state.Drain, "200 a"}, {state.Maint, "200 b"}, {state.Ready, "200 b"}} {
			s.setState(s.sites[0], step.state)
			s.want(s.join(rooms[0]), step.want)
		}
	}},
	{name: "a refused connect moves a key", run: func(s *httpRig) {
		rooms := s.rooms()
		s.server(0, refusing(s.t), nil)
		s.want(s.join(rooms[0]), "200 b")
	}},
	{name: "rebalance moves a key on a kept connection", run: func(s *httpRig) {
		s.text(state.OptStickyKey, "query room")
		s.setState(s.sites[1], state.Maint)
		s.want(s.join("1")+s.join("2"), "200 a200 a")
		s.setState(s.sites[1], state.Ready)
		eventually(s.t, "saved keys", func() bool { return s.Stats("").Recent == 0 })
		s.apply(state.Rebalance{Shares: []int{1, 1}})
		if one, two := s.join("1"), s.join("2"); one == two {
			s.t.Errorf("both keys got %q", one)
		}
	}},
	{name: "at its full server a key gets 503, or waits in the queue", run: func(s *httpRig) {
		s.limit(1)
		s.text(state.OptStickyKey, "query room")
		s.setState(s.sites[1], state.Maint)
		stream, err := s.send("GET", "/stream?room=a", nil)
		if err != nil {
			s.t.Fatal(err)
		}
		s.setState(s.sites[1], state.Ready)
		s.client = s.newClient()
		s.want(s.join("a")[:3], "503")
		s.set(state.OptQueue, state.Int(10))
		s.client = s.newClient()
		got := make(chan string)
		go func() { got <- s.join("a") }()
		eventually(s.t, "a queued client", func() bool { return s.Stats("").Queued > 0 })
		stream.Body.Close()
		s.want(<-got, "200 a")
	}},
	{name: "a named client with the bits of a key has an entry of its own", run: func(s *httpRig) {
		rooms := s.rooms()
		s.addEntry("cdn", true, "127.0.0.1")
		s.text(state.OptClientFrom, "X-Forwarded-For cdn")
		s.setState(s.sites[0], state.Drain)
		s.want(s.do("GET", "/", nil, "X-Forwarded-For", state.KeyClient([]byte(rooms[0])).WithZone("").String()), "200 b")
		s.want(s.join(rooms[0]), "200 a")
	}},
}

// rooms turns keys on, and returns one for each site.
func (s *httpRig) rooms() (rooms [2]string) {
	s.text(state.OptStickyKey, "query room")
	for _, room := range []string{"one", "two"} {
		rooms[map[string]int{"200 a": 0, "200 b": 1}[s.join(room)]] = room
	}
	if slices.Contains(rooms[:], "") {
		s.t.Fatalf("got the rooms %q, want one on each site", rooms)
	}
	return rooms
}

func (s *httpRig) join(room string) string { return s.do("GET", "/?room="+room, nil) }

func TestATunnelKeepsItsKeyFromTracking(t *testing.T) {
	s := newHTTPRig(t, rigProtocols[0], 0, true)
	s.server(0, webServer(t, func(w http.ResponseWriter, _ *http.Request) {
		c, _, _ := http.NewResponseController(w).Hijack()
		defer c.Close()
		io.WriteString(c, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
		io.Copy(io.Discard, c)
	})[0], nil)
	s.setState(s.sites[1], state.Maint)
	s.text(state.OptStickyKey, "query room")
	s.set(state.OptTracking, state.Int(2))
	c, err := net.Dial("tcp", s.Address(""))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	io.WriteString(c, "GET /?room=a+b HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
	if r, err := http.ReadResponse(bufio.NewReader(c), nil); err != nil || r.Body.Close() != nil || r.StatusCode != http.StatusSwitchingProtocols {
		t.Fatalf("got %v, %v", r, err)
	}
	first, _ := s.FindKey("", "a%20b")
	eventually(t, "a renewal", func() bool { now, known := s.FindKey("", "a%20b"); return known && now.Used > first.Used+2000 })
	c.Close()
	eventually(t, "a forgotten key", func() bool { _, known := s.FindKey("", "a%20b"); return !known })
	s.end()
}
