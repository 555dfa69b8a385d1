//go:build linux

package cluster

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/net/websocket"

	"pen/test/lib/lab"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

const (
	roomsPort = 8080
	roomCount = 12
)

// With `balance hash query`, the members of a room meet on one server, although each has another address.
// An apply and a takeover move no room, and a server's failure moves only the rooms of that server.
func TestRoomsMeetOnOneServer(t *testing.T) {
	s := prepare(t)
	local, _, _ := strings.Cut(s.Config, "listen ")
	s.file(t, local+"stored_config\n", s.Nodes...)
	must(t, s.Start(s.Nodes...))
	s.level(t, rig.NewestLevel)
	chats := map[string]*chatServer{}
	for _, v := range s.Servers {
		chats[v.Name] = s.startChat(t, v)
	}
	s.applyRooms(t, s.Servers)
	s.well(t)

	var rooms []*room
	used := map[string]bool{}
	for i := range roomCount {
		r := &room{name: fmt.Sprint("room ", i)}
		r.server = r.gather(t, s, 3)
		rooms = append(rooms, r)
		used[r.server] = true
	}
	if len(used) != len(s.Servers) {
		t.Fatalf("the rooms are on %v, want them on all servers", used)
	}
	stay := func(when string, rooms []*room) {
		t.Helper()
		for _, r := range rooms {
			if got := r.gather(t, s, 2); got != r.server {
				t.Fatalf("%s: %s is on %s, want %s", when, r.name, got, r.server)
			}
		}
	}

	// The open WebSockets last, so the newcomers meet the earlier members.
	reversed := slices.Clone(s.Servers)
	slices.Reverse(reversed)
	s.applyRooms(t, reversed, "header response set X-Revision 2")
	stay("after an apply", rooms)

	s.Pen(s.holder(t)).Signal(syscall.SIGKILL)
	for _, r := range rooms {
		r.dissolve()
	}
	stay("after a takeover", rooms)

	failed := rooms[0].server
	chats[failed].stop()
	for _, r := range rooms {
		if r.server == failed {
			r.dissolve()
			r.server = r.gather(t, s, 3)
		}
	}
	stay("after the failure of "+failed, rooms)
}

// applyRooms applies a revision with the service of the rooms, and waits until all nodes have it.
func (s *suite) applyRooms(t *testing.T, servers []*lab.Server, more ...string) {
	t.Helper()
	lines := []string{"service default", fmt.Sprint("listen ", lab.Port)}
	for i, v := range s.Servers {
		lines = append(lines, fmt.Sprintf("server %d address %s port %d", i, v.Addr, lab.Port))
	}
	// A connect that timed out on a busy machine would move a room.
	lines = append(lines, "service rooms", fmt.Sprint("listen ", roomsPort), "http", "balance hash query room", "timeout 60")
	for _, v := range servers {
		lines = append(lines, fmt.Sprintf("server %s %s:%d", v.Name, v.Addr, roomsPort))
	}
	lines = append(lines, more...)
	file := rig.WriteFile(t, rig.Dir(t), "site.conf", strings.Join(lines, "\n")+"\n")
	s.slow(t, s.Nodes[0], "apply", file)
	for _, n := range s.Nodes {
		var config string
		poll.Until(t, rig.Patience, func() bool {
			config, _ = s.Ask(t.Context(), n, "config")
			return strings.Contains(config, "balance hash query room") && strings.Contains(config, strings.Join(more, "\n"))
		}, func() string { return fmt.Sprintf("%s lacks the revision:\n%s", n.Name, config) })
	}
}

// A room is the clients' side of one key.
type room struct {
	name    string
	server  string // where it is expected
	members []*websocket.Conn
}

// gather lets so many members join, and returns the server of the last one. That member says something,
// and all must hear it.
func (r *room) gather(t *testing.T, s *suite, newcomers int) (server string) {
	t.Helper()
	spellings := []string{url.QueryEscape(r.name), url.PathEscape(r.name)} // with + and with %20
	for i := range newcomers {
		var member *websocket.Conn
		var err error
		poll.Until(t, 3*rig.Patience, func() bool {
			member, err = s.dialRoom(t, fmt.Sprintf("member=%d&room=%s", len(r.members), spellings[i%2]))
			return err == nil
		}, func() string { return fmt.Sprintf("nobody can join %s: %v", r.name, err) })
		r.members = append(r.members, member)
		server = hear(t, member, "the greeting in "+r.name)
	}
	said := fmt.Sprintf("%s has %d members", r.name, len(r.members))
	must(t, websocket.Message.Send(r.members[len(r.members)-1], said))
	for i, member := range r.members {
		what := fmt.Sprintf("member %d of %s, whose speaker is on %s", i, r.name, server)
		if got := hear(t, member, what); got != said {
			t.Fatalf("%s: got %q, want %q", what, got, said)
		}
	}
	return server
}

// dissolve ends the connections of all members.
func (r *room) dissolve() {
	for _, member := range r.members {
		member.Close()
	}
	r.members = nil
}

func hear(t *testing.T, member *websocket.Conn, what string) (text string) {
	t.Helper()
	must(t, member.SetDeadline(time.Now().Add(rig.Patience)))
	if err := websocket.Message.Receive(member, &text); err != nil {
		t.Fatalf("%s: %v", what, err)
	}
	return text
}

// dialRoom opens a WebSocket from the next client's address.
func (s *suite) dialRoom(t *testing.T, query string) (*websocket.Conn, error) {
	to := netip.AddrPortFrom(lab.VIP, roomsPort).String()
	config, err := websocket.NewConfig("ws://"+to+"/?"+query, "http://"+to)
	must(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second) // nobody answers during a takeover
	defer cancel()
	c, err := s.Dial(ctx, "tcp", to)
	if err != nil {
		return nil, err
	}
	t.Cleanup(func() { c.Close() })
	must(t, c.SetDeadline(time.Now().Add(rig.Patience)))
	return websocket.NewClient(config, c)
}

// A chatServer greets each member with its own name, and passes each message on to the members that the
// room has on this server.
type chatServer struct {
	name string
	web  http.Server

	mu    sync.Mutex
	rooms map[string][]*websocket.Conn
}

func (s *suite) startChat(t *testing.T, v *lab.Server) *chatServer {
	t.Helper()
	var ln net.Listener
	must(t, s.OnServers(func() (err error) {
		ln, err = net.Listen("tcp4", netip.AddrPortFrom(v.Addr, roomsPort).String())
		return err
	}))
	chat := &chatServer{name: v.Name, rooms: map[string][]*websocket.Conn{}}
	chat.web.Handler = websocket.Handler(chat.serve)
	go chat.web.Serve(ln)
	t.Cleanup(chat.stop)
	return chat
}

func (chat *chatServer) serve(member *websocket.Conn) {
	room := member.Request().URL.Query().Get("room")
	chat.mu.Lock()
	chat.rooms[room] = append(chat.rooms[room], member)
	chat.mu.Unlock()
	_ = websocket.Message.Send(member, chat.name) // the member notices a failure
	for {
		var text string
		if err := websocket.Message.Receive(member, &text); err != nil {
			return
		}
		chat.mu.Lock()
		for _, other := range chat.rooms[room] {
			_ = websocket.Message.Send(other, text) // some have left
		}
		chat.mu.Unlock()
	}
}

// stop closes the listener and all WebSockets.
func (chat *chatServer) stop() {
	chat.web.Close()
	chat.mu.Lock()
	defer chat.mu.Unlock()
	for _, members := range chat.rooms {
		for _, member := range members {
			member.Close()
		}
	}
}
