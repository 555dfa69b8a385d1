//go:build linux

package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pen/test/lib/lab"
	"pen/test/lib/rig"
)

// yieldsToProbes is what a holder logs when it concludes that its replies are lost.
const yieldsToProbes = "another machine does not hear that this node has the address"

// furtherAddress returns a pair's virtual address number i, from 1. Number 0 is lab.VIP.
func furtherAddress(i int) string { return fmt.Sprintf("10.0.0.%d", 30+i) }

// watchedPair begins a pair with that many virtual addresses, and clients that use the first.
func watchedPair(t *testing.T, addresses int) (*suite, *lab.Watch) {
	t.Helper()
	var lines []string
	for i := 1; i < addresses; i++ {
		lines = append(lines, "vip "+furtherAddress(i)+"/24")
	}
	s := pair(t, lines...)
	w, err := s.Watch(clients)
	must(t, err)
	must(t, w.Round())
	return s, w
}

func TestPairsHolderStaysWhenOnlyTheClustersPortIsCut(t *testing.T) {
	rig.Long(t, rig.WatchesClients)
	for _, addresses := range []int{3, 64} { // TestPair has one address
		t.Run(fmt.Sprint(addresses, " addresses"), func(t *testing.T) {
			s, w := watchedPair(t, addresses)
			holder := s.holder(t)
			from := time.Now()
			must(t, s.CutPort(one(holder), one(s.others(holder)[0])))
			s.awaitStatus(t, holder, fallbackPatience, "HOLDER(fallback)")
			time.Sleep(fallbackLimit) // the standby probes, and nothing may come of it
			must(t, w.Round())
			r := w.Report(from, time.Now())
			must(t, r.Err)
			if !slices.Equal(r.Owners, []string{holder.Name}) {
				t.Errorf("%v answered for the address, want only %s", r.Owners, holder.Name)
			}
			if strings.Contains(s.Pen(holder).Log(), yieldsToProbes) {
				t.Error("the holder has yielded to a standby that hears its replies")
			}
		})
	}
}

// The standby sends but receives nothing, as with a broken fibre. It probes twice, and then finds that
// its gateway is silent. A holder that yielded would go on hearing it, and nobody would hold the
// addresses.
func TestPairsHolderStaysBesideADeafStandby(t *testing.T) {
	rig.Long(t, rig.WatchesClients)
	s, w := watchedPair(t, 3)
	holder := s.holder(t)
	standby := s.others(holder)[0]
	from := time.Now()
	must(t, s.CutFrom(lab.Side{Nodes: []*lab.Node{holder}, Clients: true}, one(standby)))
	s.awaitStatus(t, holder, fallbackPatience, "HOLDER(fallback)")
	s.awaitStatus(t, standby, fallbackPatience, "no answer of the gateway")
	time.Sleep(fallbackLimit / 2) // nothing may come of the standby's probes
	must(t, w.Round())
	r := w.Report(from, time.Now())
	must(t, r.Err)
	if got, want := r.Owners, []string{holder.Name}; !slices.Equal(got, want) {
		t.Errorf("%v answered for the address, want %v", got, want)
	}
	if got := s.holder(t); got != holder {
		t.Errorf("clients are answered through %s, want %s", got.Name, holder.Name)
	}
	if strings.Contains(s.Pen(holder).Log(), yieldsToProbes) {
		t.Error("the holder has yielded to a standby that cannot take over")
	}
}

func TestPairsHolderYieldsInAOneWayCut(t *testing.T) {
	rig.Long(t, rig.WatchesClients)
	for name, c := range map[string]struct {
		addresses int
		lossy     bool // only the probes for an address in the middle arrive
	}{
		"1 address":                 {1, false},
		"3 addresses":               {3, false},
		"64 addresses":              {64, false},
		"3 addresses, lost probes":  {3, true},
		"64 addresses, lost probes": {64, true},
	} {
		t.Run(name, func(t *testing.T) {
			s, w := watchedPair(t, c.addresses)
			holder := s.holder(t)
			other := s.others(holder)[0]
			if c.lossy {
				s.loseProbes(t, other, furtherAddress(c.addresses/2))
			}
			from := time.Now()
			must(t, s.CutFrom(one(holder), one(other)))
			s.awaitStatus(t, other, fallbackPatience, "HOLDER(fallback)")
			must(t, w.Round())
			r := w.Report(from, time.Now())
			must(t, r.Err)
			if r.Doubles > 0 {
				t.Errorf("two nodes answered %d times", r.Doubles)
			}
			if got := s.holder(t); got != other {
				t.Errorf("clients are answered through %s, want %s", got.Name, other.Name)
			}
			if !strings.Contains(s.Pen(holder).Log(), yieldsToProbes) {
				t.Error("the holder has not yielded to the probes")
			}
		})
	}
}

// loseProbes has the switch drop a node's address probes, except those for one address. The test
// fails if none was dropped by its end.
func (s *suite) loseProbes(t *testing.T, from *lab.Node, except string) {
	t.Helper()
	port, _ := from.SwitchPorts()
	rules := fmt.Sprintf(`table bridge probes {
	chain forward {
		type filter hook forward priority 0
		iifname %q arp saddr ip 0.0.0.0 arp daddr ip != %s counter drop
	}
}`, port, except)
	must(t, s.SwitchHost().Feed(rules, "nft", "-f", "-"))
	t.Cleanup(func() {
		err := s.SwitchHost().Feed("", "sh", "-c", "nft list table bridge probes | grep -q 'packets [1-9]'")
		if err != nil {
			t.Errorf("no probe was dropped: %v", err)
		}
	})
}
