package vip

import (
	"net"
	"net/netip"
	"reflect"
	"testing"
	"time"
)

// A lost question is soon made up for. Who is gone is asked as often as who is there.
func TestWhenTheGatewayIsAsked(t *testing.T) {
	at := func(ms int) time.Time { return time.Unix(1000, 0).Add(time.Duration(ms) * time.Millisecond) }
	var g gatewayReplies
	var asked []int
	for ms := 0; ms < 2000; ms += 10 {
		if !at(ms).Before(g.nextRequest(false)) {
			g.next(at(ms))
			asked = append(asked, ms)
			if ms < 300 || ms > 1000 {
				g.onReply(at(ms + 1))
			}
		}
	}
	want := []int{0, 200, 400, 500, 600, 700, 900, 1100, 1300, 1500, 1700, 1900}
	if !reflect.DeepEqual(asked, want) {
		t.Errorf("asked at %v, want %v", asked, want)
	}
	if !g.answered.Equal(at(1901)) || !g.steadySince.Equal(at(1101)) {
		t.Errorf("answered %v, steady since %v, want it since the answers came back", g.answered, g.steadySince)
	}
	g.onReply(at(1500)) // a frame that was read late
	if !g.answered.Equal(at(1901)) {
		t.Error("an old answer counts for a new one")
	}
}

// Whichever replies are lost, the requests and the holder's beacon stay within 15 packets a second.
func TestAHurryKeepsToTheARPLimit(t *testing.T) {
	for lost := range 1 << 16 { // one bit for each request
		var g gatewayReplies
		var sent []time.Time
		now := time.Unix(1000, 0)
		for i := range 32 {
			g.next(now)
			g.countPacket(now)
			if sent = append(sent, now); i >= 14 && now.Sub(sent[i-14]) < time.Second {
				t.Fatalf("losses %b: 15 requests in %v", lost, now.Sub(sent[i-14]))
			}
			if lost>>(i%16)&1 == 0 {
				g.onReply(now.Add(time.Millisecond))
			}
			now = g.nextRequest(true)
		}
		if third := sent[3].Sub(sent[0]); lost&0b111 == 0b110 && third > 200*time.Millisecond {
			t.Fatalf("losses %b: the third try comes %v after the last reply", lost, third)
		}
	}
}

func TestOneLostReplyEndsALosslessRun(t *testing.T) {
	var g gatewayReplies
	first := time.Unix(1000, 0)
	retried := first.Add(2*askEvery + gatewayRetry)
	for _, at := range []time.Time{first, first.Add(askEvery), retried, retried.Add(askEvery)} {
		g.onReply(at)
	}
	if !g.steadySince.Equal(first) || !g.losslessSince.Equal(retried) {
		t.Errorf("steady since %v and lossless since %v, want %v and %v", g.steadySince, g.losslessSince, first, retried)
	}
}

func TestSeriesOfProbes(t *testing.T) {
	begin := time.Unix(1000, 0)
	for _, every := range []int{10, 160, 500} {
		var p probeSeries
		var sent []int
		free := -1
		for ms := 0; ms < 2000 && free < 0; ms += 10 {
			now := begin.Add(time.Duration(ms) * time.Millisecond)
			if p.shouldProbe(now, time.Duration(every)*time.Millisecond) {
				sent = append(sent, ms)
			}
			if p.free(now, time.Time{}) {
				free = ms
			}
		}
		if want := []int{0, every, 2 * every}; !reflect.DeepEqual(sent, want) || free != 3*every {
			t.Errorf("sent at %v and free at %d, want %v and %d", sent, free, want, 3*every)
		}
		end := begin.Add(time.Duration(free) * time.Millisecond)
		if p.free(end, begin.Add(time.Millisecond)) {
			t.Error("free although somebody has answered")
		}
		if p.free(end.Add(freeFor), time.Time{}) {
			t.Error("free, and that is too long ago")
		}
		if p.shouldProbe(end, time.Millisecond); p.free(end, time.Time{}) {
			t.Error("a series of another pace counts")
		}
	}
}

// An answer that came while this process did not run is read before a series counts.
func TestALateSeriesWaitsForWhatHasCome(t *testing.T) {
	at := func(ms int) time.Time { return time.Unix(1000, 0).Add(time.Duration(ms) * time.Millisecond) }
	var p probeSeries
	for _, ms := range []int{0, 100, 200, 900, 905} {
		if p.shouldProbe(at(ms), 100*time.Millisecond); p.free(at(ms), time.Time{}) {
			t.Errorf("free after %d ms", ms)
		}
	}
	if p.shouldProbe(at(910), 100*time.Millisecond); !p.free(at(910), time.Time{}) || p.free(at(910), at(201)) {
		t.Error("want it free after 910 ms, if nobody has answered")
	}
}

func TestWhichNeighbourIsAsked(t *testing.T) {
	addr := func(i int) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, 0, byte(i)}) }
	var n neighbours
	if n.next(); n.current().IsValid() {
		t.Error("nobody was heard, and somebody is asked")
	}
	for i := range 20 { // a scanner under many addresses
		n.observe(addr(100+i), false)
	}
	n.observe(addr(1), true)
	n.observe(addr(1), false) // heard again, as it asks for somebody
	if n.current() != addr(1) {
		t.Errorf("%v is asked, want the one that answers", n.current())
	}
	n.observe(addr(2), true)
	if n.next(); n.current() != addr(2) {
		t.Errorf("%v is asked, want the other one that answers", n.current())
	}
	for range 20 {
		n.next()
	}
	if n.observe(addr(3), true); n.current() != addr(3) {
		t.Errorf("%v is asked, want the one that was heard after all others were gone", n.current())
	}
}

// Who asks three times in a row does not hear the answers. A holder's beacons
// are slower.
func TestWhoDoesNotHear(t *testing.T) {
	mac := net.HardwareAddr{2, 0, 0, 0, 0, 1}
	for every, want := range map[time.Duration]int{160 * time.Millisecond: 8, 500 * time.Millisecond: 8, 2 * time.Second / 3: 8, beaconEvery: 0} {
		var a addressProbers
		got := 0
		for i := range 10 {
			if run, ok := a.recordProbe(mac, probedAddr(0), time.Unix(1000, 0).Add(time.Duration(i)*every)); ok {
				got++
				if span := run.Last.Sub(run.First); span != 2*every {
					t.Errorf("one probe every %v: three took %v", every, span)
				}
			}
		}
		if got != want {
			t.Errorf("one probe every %v: %d too many of 10, want %d", every, got, want)
		}
		if a.again.IsZero() != (want == 0) {
			t.Errorf("one probe every %v: probed again at %v", every, a.again)
		}
		a.recordClaim(mac, time.Unix(1010, 0))
		if _, ok := a.recordProbe(mac, probedAddr(0), time.Unix(1010, 0)); ok {
			t.Error("who has the address is taken for one that wants it")
		}
	}
	var a addressProbers
	for i := range 3 * maxAddressProbers {
		a.recordProbe(net.HardwareAddr{2, 0, 0, 0, 0, byte(i)}, probedAddr(0), time.Unix(1000, 0))
	}
	if len(a.all) != maxAddressProbers {
		t.Errorf("%d are remembered, want %d", len(a.all), maxAddressProbers)
	}
}

func TestWhichGateway(t *testing.T) {
	targets := []target{{Addr: netip.MustParseAddr("10.0.0.10"), Link: "eth0"}}
	routes := []route{
		{3, netip.MustParseAddr("10.1.0.1"), 0, true},
		{2, netip.MustParseAddr("10.0.0.2"), 200, true},
		{2, netip.MustParseAddr("10.0.0.1"), 100, true},
		{2, netip.MustParseAddr("fe80::1"), 0, false},
	}
	for _, c := range []struct {
		name   string
		routes []route
		want   string
		err    string
	}{
		{"the best default route on the interface", routes, "10.0.0.1", ""},
		{"none there", routes[:1], "", "gateway auto: no default route on the interface of the address: name a router with `gateway ADDR`"},
	} {
		on, addr, err := defaultGateway(targets, links, c.routes)
		if errorText(err) != c.err || c.err == "" && (addr.String() != c.want || on.Name != "eth0") {
			t.Errorf("%s: got %v on %s, %v; want %s, %q", c.name, addr, on.Name, err, c.want, c.err)
		}
	}
}

func TestWhichGatewaysAreAskedAfterALoss(t *testing.T) {
	a, b, c := netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2"), netip.MustParseAddr("10.0.0.3")
	g := Gateway{Addrs: []netip.Addr{a, b, c}}
	for _, step := range []struct {
		current    netip.Addr
		unanswered int
		want       string
	}{
		{b, 1, "10.0.0.1 10.0.0.2 10.0.0.3"},
		{a, maxGatewayRetries + 1, "10.0.0.2"},
		{c, maxGatewayRetries + 3, "10.0.0.1"},
	} {
		if got := (Gateway{Addrs: g.afterLoss(step.current, step.unanswered)}).String(); got != step.want {
			t.Errorf("after %d losses, the last at %v: %s, want %s", step.unanswered, step.current, got, step.want)
		}
	}
}

func TestWhereANamedGatewayIsAsked(t *testing.T) {
	set := &addressSet{addresses: []Address{
		{Prefix: prefix("10.0.0.10/24")}, {Prefix: prefix("10.1.0.10/32")}, {Prefix: prefix("192.0.2.10/24"), Link: "eth1"}, {Prefix: prefix("fd00::10/64"), Link: "eth1"},
	}}
	have := []kernelAddr{own(2, "10.0.0.11/24"), own(2, "fe80::11/64"), own(3, "10.1.0.11/24")}
	set.targets, _ = resolve(set.addresses, links, have)
	for gateway, want := range map[string]string{"10.0.0.99": "eth0", "10.1.0.1": "eth1", "192.0.2.1": "eth1", "fe80::1": "eth1", "198.51.100.1": "eth0"} {
		if on, err := linkOfGateway(netip.MustParseAddr(gateway), set, links, have); err != nil || on.Name != want {
			t.Errorf("%s: got %q, %v; want %s", gateway, on.Name, err, want)
		}
	}
}
