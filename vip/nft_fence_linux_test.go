package vip

import (
	"errors"
	"net/netip"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"github.com/mdlayher/netlink/nltest"
	"golang.org/x/sys/unix"
)

func TestFenceOfTheMostAddresses(t *testing.T) {
	l := newLab(t)
	for _, first := range []netip.Addr{vip4, vip6} {
		var addrs []netip.Addr
		for a := first; len(addrs) < maxAddresses; a = a.Next() {
			addrs = append(addrs, a)
		}
		l.in(func() {
			f := newFence("pen_most", addrs, time.Minute)
			defer f.remove()
			err := f.build(time.Minute, true)
			// On a busy machine the replies may not be read within netlinkTimeout.
			for end := time.Now().Add(time.Minute); errors.Is(err, os.ErrDeadlineExceeded) && time.Now().Before(end); {
				err = f.build(time.Minute, true)
			}
			if err != nil {
				t.Errorf("%d addresses from %v: %v", len(addrs), first, err)
			}
		})
	}
}

// refuseForwardingRules makes the kernel refuse a transaction that has the rules for forwarded ports,
// by asking for their chain at another hook. It leaves no trace in any other transaction.
func refuseForwardingRules(c *nftables.Conn, table *nftables.Table) {
	c.AddChain(&nftables.Chain{
		Name:     "before_nat",
		Table:    table,
		Type:     nftables.ChainTypeFilter,
		Hooknum:  nftables.ChainHookForward,
		Priority: nftables.ChainPriorityFilter,
	})
	c.DelChain(&nftables.Chain{Name: "before_nat", Table: table})
}

func TestTheFenceLacksOnlyTheRulesThatTheKernelRefuses(t *testing.T) {
	type optional struct{ requests, forwarding bool }
	for name, want := range map[string]optional{
		"nothing refused":    {requests: true, forwarding: true},
		"requests refused":   {forwarding: true},
		"forwarding refused": {requests: true},
		"both refused":       {},
	} {
		t.Run(name, func(t *testing.T) {
			newLab(t).in(func() {
				f := newFence("pen_lab", []netip.Addr{vip4}, time.Minute)
				defer f.disconnect()
				f.placements = []placement{{addr: vip4}}
				if !want.requests {
					f.placements = []placement{{}} // the kernel refuses to compare with an empty address
				}
				must(t, f.flushWithTables(func(c *nftables.Conn) {
					if !want.forwarding {
						refuseForwardingRules(c, f.inet)
					}
				}))
				count := func(table *nftables.Table, chain string) int {
					rules, _ := new(nftables.Conn).GetRules(table, &nftables.Chain{Name: chain}) // a missing chain has none
					return len(rules)
				}
				if count(f.inet, "in") == 0 || count(f.inet, "out") == 0 || count(f.arp, "answers") == 0 {
					t.Error("got a chain without rules, want packets and answers fenced")
				}
				got := optional{
					requests:   count(f.arp, "answers") > 1, // one rule drops the answers
					forwarding: count(f.inet, "before_nat") > 0,
				}
				if got != want {
					t.Errorf("got the rules %+v in the kernel, want %+v", got, want)
				}
				// The operator is told these reasons, by a warning and by a refused drain.
				got = optional{requests: f.without.requests == nil, forwarding: f.without.forwarding == nil}
				if got != want {
					t.Errorf("got the refusals %+v, want the rules %+v", f.without, want)
				}
			})
		})
	}
}

func TestAFenceThatTheKernelRefusesInEveryFormIsAnError(t *testing.T) {
	newLab(t).in(func() {
		f := newFence("pen_lab", []netip.Addr{vip4}, time.Minute)
		defer f.disconnect()
		got := f.flushWithTables(func(c *nftables.Conn) {
			c.DelChain(&nftables.Chain{Name: "missing", Table: f.inet})
		})
		if want := os.ErrNotExist; !errors.Is(got, want) {
			t.Errorf("got the error %v, want %v", got, want)
		}
	})
}

// kernelThatAnswers calls during for each request, and answers it with refusal. Zero is a success.
func kernelThatAnswers(refusal syscall.Errno, during func()) nltest.Func {
	return func(request []netlink.Message) ([]netlink.Message, error) {
		if len(request) == 0 { // a read after the last reply
			return nil, nil
		}
		during()
		return nltest.Error(int(refusal), request)
	}
}

// A stall between a request and its reply must not keep the fence's loop reading for ever.
func TestAReplyIsReadAfterTheDeadlineOfItsRequest(t *testing.T) {
	newLab(t).in(func() {
		f := newFence("pen_lab", []netip.Addr{vip4}, time.Minute)
		defer f.disconnect()
		must(t, f.build(0, false))
		header := netlink.Header{Type: netlink.Noop, Flags: netlink.Request | netlink.Acknowledge}
		_, err := f.nl.Send(netlink.Message{Header: header})
		must(t, err)
		time.Sleep(netlinkTimeout)
		if _, err := f.nl.Receive(); err != nil {
			t.Errorf("got %v, want the reply", err)
		}
	})
}

// A fence that went without its optional rules here would stay without them after the shortage.
func TestAShortageOfMemoryIsNoReasonToOmitRules(t *testing.T) {
	newLab(t).in(func() {
		for _, want := range []syscall.Errno{unix.ENOMEM, unix.ENOBUFS} {
			f := newFence("pen_lab", []netip.Addr{vip4}, time.Minute)
			defer f.disconnect()
			must(t, f.dial())
			defer f.conn.CloseLasting()
			failing, err := nftables.New(nftables.WithTestDial(kernelThatAnswers(want, func() {})))
			must(t, err)
			f.conn = failing
			if got := f.build(0, false); !errors.Is(got, want) {
				t.Errorf("got the error %v, want %v", got, want)
			}
			must(t, f.build(0, false))
			if got := f.without; got != (omissions{}) {
				t.Errorf("after %q: got the refusals %+v, want none", want, got)
			}
		}
	})
}
