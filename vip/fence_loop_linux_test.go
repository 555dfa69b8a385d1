package vip

import (
	"context"
	"errors"
	"net"
	"os"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/google/nftables"
)

// steadyHolder returns a holder of vip4 whose lease and fence a busy machine does not miss.
func steadyHolder(l *lab) *host {
	h := l.host(11)
	h.startSteady("10.9.0.100/24")
	h.holdLong(1, held)
	return h
}

func TestAHolderAtRestAnswersEveryRequestAndStaysGuarded(t *testing.T) {
	l := newLab(t)
	cl := l.listen()
	h := steadyHolder(l)
	eventually(t, "the switch forwards", func() bool { return len(cl.claims(h, vip4, true)) > 0 })
	const requests = 30
	for range requests {
		cl.send(question(l.br.Attrs().HardwareAddr, vip4))
		time.Sleep(10 * time.Millisecond)
		if s := h.until("reported", func(State) bool { return true }); !held(s) {
			t.Fatalf("got the state %+v, want that it holds with both fences", s)
		}
	}
	eventually(t, "an answer to each request", func() bool { return len(cl.claims(h, vip4, false)) >= requests })
}

// The fence is renewed twice in each fence timeout, so it would lapse with an outdated, shorter one.
func TestTheFenceFollowsANewTimeout(t *testing.T) {
	h := newLab(t).host(11)
	h.start("10.9.0.100/24")
	h.holdLong(1, held)
	h.do(line{Do: "fence timeout", Lease: time.Second})
	c := h.nft()
	pass := &nftables.Set{Name: "pass_v4", Table: &nftables.Table{Name: "pen_lab", Family: nftables.TableFamilyINet}}
	eventually(t, "an element with the new timeout", func() bool {
		elements, err := c.GetSetElements(pass)
		return err == nil && len(elements) == 1 && elements[0].Expires > time.Second/2
	})
}

// The kernel would reset the clients of a service that is served from a packet socket.
func TestAPortIsDroppedWhileTheAddressIsHeld(t *testing.T) {
	l := newLab(t)
	h := steadyHolder(l)
	connectFailsWith := func(addr string, want ...error) func() bool {
		return func() bool {
			var err error
			l.in(func() { _, err = net.DialTimeout("tcp", addr, 200*time.Millisecond) })
			return slices.ContainsFunc(want, func(w error) bool { return errors.Is(err, w) })
		}
	}
	eventually(t, "a refusal at first", connectFailsWith("10.9.0.100:80", syscall.ECONNREFUSED))
	h.do(line{Do: "drop port", Addr: "10.9.0.100:80"})
	eventually(t, "silence at that port", connectFailsWith("10.9.0.100:80", os.ErrDeadlineExceeded, context.DeadlineExceeded))
	eventually(t, "a refusal at another", connectFailsWith("10.9.0.100:81", syscall.ECONNREFUSED))
}

func TestAStandbyCountsTheRepairOfItsFence(t *testing.T) {
	h := newLab(t).host(11)
	h.start("10.9.0.100/24")
	c := h.nft()
	c.FlushRuleset()
	must(t, c.Flush())
	h.until("repaired", func(s State) bool { return s.Repaired > 0 })
}
