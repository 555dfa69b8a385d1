package clientlimit

import (
	"net/netip"
	"sync"
	"testing"
	"time"
)

var (
	one   = netip.MustParseAddr("192.0.2.1")
	other = netip.MustParseAddr("192.0.2.2")
)

const start = time.Hour

func TestConnectionsOfAClient(t *testing.T) {
	c := New(32, 64, 500)
	l := Limits{Conns: 2}
	for i, want := range []Verdict{Admitted, Admitted, TooMany, TooMany} {
		if got := c.Admit(one, l, start); got != want {
			t.Errorf("connection %d: got %v, want %v", i, got, want)
		}
	}
	if got := c.Admit(other, l, start); got != Admitted {
		t.Errorf("another client: got %v", got)
	}
	c.Release(one)
	if got := c.Admit(one, l, start); got != Admitted {
		t.Errorf("after one has ended: got %v", got)
	}
	for range 5 {
		c.Release(other) // more than there were
	}
	c.Add(other, start)
	if got := c.Admit(other, Limits{Conns: 1}, start); got != TooMany {
		t.Errorf("with one that was added: got %v", got)
	}
}

func TestRateOfAClient(t *testing.T) {
	c := New(32, 64, 500)
	l := Limits{Burst: 5, Span: 10 * time.Second}
	admitted := func(at time.Duration) (n int) {
		for range 20 {
			if c.Admit(one, l, start+at) == Admitted {
				n++
			}
		}
		return n
	}
	for _, c := range []struct {
		at   time.Duration
		want int
	}{{0, 5}, {time.Second, 0}, {2 * time.Second, 1}, {6 * time.Second, 2}, {time.Minute, 5}} {
		if got := admitted(c.at); got != c.want {
			t.Errorf("after %v: got %d, want %d", c.at, got, c.want)
		}
	}
}

func TestWhatIsOneClient(t *testing.T) {
	for _, c := range []struct {
		ipv4, ipv6 int
		a, b       string
		same       bool
	}{
		{32, 64, "192.0.2.1", "192.0.2.2", false},
		{24, 64, "192.0.2.1", "192.0.2.2", true},
		{24, 64, "192.0.2.1", "192.0.3.1", false},
		{32, 64, "2001:db8::1", "2001:db8::ffff:1", true},
		{32, 64, "2001:db8::1", "2001:db8:0:1::1", false},
		{32, 56, "2001:db8::1", "2001:db8:0:1::1", true},
		{32, 128, "2001:db8::1", "2001:db8::2", false},
	} {
		table := New(c.ipv4, c.ipv6, 1)
		table.Admit(netip.MustParseAddr(c.a), Limits{Conns: 1}, start)
		if same := table.Admit(netip.MustParseAddr(c.b), Limits{Conns: 1}, start) == TooMany; same != c.same {
			t.Errorf("%+v: got %v", c, same)
		}
	}
}

// TestAFloodRefusesNobody: a million addresses, each once, and between them clients that keep to
// the limits, or do not.
func TestAFloodRefusesNobody(t *testing.T) {
	c := New(32, 64, 100)
	l := Limits{Conns: 3, Burst: 10, Span: time.Minute}
	for range 3 {
		c.Admit(one, l, start) // its connections stand
	}
	for i := range 1 << 20 {
		addr := netip.AddrFrom4([4]byte{10, byte(i >> 16), byte(i >> 8), byte(i)})
		if got := c.Admit(addr, l, start); got != Admitted {
			t.Fatalf("%v: got %v", addr, got)
		}
		c.Release(addr)
	}
	if got := c.Admit(one, l, start); got != TooMany {
		t.Errorf("who has connections was forgotten: got %v", got)
	}
	if c.Forgotten() == 0 {
		t.Error("nobody was told that clients were forgotten")
	}
}

// TestManyClientsWithConnections: more than there is room for. They are let in.
func TestManyClientsWithConnections(t *testing.T) {
	c := New(32, 64, 100)
	for i := range 1 << 16 {
		addr := netip.AddrFrom4([4]byte{10, byte(i >> 16), byte(i >> 8), byte(i)})
		if got := c.Admit(addr, Limits{Conns: 1}, start); got != Admitted {
			t.Fatalf("%v: got %v", addr, got)
		}
	}
	if !c.Fits(32, 64, 100) || !c.Fits(32, 64, 1) || c.Fits(32, 64, 100_000) || c.Fits(24, 64, 100) {
		t.Error("what fits")
	}
}

func TestLoopsAtOnce(t *testing.T) {
	c := New(32, 64, 500)
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			for range 10_000 {
				if c.Admit(one, Limits{Conns: 4}, start) != Admitted {
					t.Error("refused below the limit")
				}
				c.Release(one)
			}
		})
	}
	wg.Wait()
}

func BenchmarkAdmit(b *testing.B) {
	c := New(32, 64, 10_000)
	b.RunParallel(func(pb *testing.PB) {
		for i := 0; pb.Next(); i++ {
			addr := netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)})
			c.Admit(addr, Limits{Conns: 1000, Burst: 1 << 30, Span: time.Second}, start)
			c.Release(addr)
		}
	})
}

func TestTakeSaysHowLongToWait(t *testing.T) {
	table, client := New(32, 64, 1), netip.MustParseAddr("192.0.2.1")
	for _, step := range []struct{ at, wait time.Duration }{{1, 0}, {1, 0}, {1, 30}, {30, 1}, {31, 0}, {31, 30}, {500, 0}, {500, 0}, {500, 30}} {
		if got := table.Take(client, Limits{Burst: 2, Span: time.Minute}, step.at*time.Second); got != step.wait*time.Second {
			t.Errorf("at %d s: got %v, want %d s", step.at, got, step.wait)
		}
	}
}

func TestFullTableRefusesOnlyRequestsOverTheRate(t *testing.T) {
	table, rate, busy := New(32, 64, 1), Limits{Burst: 2, Span: time.Minute}, netip.MustParseAddr("192.0.2.1")
	table.Take(busy, rate, 1)
	table.Take(busy, rate, 1)
	for i, client := 0, netip.MustParseAddr("10.0.0.0"); i < 4*shards*minSets*ways; i, client = i+1, client.Next() {
		if wait := table.Take(client, rate, 1); wait != 0 {
			t.Fatalf("the first request of %v has to wait for %v", client, wait)
		}
	}
	if wait := table.Take(busy, rate, 1); wait == 0 || table.Forgotten() == 0 {
		t.Errorf("the busy client waits for %v, and %d were forgotten; want both above 0", wait, table.Forgotten())
	}
}
