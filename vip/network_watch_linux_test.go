package vip

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vishvananda/netlink"

	"pen/internal/host/neigh"
	"pen/test/lib/tier"
)

// watchOn runs a NetworkWatch for addresses on the host's eth0 until the test ends.
func watchOn(h *host, g Gateway, addrs ...netip.Addr) *NetworkWatch {
	var addresses []Address
	var targets []target
	for _, a := range addrs {
		addresses = append(addresses, Address{Prefix: netip.PrefixFrom(a, a.BitLen()), Link: "eth0"})
		targets = append(targets, target{Addr: a, Link: "eth0"})
	}
	v := &VIP{log: slog.New(slog.DiscardHandler)}
	v.set.Store(newAddressSet(addresses, targets))
	n := v.NewNetworkWatch(g, netip.Addr{})
	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		inThread(func() {
			must(h.t, setns(h))
			n.Run(ctx)
		})
	})
	h.t.Cleanup(func() {
		stop()
		running.Wait()
	})
	return n
}

// addPlain gives the host's eth0 an IPv4 address, for which its kernel answers.
func (h *host) addPlain(addr netip.Addr) {
	h.t.Helper()
	must(h.t, h.nl.AddrAdd(h.link("eth0"), &netlink.Addr{IPNet: ipNet(netip.PrefixFrom(addr, 32))}))
}

func TestAStandbyWithANewMACStillHearsTheHolder(t *testing.T) {
	l := newLab(t)
	standby, holder := l.host(11), l.host(12)
	holder.addPlain(vip4)
	n := watchOn(standby, Gateway{None: true}, vip4)
	n.SetTasks(ProbeTasks{Probe: 20 * time.Millisecond})
	hearsHolderAfter := func(when time.Time) {
		t.Helper()
		eventually(t, "a reply of the holder", func() bool { return n.Result().Claimed.After(when) })
	}
	hearsHolderAfter(time.Now())
	standby.changeMAC()
	hearsHolderAfter(time.Now().Add(100 * time.Millisecond))
	if got, want := n.Result().ClaimedBy, holder.mac.String(); got != want {
		t.Errorf("claimed by %s, want %s", got, want)
	}
}

func TestProbesFindAFreeAddressAndASecondHolder(t *testing.T) {
	l := newLab(t)
	node, other := l.host(11), l.host(12)
	n := watchOn(node, Gateway{None: true}, vip4)
	n.SetTasks(ProbeTasks{Probe: 20 * time.Millisecond})
	eventually(t, "the address is free", func() bool { return n.Result().Free })

	other.addPlain(vip4)
	eventually(t, "the address is taken", func() bool {
		r := n.Result()
		return !r.Free && r.ClaimedBy == other.mac.String()
	})

	n.SetTasks(ProbeTasks{Beacon: true})
	afterSeries := time.Now().Add(beaconEvery / 2)
	replyAfter := func(when time.Time) (at time.Time) {
		eventually(t, "a reply to a periodic probe", func() bool {
			at = n.Result().Claimed
			return at.After(when)
		})
		return at
	}
	first := replyAfter(afterSeries)
	// Switches with ARP inspection disable a port that sends too many.
	if got := replyAfter(first).Sub(first); got < beaconEvery/4 {
		t.Errorf("periodic probes are %v apart, want about %v", got, beaconEvery)
	}
}

func TestTheGatewayIsFoundAndAsked(t *testing.T) {
	tier.NeedProgram(t, "ip")
	// Of these routers, only 10.9.0.1, 10.8.0.1 and fd00:9::1 exist.
	const routes = "ip route add 192.0.2.0/24 via 10.9.0.2; ip route add default via 10.9.0.1 metric 5"
	for name, c := range map[string]struct {
		gateway, routes, want string
		unicast               bool // the requests must come to go to the gateway's MAC alone
	}{
		"the default router": {"auto", routes, "the gateway 10.9.0.1", true},
		"the second of two":  {"10.9.0.2 10.9.0.1", "true", "one of the gateways 10.9.0.2 10.9.0.1", true},
		"in another subnet":  {"10.8.0.1", "true", "the gateway 10.8.0.1", false},
		"an IPv6 next hop":   {"auto", "ip -4 route add default via inet6 fd00:9::1 dev eth0", "the gateway fd00:9::1", false},
		"IPv6 next hops":     {"auto", "ip -4 route add default nexthop via inet6 fd00:9::1 dev eth0 nexthop via inet6 fd00:9::2 dev eth0", "the gateway fd00:9::1", false},
		"over IPv6":          {"fd00:9::1", "true", "the gateway fd00:9::1", false},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t)
			configure(t, l.nl, l.br, prefix("10.8.0.1/24"))
			cl := l.listen()
			h := l.host(11)
			h.run("sh", "-ec", c.routes)
			n := watchOn(h, ParseGateway(c.gateway), vip4)
			n.SetTasks(ProbeTasks{Gateway: true})
			eventually(t, "a reply of the gateway", func() bool { return n.Result().Gateway })
			if got := n.Result().Asked; got != c.want {
				t.Errorf("asked %q, want %q", got, c.want)
			}
			if c.unicast {
				own := netip.MustParseAddr("10.9.0.11")
				eventually(t, "a request by unicast", func() bool { return len(cl.claims(h, own, false)) > 0 })
			}
		})
	}
}

func TestOnlyADefaultRouteNamesAGateway(t *testing.T) {
	tier.NeedProgram(t, "ip")
	h := newLab(t).host(11)
	cfg := Config{Addresses: []Address{{Prefix: prefix("10.9.0.100/24")}}}
	for _, step := range []struct {
		route string
		want  error
	}{
		{"192.0.2.0/24 via 10.9.0.2", ErrNoGateway},
		{"default dev eth0 metric 9", ErrNoGateway},
		{"::/0 via fd00:9::1", ErrNoGateway},
		{"default via 10.9.0.1", nil},
	} {
		h.run("sh", "-ec", "ip route add "+step.route)
		inThread(func() {
			must(t, setns(h))
			if got := CheckGateway(cfg, Gateway{}); !errors.Is(got, step.want) {
				t.Errorf("with %s: got %v, want %v", step.route, got, step.want)
			}
			got, err := GatewayLinks(cfg, Gateway{})
			if want := []string{"eth0"}; !slices.Equal(got, want) || err != nil {
				t.Errorf("with %s: asked on %q, %v; want %q", step.route, got, err, want)
			}
		})
	}
}

// A listeningWatch is a NetworkWatch for vip4 without its loop, to which the test gives frames.
type listeningWatch struct {
	*NetworkWatch
	t *testing.T
}

var (
	lowMAC    = net.HardwareAddr{2, 0, 0, 0, 0, 1}
	middleMAC = net.HardwareAddr{2, 0, 0, 0, 0, 2} // of the listeningWatch
	highMAC   = net.HardwareAddr{2, 0, 0, 0, 0, 3}
)

func withListeningWatch(t *testing.T, tasks ProbeTasks, test func(n listeningWatch)) {
	synctest.Test(t, func(t *testing.T) {
		n := &NetworkWatch{
			set:         new(atomic.Pointer[addressSet]),
			tasks:       tasks,
			gatewayAddr: here4.Addr(),
			ownMACs:     []net.HardwareAddr{middleMAC},
			ownLinks:    []link{{Name: "eth0", MAC: middleMAC}},
			holders:     map[string]*holderPresence{"eth0": {}},
		}
		n.set.Store(&addressSet{addrs: []netip.Addr{vip4}})
		test(listeningWatch{n, t})
	})
}

func (n listeningWatch) hear(frame []byte, err error) {
	n.t.Helper()
	must(n.t, err)
	time.Sleep(100 * time.Millisecond)
	n.onFrame("eth0", frame, time.Now())
}

func (n listeningWatch) hearProbe(from net.HardwareAddr) {
	n.t.Helper()
	n.hear(neigh.Request(from, netip.Addr{}, vip4, nil))
}

// A node that cannot send still hears the gateway, and must not count as connected.
func TestOnlyTheGatewaysReplyToThisNodeCounts(t *testing.T) {
	stranger := netip.MustParseAddr("10.9.0.2")
	withListeningWatch(t, ProbeTasks{Gateway: true}, func(n listeningWatch) {
		n.hear(neigh.Gratuitous(highMAC, here4.Addr()))
		n.hear(neigh.Reply(highMAC, neigh.Message{MAC: lowMAC, Sender: stranger, Target: here4.Addr()}))
		n.hear(neigh.Reply(lowMAC, neigh.Message{MAC: middleMAC, Sender: netip.IPv4Unspecified(), Target: stranger}))
		if n.Result().Gateway {
			n.t.Error("the gateway counts as answering before it has replied to this node")
		}
		n.hear(neigh.Reply(highMAC, neigh.Message{MAC: middleMAC, Sender: netip.IPv4Unspecified(), Target: here4.Addr()}))
		if !n.Result().Gateway {
			n.t.Error("the gateway's reply does not count")
		}
	})
}

// Otherwise every first request would be lost, and a holder in fallback would depend on the retries.
func TestOfSeveralGatewaysTheOneThatRepliedIsAskedNext(t *testing.T) {
	want := netip.MustParseAddr("10.9.0.2")
	withListeningWatch(t, ProbeTasks{Gateway: true}, func(n listeningWatch) {
		n.gateway = Gateway{Addrs: []netip.Addr{here4.Addr(), want}}
		n.hear(neigh.Reply(highMAC, neigh.Message{MAC: middleMAC, Sender: netip.IPv4Unspecified(), Target: want}))
		if got := n.gatewayAddr; got != want {
			n.t.Errorf("asks %v, want %v", got, want)
		}
	})
}

func TestWithGatewayNoneNothingIsRequiredOrReported(t *testing.T) {
	withListeningWatch(t, ProbeTasks{Gateway: true}, func(n listeningWatch) {
		n.gateway = Gateway{None: true}
		n.useGateway(netip.Addr{}, errors.New("no interface"), nil)
		if r := n.Result(); !r.Gateway || !r.NotRequired {
			n.t.Errorf("got %+v, want a gateway that is not required", r)
		}
		if got := n.GatewayProblem(); got != "" {
			n.t.Errorf("got the problem %q, want none", got)
		}
	})
}

func TestOfTwoProbingNodesTheLowerMACProceeds(t *testing.T) {
	for _, c := range []struct {
		name  string
		tasks ProbeTasks
		rival net.HardwareAddr
		want  bool // the rival's probe counts as a claim
	}{
		{"a lower MAC", ProbeTasks{Probe: time.Second}, lowMAC, true},
		{"a higher MAC", ProbeTasks{Probe: time.Second}, highMAC, false},
		{"this node holds the address", ProbeTasks{Beacon: true}, lowMAC, false},
	} {
		withListeningWatch(t, c.tasks, func(n listeningWatch) {
			n.hearProbe(c.rival)
			if got := !n.Result().Claimed.IsZero(); got != c.want {
				n.t.Errorf("%s: claimed: got %t, want %t", c.name, got, c.want)
			}
		})
	}
}

// A holder probes with its announcements. If those probes counted, the next holder would yield to it.
func TestAClaimEndsARunOfProbes(t *testing.T) {
	withListeningWatch(t, ProbeTasks{Beacon: true}, func(n listeningWatch) {
		n.hearProbe(highMAC)
		n.hear(neigh.Gratuitous(highMAC, vip4))
		n.hearProbe(highMAC)
		n.hearProbe(highMAC)
		if got := n.Result().RepeatedProbes; got != (ProbeRun{}) {
			n.t.Errorf("after two probes since the claim: got the run %v, want none", got)
		}
		n.hearProbe(highMAC)
		if got, want := n.Result().RepeatedProbes.Last, time.Now(); !got.Equal(want) {
			n.t.Errorf("after three: the run ends at %v, want %v", got, want)
		}
	})
}

func TestAClaimStandsInForOneLostProbe(t *testing.T) {
	const slowest = 2 * time.Second / 3 // the probe interval with the longest heartbeat timeout
	for _, c := range []struct {
		name    string
		probes  int
		pause   time.Duration // after each probe
		claimer net.HardwareAddr
		want    bool
	}{
		{"two probes", 2, 0, highMAC, true},
		{"two slow probes", 2, slowest * 3 / 2, highMAC, true},
		{"a holder's periodic probe", 1, 0, highMAC, false},
		{"no probe", 0, 0, highMAC, false},
		{"probes of an earlier cut", 2, 2 * slowest, highMAC, false},
		{"another machine's probes", 2, 0, lowMAC, false},
	} {
		withListeningWatch(t, ProbeTasks{Beacon: true}, func(n listeningWatch) {
			began := time.Now()
			for range c.probes {
				n.hearProbe(highMAC)
				time.Sleep(c.pause)
			}
			n.hear(neigh.Gratuitous(c.claimer, vip4))
			var want ProbeRun
			if c.want {
				want = ProbeRun{First: began.Add(100 * time.Millisecond), Last: time.Now()}
			}
			if got := n.Result().RepeatedProbes; got != want {
				n.t.Errorf("%s: got the run %v, want %v", c.name, got, want)
			}
		})
	}
}

func TestOnlyAClaimShowsThatTheHolderAnswers(t *testing.T) {
	withListeningWatch(t, ProbeTasks{WatchHolder: true}, func(n listeningWatch) {
		n.hearProbe(highMAC)
		if n.HolderAnswers() {
			n.t.Error("a probe counts as the holder's answer")
		}
		n.hear(neigh.Gratuitous(highMAC, vip4))
		if !n.HolderAnswers() {
			n.t.Error("a claim does not count as the holder's answer")
		}
	})
}
