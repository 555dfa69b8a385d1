package vip

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

func (h *host) loadRuleset(text string, options ...string) {
	h.t.Helper()
	file := filepath.Join(h.t.TempDir(), "nftables.conf")
	must(h.t, os.WriteFile(file, []byte("flush ruleset\n"+text), 0o600))
	h.run("nft", append(options, "-f", file)...)
}

// everyTable returns a draining node and a holder, which together have every kind of table.
func everyTable(t *testing.T) (a, b *host, kept []pair) {
	_, a, b = twoNodes(t)
	for _, h := range []*host{a, b} {
		// The fence is rebuilt when DAD ends. That would also undo a reload, without counting a repair.
		eventually(t, "the fence has the link-local address", func() bool { return strings.Contains(h.run("nft", "list ruleset"), "fe80::") })
	}
	kept = a.serve().connectAll(drainAddrs)
	b.forwardTo(a)
	b.call(drainOrder{Call: "Settle", Node: a.name(), Ports: []Port{{Addr: vip4, Port: 1}, {Addr: vip6, Port: 1}}})
	a.moveTo(b, 2, drainAddrs...)
	a.deflect()
	return a, b, kept
}

func TestASavedRulesetLoadsDuringADrain(t *testing.T) {
	a, b, kept := everyTable(t)
	for _, h := range []*host{a, b} {
		h.loadRuleset(h.run("nft", "list ruleset"))
		h.until("repaired", func(s State) bool { return s.Repaired > 0 })
	}
	mustAllWork(t, kept, b.serve().connectAll(drainAddrs))
}

func TestASavedRulesetLoadsWithTheOptimizer(t *testing.T) {
	a, b, _ := everyTable(t)
	eventually(t, "renewals by packets", func() bool { return strings.Contains(b.run("nft", "list ruleset"), "jump "+renewalChain) })
	for _, h := range []*host{a, b} {
		h.loadRuleset(h.run("nft", "list ruleset"), "--optimize")
	}
}

func TestAStartReplacesASavedRuleset(t *testing.T) {
	a, b, _ := everyTable(t)
	saved := a.run("nft", "list ruleset") + b.run("nft", "list ruleset")
	for name, text := range map[string]string{
		"as it is":               saved,
		"without the owner flag": strings.ReplaceAll(saved, "flags owner", ""),
		"of another name":        strings.ReplaceAll(saved, "pen_lab", "pen_before"),
	} {
		t.Run(name, func(t *testing.T) {
			h := newLab(t).host(11)
			h.loadRuleset(text)
			h.startSteady(drainVIPs...)
			if now := h.run("nft", "list ruleset"); strings.Contains(now, "elements") || strings.Count(now, "table ") != 2 {
				t.Errorf("want only a closed fence, got:\n%s", now)
			}
			h.holdLong(1, held)
			mustAllWork(t, h.serve().connectAll(drainAddrs))
		})
	}
}

// At boot, the firewall is loaded before bridges and VLANs are made.
func TestASavedRulesetLoadsWithoutTheInterface(t *testing.T) {
	_, b, _ := everyTable(t)
	saved := b.run("nft", "list ruleset")
	// Older kernels need the device of a hook.
	b.loadRuleset(strings.NewReplacer(`device "eth0"`, `device "lo"`, `{ "eth0" }`, `{ "lo" }`, "eth0", "later0").Replace(saved))
}

func TestAHolderRemovesCopiesOfADrain(t *testing.T) {
	a, b, kept := everyTable(t)
	noCopy := func() bool { return !strings.Contains(b.run("nft", "list tables"), drainingSuffix) }
	b.loadRuleset(strings.ReplaceAll(a.run("nft", "list ruleset"), "flags owner", ""))
	eventually(t, "no copy after a reload", noCopy)
	b.run("nft", "-j", `{"nftables": [{"flush": {"ruleset": null}}, {"table": {"family": "inet", "name": "pen_lab.draining "}}]}`)
	eventually(t, "no copy after a reload from JSON", noCopy)
	mustAllWork(t, kept, b.serve().connectAll(drainAddrs))
}

// Current kernels refuse rules that rewrite packets there.
func TestFenceInAUserNamespace(t *testing.T) {
	l, root := newLab(t), []syscall.SysProcIDMap{{Size: 1}}
	a := l.hostOf(11, &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWUSER, UidMappings: root, GidMappings: root})
	heard := l.listen(vip4, vip6)
	a.startSteady(drainVIPs...)
	a.holdLong(1, held)
	heard.answersAfter(t, a, vip6, time.Now())
	a.drain(2)
	heard.lastAnswer(a, vip4)
	heard.lastAnswer(a, vip6)
	rules, why := a.run("nft", "list ruleset"), a.ask(line{Do: "drain", Drain: drainOrder{Call: "Endpoints"}}).Err
	if strings.Contains(rules, "saddr ip set") == strings.Contains(why, "not permitted") || !strings.Contains(rules, "before_nat") {
		t.Errorf("the obstacle to a drain is %q, with these rules:\n%s", why, rules)
	}
}

// Some reloads meet the repair of the last one, or a change of role. Without its fence a draining node
// would have to give up the addresses.
func TestReloadsInQuickSuccessionKeepTheFence(t *testing.T) {
	h := newLab(t).host(11)
	h.startSteady(drainVIPs...)
	firewall, done := h.nft(), make(chan struct{})
	var reloads sync.WaitGroup
	reloads.Go(func() {
		for {
			select {
			case <-done:
				return
			case <-time.After(rand.N(2 * time.Millisecond)):
			}
			firewall.FlushRuleset()
			if err := firewall.Flush(); err != nil {
				t.Error(err)
			}
		}
	})
	stop := sync.OnceFunc(func() { close(done); reloads.Wait() })
	defer stop()
	for term := uint64(1); term < 30; term += 3 {
		h.holdLong(term, func(s State) bool { return s.Term == term && s.Held })
		h.drain(term + 1)
		h.do(line{Do: "want", Want: Desired{Term: term + 2}})
		h.until("clean", clean)
	}
	stop()
	if h.log.has("fence lost") || h.log.has("fence unavailable") {
		t.Error("the node went on without a fence")
	}
	eventually(t, "repaired", func() bool { return strings.Contains(h.run("nft", "list ruleset"), "@pass_v4") })
}
