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

func TestRenewFenceReturnsWithTheFenceThatIsDesired(t *testing.T) {
	h := steadyHolder(newLab(t))
	c := h.nft()
	pass := &nftables.Set{Name: "pass_v4", Table: &nftables.Table{Name: "pen_lab", Family: nftables.TableFamilyINet}}
	renew := func() (elements int) {
		t.Helper()
		if w := h.ask(line{Do: "renew fence", Stand: patienceOfTests / 2}); w.Err != "" {
			t.Fatal(w.Err)
		}
		all, err := c.GetSetElements(pass)
		must(t, err)
		return len(all)
	}
	c.FlushSet(pass) // as if the element had expired
	must(t, c.Flush())
	if got := renew(); got != 1 {
		t.Errorf("with a lease: got %d elements, want an open fence", got)
	}
	h.do(line{Do: "want"})
	h.until("released", clean)
	if got := renew(); got != 0 {
		t.Errorf("without a lease: got %d elements, want a closed fence", got)
	}
}

func TestRenewFenceGivesUpOnAStalledLoop(t *testing.T) {
	h := steadyHolder(newLab(t))
	h.ask(line{Do: "stall fence"})
	defer h.do(line{Do: "resume"})
	if got := h.ask(line{Do: "renew fence", Stand: 100 * time.Millisecond}).Err; got == "" {
		t.Error("RenewFence returned before its context ended, although nothing was renewed")
	}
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

// Another node may take over as soon as this one reports that it does not answer. So State must
// report an opening before the kernel gets it, and a closing only after the kernel has confirmed it.
func TestAnsweringIsReportedWheneverTheFenceMayBeOpen(t *testing.T) {
	type report struct{ answering, clear bool }
	var (
		answering = report{answering: true}
		passing   = report{}
		cleared   = report{clear: true}
	)
	until := time.Now().Add(time.Hour)
	hold := Desired{Hold: true, Answer: true, Until: until}
	drain := Desired{Hold: true, Until: until}
	steps := []struct {
		name                  string
		desired               Desired
		refusal               syscall.Errno
		wantDuring, wantAfter report
	}{
		{"take over", hold, 0, answering, answering},
		{"drain", drain, 0, answering, passing},
		{"answer again", hold, 0, answering, answering},
		{"release", Desired{}, 0, answering, cleared},
		{"hold without answers", drain, 0, passing, passing},
		{"release again", Desired{}, 0, passing, cleared},
		{"fail to open, without an address", hold, syscall.EPERM, answering, cleared},
	}
	newLab(t).in(func() {
		v, err := New(line{Name: "lab", Vips: []string{"10.9.0.100/24"}}.config())
		must(t, err)
		defer v.releaseClaims()
		reported := func() report {
			s := v.State()
			return report{s.Answering, s.Clear}
		}
		v.fence = newFence("pen_lab", v.possibleAddresses(), time.Minute)
		defer v.fence.disconnect()
		must(t, v.fence.build(0, false))
		defer v.fence.conn.CloseLasting() // each step replaces it
		for _, step := range steps {
			if v.fence == nil {
				t.Errorf("got no fence before the step %q, want one", step.name)
				return
			}
			var during []report
			kernel := kernelThatAnswers(step.refusal, func() { during = append(during, reported()) })
			v.fence.conn, err = nftables.New(nftables.WithTestDial(kernel))
			must(t, err)
			v.SetDesired(step.desired)
			v.setFence(v.currentDesired())
			if got, want := slices.Compact(during), []report{step.wantDuring}; !slices.Equal(got, want) {
				t.Errorf("%s: got %+v during the transaction, want %+v", step.name, got, want)
			}
			if got := reported(); got != step.wantAfter {
				t.Errorf("%s: got %+v after the transaction, want %+v", step.name, got, step.wantAfter)
			}
		}
	})
}

// Each change of Clear wakes the fence's loop, so a standby that wavered would never rest.
func TestAStandbyStaysClearWhileItsFenceIsKeptClosed(t *testing.T) {
	newLab(t).in(func() {
		v, err := New(line{Name: "lab", Vips: []string{"10.9.0.100/24"}}.config())
		must(t, err)
		defer v.releaseClaims()
		v.table = "pen_lab"
		v.fenceStep()
		defer v.endFence()
		changed := v.Changed()
		v.fenceStep()
		select {
		case <-changed:
			t.Errorf("got a change that ended in %+v, want none", v.State())
		default:
		}
	})
}
