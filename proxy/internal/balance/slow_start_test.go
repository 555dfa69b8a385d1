package balance

import (
	"fmt"
	"math"
	"net/netip"
	"slices"
	"testing"

	"pen/state"
)

const minute state.Time = 60_000

// startingList returns a copy of list as it is at now, if server i came back at since[i]. A time of
// 0 means that the server is not in slow start.
func startingList(list []Server, since []state.Time, now state.Time) []Server {
	list = slices.Clone(list)
	for i := range since {
		list[i].WithheldSteps = WithheldSteps(since[i], now, minute)
	}
	return list
}

func TestStepsAreMadeAtTheSameMoments(t *testing.T) {
	for _, c := range []struct {
		since, now, duration state.Time
		want                 int
	}{
		{0, 60_000, minute, 0}, // it was there all the time
		{60_000, 60_000, minute, 9},
		{60_000, 65_999, minute, 9},
		{60_000, 66_000, minute, 8},
		{65_999, 66_000, minute, 8}, // its first step is short
		{65_999, 119_999, minute, 0},
		{60_000, 114_000, minute, 0},
		{60_000, 6_000_000, minute, 0},
		{60_000, 30_000, minute, 9}, // the clock was set back
		{60_000_000, 30_000, minute, 0},
		{60_000, 60_000, 0, 0},
		{60_000, 60_050, 1000, 9},
		{60_000, 60_950, 1000, 0},
	} {
		if got := WithheldSteps(c.since, c.now, c.duration); got != c.want {
			t.Errorf("since %d, now %d, in %d: got %d, want %d", c.since, c.now, c.duration, got, c.want)
		}
		if next := NextStep(c.now, c.duration); next <= c.now || c.want > 0 && c.since < c.now && WithheldSteps(c.since, next, c.duration) != c.want-1 {
			t.Errorf("since %d, now %d, in %d: the next step is at %d", c.since, c.now, c.duration, next)
		}
	}
}

// However a server is chosen, one that is back gets a tenth more of its share at each step.
func TestAServerThatIsBackGetsItsShareInSteps(t *testing.T) {
	const clients = 4000
	weighted := func(list []Server) []Server {
		for i := range list {
			list[i].Weight = 1 + i
		}
		return list
	}
	machines := &Machines{}
	for i := range 4 {
		machines.Add(i, netip.AddrFrom4([4]byte{10, 0, 0, byte(i / 2)}))
	}
	for _, c := range []struct {
		name  string
		q     Params
		list  []Server
		whole float64 // its share in the end
		flat  bool    // and its steps are parts of that and not of the weights
	}{
		{"round robin", Params{Method: RoundRobin}, up(4), .25, true},
		{"prio", Params{Method: Prio}, up(4), 1, true},
		{"hash", Params{Method: Hash, EqualWeights: true}, up(4), .25, false},
		{"hash with weights", Params{Method: Hash}, weighted(up(4)), .1, false},
		{"hash machine", Params{Method: Hash, EqualWeights: true, Machines: machines}, up(4), .25, false},
		{"hash machine with weights", Params{Method: Hash, Machines: machines}, weighted(up(4)), .1, false},
		{"hash compat", Params{Method: Compat}, up(4), .25, true},
	} {
		for step := range state.Time(11) {
			now := minute + step*6000
			list := startingList(c.list, []state.Time{minute}, now)
			q, got := c.q, 0
			q.Starting = true
			for i := range clients {
				q.Client, q.Turn = netip.AddrFrom4([4]byte{byte(i), byte(i >> 8), 7, 1}), uint64(i)
				chosen := pickFrom(q, list)
				if q.Last = chosen; chosen == 0 {
					got++
				}
			}
			part := math.Min(float64(step+1)/10, 1)
			want := c.whole * part
			if !c.flat {
				want = want / (1 - c.whole + want)
			}
			if share := float64(got) / clients; math.Abs(share-want) > .02+want/10 {
				t.Errorf("%s, step %d: got %.3f of the clients, want %.3f", c.name, step, share, want)
			}
		}
	}
}

// The server that is back has no connections, and would get everybody until it has as many
// as the others.
func TestLeastConnectionsWhileAServerIsStarting(t *testing.T) {
	list := up(4)
	for i := range list {
		list[i].Weight, list[i].Conns = 1, 1000
	}
	list[2].Conns = 0
	q := Params{Method: Weight, Starting: true}
	for _, c := range []struct{ held, clients, least, most int }{
		{9, 500, 30, 70}, {9, 5000, 200, 300}, {5, 500, 200, 300}, {0, 1000, 950, 1000},
	} {
		list := slices.Clone(list)
		list[2].WithheldSteps = c.held
		for range c.clients {
			q.Turn++
			list[pickFrom(q, list)].Conns++
		}
		if n := int(list[2].Conns); n < c.least || n > c.most {
			t.Errorf("%d steps held, %d clients: it has %d of them, want %d to %d", c.held, c.clients, n, c.least, c.most)
		}
	}
}

// With a hash a client that a step has moved to a server that is back stays there, however many
// are starting: nobody has a server, another, and the first again.
func TestNobodyMovesBackAndForthWhileServersStart(t *testing.T) {
	machines := &Machines{}
	for i := range 6 {
		machines.Add(i, netip.AddrFrom4([4]byte{10, 0, 0, byte(i % 4)}))
	}
	for name, q := range map[string]Params{
		"hash":         {Method: Hash, EqualWeights: true},
		"hash machine": {Method: Hash, EqualWeights: true, Machines: machines},
		"hash compat":  {Method: Compat},
	} {
		for _, since := range [][]state.Time{
			{0, 0, minute, 0, 0, 0},
			{0, minute, minute + 100, minute + 7000, 0, minute + 31_000},
			{minute + 1, minute + 2, minute + 13_000, minute + 7000, minute + 50_000, minute + 31_000}, // nobody else
		} {
			q.Starting = true
			moves := 0
			clients(300, func(c netip.Addr) {
				var had []int
				for now := minute + 50_000; now < 4*minute; now += 2900 {
					q.Client = c
					server := pickFrom(q, startingList(up(6), since, now))
					if len(had) > 0 && had[len(had)-1] == server {
						continue
					}
					if slices.Contains(had, server) {
						t.Fatalf("%s, back since %v: %v has had %v and gets %d again", name, since, c, had, server)
					}
					if len(had) > 0 && since[server] == 0 {
						t.Fatalf("%s, back since %v: %v has had %v and gets %d, which was there", name, since, c, had, server)
					}
					had = append(had, server)
				}
				moves += len(had) - 1
				if q.Starting = false; pickFrom(q, up(6)) != had[len(had)-1] {
					t.Fatalf("%s: %v ends at %d", name, c, had[len(had)-1])
				}
				q.Starting = true
			})
			if moves == 0 {
				t.Errorf("%s, back since %v: nobody has moved", name, since)
			}
		}
	}
}

// Where all are back at once there is nobody else to take the load.
func TestServersThatAreBackTogetherShareAlike(t *testing.T) {
	q := Params{Method: RoundRobin, Starting: true}
	list := startingList(up(3), []state.Time{minute, minute + 100, minute + 200}, minute+300)
	got := letters(6, func() int {
		q.Last = pickFrom(q, list)
		q.Turn++
		return q.Last
	})
	if got != "BCABCA" {
		t.Errorf("round robin: got %s", got)
	}
	q = Params{Method: Hash, EqualWeights: true}
	clients(1000, func(c netip.Addr) {
		q.Client, q.Starting = c, false
		want := pickFrom(q, list)
		if q.Starting = true; pickFrom(q, list) != want {
			t.Fatalf("hash: %v gets another server", c)
		}
	})
}

// A service without a server that has its share serves nevertheless.
func TestSomebodyIsChosenWhateverIsHeld(t *testing.T) {
	for m := RoundRobin; m <= Prio; m++ {
		for held := range 1 << 6 {
			list := up(3)
			for i := range list {
				list[i].WithheldSteps, list[i].Weight = held>>(2*i)&3*3, i
			}
			list[0].Skipped = held%5 == 0
			for turn := range uint64(20) {
				q := Params{Method: m, Starting: true, Turn: turn, Client: netip.AddrFrom4([4]byte{10, 1, 2, byte(turn)})}
				if got := pickFrom(q, list); got == state.None {
					t.Fatalf("method %d, %v: nobody", m, fmt.Sprint(list))
				}
			}
		}
	}
}

func TestTableOfServersThatAreStarting(t *testing.T) {
	for _, compat := range []bool{false, true} {
		servers := []TableServer{{Key: 1, Weight: 1, Available: true, WithheldSteps: 5}, {Key: 2, Weight: 1, Available: true}}
		got := tableShares(NewTable(servers, compat, nil), 0)
		if got[0] < 6000 || got[0] > 7300 {
			t.Errorf("compat %v: shares %v, want a third for the first", compat, got)
		}
	}
}
