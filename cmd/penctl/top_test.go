package main

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"pen/internal/admin/facts"
)

// answerer is a control port that knows some answers.
func answerer(t *testing.T, answers map[string]string) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			b := make([]byte, 1000)
			n, _ := c.Read(b)
			fmt.Fprint(c, answers[strings.TrimRight(string(b[:n]), " \x00\n")], "\x00")
			c.Close()
		}
	}()
	return l.Addr().String()
}

// TestTopFitsOnTheScreen: the newest events stay, and what a server has said moves no cursor.
func TestTopFitsOnTheScreen(t *testing.T) {
	at := answerer(t, map[string]string{
		"facts": `{"time":"2026-11-22T21:19:00Z","started":"2026-11-22T21:18:00Z","version":"2.0","node":"pen1","services":[{"name":"web","listen":"127.0.0.1:80","text":"served",
"connections":1,"connections_max":500,"clients":3,"accepted":30,"servers":[{"number":0,"address":"10.0.0.1:80","condition":{"state":"failed"},"text":"failed: \u001b[2J","connections":1}]}]}`,
		"events 20": "2026-11-22T21:18:01Z server one\n2026-11-22T21:18:02Z server two\n2026-11-22T21:18:03Z server three\n",
	})
	r, err := parse([]string{at, "top"}, "")
	if err != nil {
		t.Fatal(err)
	}
	got, n, err := r.page(t.Context(), nil, now, screen{73, 9}, topEvents)
	if err != nil {
		t.Fatal(err)
	}
	want := `21:19:00  pen1  pen 2.0, up for 60 s

web  127.0.0.1:80  served; 1 open connection (limit 500), 3 known clients
  SERVER  NAME  ADDRESS      STATE   CONN  FIRST BYTE  SENT  RECEIVED
  0       -     10.0.0.1:80  failed  1     -           0     0
    failed: ?[2J

21:18:03  server   three
`
	if string(got) != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	for fits, want := range map[screen]string{
		{}:      "served: 1 of 500 connections, 3 known clients\n", // a pipe
		{73, 7}: "    failed: ?[2J\n",
		{73, 6}: "RECEIVED\n(2 more lines; penctl status shows all)\n",
	} {
		if got, _, err := r.page(t.Context(), nil, now, fits, topEvents); !strings.Contains(string(got), want) {
			t.Errorf("%v: got %v and\n%s\nwant %q", fits, err, got, want)
		}
	}
	later := *n
	later.Time, later.Services = n.Time.Add(2*time.Second), slices.Clone(n.Services)
	later.Services[0].Accepted += 20
	if got := newClients(&later, n, &later.Services[0]); got != ", 10 new per second" {
		t.Errorf("got %s", got)
	}
}

func TestQuitKey(t *testing.T) {
	for keys, want := range map[string]bool{"xq": true, "x": false} {
		got := false
		if quitOnKey(strings.NewReader(keys), func() { got = true }); got != want {
			t.Errorf("%q: quits %v, want %v", keys, got, want)
		}
	}
}

func TestFirstByteOfAFastServer(t *testing.T) {
	for want, s := range map[string]facts.Server{"-": {}, "<1 ms": {FirstByteUS: 300}, "3 ms": {FirstByte: 3, FirstByteUS: 3000}} {
		if got := firstByte(&s); got != want {
			t.Errorf("%+v: got %q, want %q", s, got, want)
		}
	}
}
