//go:build linux

package process

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"pen/test/rig"
)

func TestRoomsByAKey(t *testing.T) {
	t.Parallel()
	d := place(t)
	for i, name := range []string{"a", "b"} {
		l, err := net.Listen("tcp", d.backendAddr(i))
		if err != nil {
			t.Fatal(err)
		}
		s := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, name) })}
		go s.Serve(l)
		defer s.Close()
	}
	// servers returns the server of each room.
	servers := func(rooms ...int) (all string) {
		for _, room := range rooms {
			reply, err := rig.Send(d.block.Listen(), fmt.Sprintf("GET /?room=top+secret%d HTTP/1.0\r\n\r\n", room))
			if err != nil {
				t.Fatal(err)
			}
			all += reply[len(reply)-1:]
		}
		return all
	}
	wantRooms := func(when string) {
		t.Helper()
		if got := servers(2, 4, 1, 3); got != "aabb" {
			t.Errorf("%s: the rooms get %s, want aabb", when, got)
		}
	}
	args := []string{"-F", d.configure("debug 1; service site; listen {listen}; http; server a {a}; server b {b}"), "--data-dir", "{dir}/data"}
	d.start(args...)
	contains(t, "without keys", d.ask("key a"), "error: ", "sticky query")
	d.wantReply("service site sticky query room", "")
	if got := servers(1, 2, 3, 4); got != "baba" {
		t.Fatalf("new rooms get %s, want baba", got)
	}
	contains(t, "key", d.ask("key top%20secret1"), "service site known yes server 1 name b addr ")
	contains(t, "key", d.ask("service site key top secret2"), "service site known yes server 0 name a addr ")
	d.wantReply("key top", "service site known no\n")
	d.wantReply("recent", "")
	contains(t, "services", d.ask("services"), " clients 4")

	backup := filepath.Join(d.dir, "backup")
	contains(t, "backup", d.ask("cluster backup "+backup+" clients"), "known clients")
	stored, err := os.ReadFile(backup)
	if err != nil || strings.Contains(string(stored)+d.logs("key ..."), "secret") {
		t.Errorf("the backup or the log has a key, or: %v", err)
	}
	d.Signal(syscall.SIGTERM)
	d.ends(0)
	d.start(args...)
	wantRooms("after a restart")

	d.ask("server a state maint")
	servers(2, 4)
	d.ask("server a state ready")
	d.wantReply("service site rebalance", "moved 2 of 4 clients\n")
	d.ask("cluster restore " + backup)
	wantRooms("after a restore")
}

// The old process renews the key of its tunnel, and does not know that the key has moved.
func TestARoomThatMovesAfterAnUpgrade(t *testing.T) {
	t.Parallel()
	d := place(t)
	l, err := net.Listen("tcp", d.backendAddr(0))
	if err != nil {
		t.Fatal(err)
	}
	s := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if c, _, err := http.NewResponseController(w).Hijack(); err == nil {
			defer c.Close()
			io.WriteString(c, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
			io.Copy(io.Discard, c)
		}
	})}
	go s.Serve(l)
	defer s.Close()
	if l, err = net.Listen("tcp", d.backendAddr(1)); err != nil {
		t.Fatal(err)
	}
	go s.Serve(l)
	join := func() net.Conn {
		c := dialListen(t, d)
		io.WriteString(c, "GET /?room=x HTTP/1.1\r\nHost: h\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
		if status, err := bufio.NewReader(c).ReadString('\n'); !strings.Contains(status, " 101 ") {
			t.Fatalf("got %q and %v, want status 101", status, err)
		}
		return c
	}
	u := upgradableAt(t, d, d.configure("service site; listen {listen}; http; sticky query room; tracking 6; server a {a}; server b {b}"))
	defer join().Close()
	contains(t, "at first", d.ask("key x"), " name b ")
	u.upgrade()
	d.ask("server b state maint")
	join().Close()
	d.ask("server b state ready")
	for end := time.Now().Add(9 * time.Second); time.Now().Before(end) && !t.Failed(); time.Sleep(200 * time.Millisecond) {
		contains(t, "while only the old process has a tunnel", d.ask("key x"), "known yes server 0 name a ")
	}
}
