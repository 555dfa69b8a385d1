package proxy

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
)

// crowdOf is a table with flows of one service, named after their places: 0 is a.
type crowdOf struct {
	flows
	f     *frontend
	n     int32
	waits string // those that wait for an answer
}

func (c *crowdOf) awaitsReply(index int32) bool { return strings.ContainsRune(c.waits, 'a'+index) }

// lastActiveAt lets the flows be as old as their order of arrival says.
func (c *crowdOf) lastActiveAt(index int32) tick { return tick(index) }

// come makes flows of clients, one for each letter.
func (c *crowdOf) come(clients string) {
	for _, client := range clients {
		c.add(c.n, c.f, flowKey{client: [16]byte{byte(client)}, port: uint32(c.n) + 1})
		c.n++
	}
}

// talk has the flows used again after an answer.
func (c *crowdOf) talk(flows string) {
	for _, f := range flows {
		c.noteReply(f - 'a')
		c.touch(f - 'a')
	}
}

// leave returns who leaves for flows of a client, one after the other.
func (c *crowdOf) leave(client byte, limit int) string {
	var all strings.Builder
	for {
		index, ok := c.evictionCandidate(c.ofService(c.f), [16]byte{client}, limit, false, c)
		if !ok {
			return all.String()
		}
		c.remove(index)
		fmt.Fprintf(&all, "%c", 'a'+index)
	}
}

func TestWhoLeavesForANewFlow(t *testing.T) {
	for _, c := range []struct {
		about, clients, talk, used, waits string
		client                            byte
		most                              int
		want                              string
	}{
		{"the oldest", "1234", "", "", "", '5', 9, "abcd"},
		{"by last use", "1234", "", "aca", "", '5', 9, "bdca"},
		{"conversations last", "12345", "bd", "", "", '6', 9, "acebd"},
		{"conversations by last use", "12345", "bd", "b", "", '6', 9, "acedb"},
		{"his own, while he has many", "12122", "", "", "", '2', 2, "bdace"},
		{"his own, proven or not", "1222", "bcd", "", "", '2', 3, "bacd"},
		{"his own by last use", "122", "", "b", "", '2', 2, "cab"},
		{"who waits for an answer stays", "1234", "", "", "ab", '5', 9, "cdab"},
		{"also of his own", "1222", "", "", "b", '2', 2, "cdab"},
	} {
		w := &crowdOf{engineCounts: &flowCounts{}, f: &frontend{}, waits: c.waits}
		w.come(c.clients)
		w.talk(c.talk)
		for _, f := range c.used {
			w.touch(f - 'a')
		}
		if got := w.leave(c.client, c.most); got != c.want {
			t.Errorf("%s: got %s, want %s", c.about, got, c.want)
		}
		if len(w.table) != 0 || len(w.services) != 0 {
			t.Errorf("%s: left over: %d flows, %d crowds", c.about, len(w.table), len(w.services))
		}
		if all, ofService := w.engineCounts.twoWay.Load(), w.f.flowCounts.twoWay.Load(); all != 0 || ofService != 0 {
			t.Errorf("%s: %d two-way flows are still counted, %d of the service", c.about, all, ofService)
		}
	}
}

// A table of 100 flows gets 2,000 new clients, and every nth is answered at once, or is not.
func TestWhichOneWayFlowLeaves(t *testing.T) {
	const size, clients = 100, 2000
	for _, c := range []struct {
		about    string
		answered func(int32) bool
		// For at least so many arrivals, a flow of each kind stays.
		answeredStays, unansweredStays int32
	}{
		{"one reply in twenty is late", func(i int32) bool { return i%20 != 0 }, size / 2, 20 * size / 2},
		{"a slow flood beside new sessions", func(i int32) bool { return i%3 != 0 }, size / 2, size},
		{"a fast flood beside new sessions", func(i int32) bool { return i%20 == 0 }, size, size},
	} {
		for _, lacksPorts := range []bool{false, true} {
			w := &crowdOf{engineCounts: &flowCounts{}, f: &frontend{}}
			for i := range int32(clients) {
				if i >= size {
					index, _ := w.evictionCandidate(w.ofService(w.f), [16]byte{1}, size, true, w)
					if lacksPorts {
						index, _ = w.oldest(w, noConn)
					}
					want := c.unansweredStays
					if c.answered(index) {
						want = c.answeredStays
					}
					if i-index < want {
						t.Fatalf("%s: flow %d left after %d arrivals, want %d at least", c.about, index, i-index, want)
					}
					w.remove(index)
				}
				w.add(i, w.f, flowKey{port: uint32(i)})
				if c.answered(i) {
					w.noteReply(i)
				}
			}
		}
	}
}

func TestAFlowWhoseServerKeepsSendingLeavesAfterTheIdleOnes(t *testing.T) {
	w := &crowdOf{engineCounts: &flowCounts{}, f: &frontend{}}
	w.come("123")
	for _, f := range "abca" {
		w.noteReply(f - 'a')
	}
	if got := w.leave('4', 9); got != "bca" {
		t.Errorf("got %s, want bca", got)
	}
}

func TestANewFlowNeverEvictsItselfForAPort(t *testing.T) {
	w := &crowdOf{engineCounts: &flowCounts{}, f: &frontend{}}
	w.come("12")
	w.talk("a")
	if index, ok := w.oldest(w, 1); index != 0 || !ok {
		t.Errorf("got flow %d and %t, want the two-way flow 0", index, ok)
	}
}

func TestALateReplyReachesItsClientThroughAFullTable(t *testing.T) {
	socket, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.MustParseAddrPort(loopback)))
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	const size = 8
	s, server := newUDP(t, Options{Loops: 1}, size, socket.LocalAddr().String()), nameServer{t, socket}
	patient := s.call()
	from := server.gets(patient, "slow")
	s.inLoops(func(l *loop) { // as if it had waited for longer than replyTimeout
		l.conns.all(func(c *conn) { l.flows.at(c.index).replied = true })
	})
	for i := range 3 * size {
		c := s.callFrom(fmt.Sprint("127.0.1.", i+1))
		server.sends(server.gets(c, "quick"), "at once")
		c.expect("at once")
	}
	server.sends(from, "at last")
	patient.expect("at last")
}
