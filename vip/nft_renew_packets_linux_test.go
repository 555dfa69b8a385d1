package vip

import (
	"errors"
	"net/netip"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/nftables"

	"pen/test/lib/tier"
)

// packetFence is an open fence with steps of 4 s, whose elements have a timeout of 90 s.
type packetFence struct {
	*fence
	t *testing.T
}

func withPacketFence(t *testing.T, test func(f packetFence)) {
	tier.NeedProgram(t, "nft")
	tier.NeedProgram(t, "ip")
	newLab(t).in(func() {
		f := packetFence{newFence("pen_packets", []netip.Addr{vip4, vip4b, vip6}, 100*time.Second), t}
		f.run("ip", "link", "set", "lo", "up")
		f.packets.socket = openRenewalSocket()
		defer f.packets.socket.close()
		defer f.disconnect()
		must(t, f.build(90*time.Second, true))
		f.ensureRenewalRules()
		test(f)
	})
}

func (f packetFence) run(program string, args ...string) {
	f.t.Helper()
	if out, err := exec.Command(program, args...).CombinedOutput(); err != nil {
		f.t.Fatalf("%s %q: %v\n%s", program, args, err, out)
	}
}

// wantElements checks the number of elements, and that each was given that timeout a moment ago.
func (f packetFence) wantElements(want int, timeout time.Duration) {
	f.t.Helper()
	c, err := nftables.New()
	must(f.t, err)
	got := 0
	for _, set := range f.sets() {
		elements, err := c.GetSetElements(set)
		must(f.t, err)
		got += len(elements)
		for _, e := range elements {
			if e.Expires > timeout || e.Expires < timeout-10*time.Second {
				f.t.Errorf("%s: an element expires in %v, want %v", set.Name, e.Expires, timeout)
			}
		}
	}
	if got != want {
		f.t.Errorf("got %d elements, want %d", got, want)
	}
}

// sendStray sends the packets of a renewal for 80 s, without the fence's knowledge.
func (f packetFence) sendStray(rules renewalRules) {
	for _, set := range f.sets() {
		_, err := f.packets.socket.send(set, f.addrs, rules.mark(set, 80*time.Second))
		must(f.t, err)
	}
}

func TestPacketsFollowTheLeaseBehindAClosedFirewall(t *testing.T) {
	withPacketFence(t, func(f packetFence) {
		f.run("nft", "table inet host { chain early { type filter hook prerouting priority -500; policy drop; }; }")
		f.run("nft", "table arp host { chain early { type filter hook input priority -500; policy drop; }; }")
		before, err := f.readGeneration()
		must(t, err)
		for _, left := range []time.Duration{23 * time.Second, 87 * time.Second, 42 * time.Second} {
			must(t, f.open(left, true))
			f.wantElements(6, left.Truncate(4*time.Second))
		}
		if after, err := f.readGeneration(); err != nil || after != before {
			t.Errorf("got %d transactions, %v; want none", after-before, err)
		}
	})
}

func TestPacketsOpenNothing(t *testing.T) {
	withPacketFence(t, func(f packetFence) {
		must(t, f.open(30*time.Second, false))
		f.sendStray(f.packets.rules)
		f.wantElements(3, 80*time.Second) // a draining node still does not answer

		must(t, f.close())
		f.sendStray(f.packets.rules)
		f.wantElements(0, 0)

		must(t, f.open(30*time.Millisecond, true))
		time.Sleep(60 * time.Millisecond) // elements do not announce their end
		f.sendStray(f.packets.rules)
		f.wantElements(0, 0)
	})
}

func TestADrainingNodesFenceIsRenewedWithoutALapse(t *testing.T) {
	withPacketFence(t, func(f packetFence) {
		must(t, f.open(80*time.Second, false))
		must(t, f.open(41*time.Second, false))
		f.wantElements(3, 41*time.Second)
	})
}

func TestAHolderReportsThatItsPacketsAreLost(t *testing.T) {
	tier.NeedProgram(t, "nft")
	h := newLab(t).host(11)
	h.run("nft", `table netdev host { chain early { type filter hook ingress device "lo" priority 0; meta protocol arp drop; }; }`)
	h.start("10.9.0.100/24")
	h.holdLong(1, held)
	h.until("renewed by transactions", func(s State) bool {
		return s.RenewalErr == errPacketsLost.Error() && s.FenceTransactions > 0
	})
}

func TestPacketsNoticeThatTheGuardHasClosedTheFence(t *testing.T) {
	withPacketFence(t, func(f packetFence) {
		guard := newFence(f.inet.Name, f.addrs, 0)
		defer guard.disconnect()
		must(t, guard.close())
		if err := f.open(time.Minute, true); !errors.Is(err, errFenceLost) {
			t.Errorf("got %v, want %v", err, errFenceLost)
		}
		f.wantElements(0, 0)
	})
}

func TestATransactionReplacesLostPackets(t *testing.T) {
	withPacketFence(t, func(f packetFence) {
		f.run("nft", `table netdev host { chain early { type filter hook ingress device "lo" priority 0; meta protocol arp drop; }; }`)
		var lost renewalRules
		for range lastingLoss {
			f.packets.retryAt = time.Time{}
			f.ensureRenewalRules()
			if lost = f.packets.rules; f.packets.problem != nil {
				t.Errorf("reported too early: %v", f.packets.problem)
			}
			must(t, f.open(43*time.Second, true))
			f.wantElements(6, 43*time.Second)
		}
		if !errors.Is(f.packets.problem, errPacketsLost) {
			t.Errorf("got the problem %v, want %v", f.packets.problem, errPacketsLost)
		}

		// The packets were only delayed, and arrive before and after the next rules.
		f.run("nft", "delete table netdev host")
		f.sendStray(lost)
		f.packets.retryAt = time.Time{}
		f.ensureRenewalRules()
		f.sendStray(lost)
		f.wantElements(6, 43*time.Second)

		must(t, f.open(23*time.Second, true))
		if f.packets.problem != nil || f.transactions != lastingLoss {
			t.Errorf("got %d transactions and the problem %v, want %d and none", f.transactions, f.packets.problem, lastingLoss)
		}
	})
}

func TestASavedRulesetLoadsAfterALongerRenewal(t *testing.T) {
	withPacketFence(t, func(f packetFence) {
		must(t, f.open(99*time.Second, true))
		must(t, f.open(99*time.Second, true))
		f.run("sh", "-c", "{ echo flush ruleset; nft list ruleset; } | nft -f -")
		f.wantElements(6, 96*time.Second)
	})
}

func TestChangedRenewalRulesAreNoticed(t *testing.T) {
	withPacketFence(t, func(f packetFence) {
		f.run("nft", "add table inet host")
		if ok, err := f.inspect(); !ok {
			t.Errorf("another table counts as damage: %v", err)
		}
		f.run("nft", "insert rule inet pen_packets renew_sets update @pass_v4 { ip daddr timeout 1h } counter name renewed drop")
		if ok, _ := f.inspect(); ok {
			t.Error("a rule that renews for an hour was not noticed")
		}
	})
}

func TestAHolderRenewsByPackets(t *testing.T) {
	root := []syscall.SysProcIDMap{{Size: 1}}
	for name, attr := range map[string]*syscall.SysProcAttr{
		"as root":             {},
		"in a user namespace": {Cloneflags: syscall.CLONE_NEWUSER, UidMappings: root, GidMappings: root},
	} {
		t.Run(name, func(t *testing.T) {
			h := newLab(t).hostOf(11, attr)
			renewed := func() bool {
				counters := h.run("nft", "list counters")
				return strings.Count(counters, renewalCounter) == 2 && !strings.Contains(counters, "packets 0 ")
			}
			h.start("10.9.0.100/24", "fd00:9::100/64")
			h.hold(1, time.Second)
			eventually(t, "renewed", renewed)
			h.run("nft", "flush ruleset")
			eventually(t, "renewed after a reload of the firewall", renewed)
		})
	}
}

// The kernel refuses to declare an existing set again with other flags.
func TestARulesetOf140LoadsOverTheFence(t *testing.T) {
	withPacketFence(t, func(f packetFence) {
		f.run("nft", "table inet pen_packets { set pass4 { type ipv4_addr; flags timeout; }; }")
		f.run("nft", "table inet pen_old { set pass4 { type ipv4_addr; flags timeout; }; chain in { ip daddr 10.9.0.7 ip daddr != @pass4 drop; }; }")
		if got := listFenceTables(); len(got) != 2 {
			t.Errorf("got the fences %v, want ours and pen_old", got)
		}
	})
}
