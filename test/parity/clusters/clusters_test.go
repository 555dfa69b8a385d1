//go:build linux

package clusters

import (
	"flag"
	"os"
	"slices"
	"sync"
	"testing"

	"golang.org/x/sync/errgroup"

	"pen/test/lib/rig"
	"pen/test/lib/stall"
	"pen/test/lib/tier"
)

var (
	firstSeed = flag.Uint64("seed", 0, "play this seed instead of the fixed ones; with -seeds, the first of them")
	newSeeds  = flag.Int("seeds", 0, "play this many seeds in a row, from -seed or a random one")
	width     = flag.Int("width", 6, "play this many seeds side by side")
	otherPen  = flag.String("pen", "", "test the last release, given as its version, or the pen and penctl in this absolute directory")
)

// fixedSeeds run with the other tests. Each comment says what the seed finds in an earlier release.
// The longest comes first.
var fixedSeeds = []uint64{
	343, // nothing: an outage of all servers outlasts on_down_after, and must reset no connection
	// In 1.5.0:
	573, // the clients of a server on a pair's dead standby hang for good
	492, // a holder that was cut off delivers old writes, also after close and wait
	312, // so does one that was frozen
	// In 1.4.0:
	529, // a pause of the switch resets every connection
	198, // a pair's survivor resets its connections when the other node's cable is back; in 1.5.0, one outlasts close
	541, // an outage of all servers resets their connections
	473, // slow pages move users off a healthy server
}

func TestMain(m *testing.M) { os.Exit(rig.Main(m)) }

func needLab(t *testing.T) {
	rig.Long(t, rig.WatchesClients)
	tier.NeedRoot(t)
	for _, name := range []string{"ip", "tc", "nft", "haproxy", "keepalived"} {
		tier.NeedProgram(t, name)
	}
}

func TestClusters(t *testing.T) {
	needLab(t)
	bin, all, total := rig.ChosenBin(t, *otherPen), rig.Seeds(fixedSeeds, *firstSeed, *newSeeds), tally{}
	var judging sync.Mutex // guards total
	attempt := func(t *testing.T, seed uint64) (void bool) {
		p := newPlan(seed)
		t.Logf("repeat with: go test ./test/parity/clusters -count 1 -seed %d -pen %q\n%s", seed, *otherPen, p)
		records := playAll(t, entry{p, &pens{bin: bin}}, entry{p, defaultPeers})
		judging.Lock()
		defer judging.Unlock()
		pen, peer := records[0], records[1]
		t.Logf("the peers %s\npen %s", peer, pen)
		failures := slices.Concat(pen.judgeStart(), peer.judgeStart(), judge(p, pen, peer, total), judgeEnds(p, pen, peer, total))
		for _, f := range failures {
			t.Log(f)
		}
		if allVoid(failures) {
			t.Log(pen.log)
			return true
		}
		if len(failures) > 0 {
			t.Errorf("the seed has failed:\n%s", pen.log)
		}
		return false
	}
	var replays stall.Replays
	// Not t.Parallel, whose limit suits tests that compute.
	var playing errgroup.Group
	playing.SetLimit(max(*width, 1))
	for _, seed := range all {
		playing.Go(func() error {
			replays.Play(t, seed, func(t *testing.T) bool { return attempt(t, seed) })
			return nil
		})
	}
	playing.Wait()
	t.Logf("%d seeds from %d; %v\n%s", len(all), all[0], &replays, total)
}

// entry is a contender with its plan.
type entry struct {
	plan      *plan
	contender contender
}

// playAll plays the entries side by side, and returns their records in the same order.
func playAll(t *testing.T, entries ...entry) []*record {
	records := make([]*record, len(entries))
	var wg sync.WaitGroup
	for i, e := range entries {
		wg.Go(func() {
			t.Run("site", func(t *testing.T) { records[i] = play(t, e.plan, e.contender) })
		})
	}
	wg.Wait()
	if slices.Contains(records, nil) {
		t.Fatal("a site has no result")
	}
	return records
}
