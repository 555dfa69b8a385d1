//go:build linux

package parity

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"pen/test/lib/rig"
	"pen/test/lib/stall"
	"pen/test/lib/tier"
)

var (
	firstSeed = flag.Uint64("seed", 0, "play this seed instead of the fixed ones; with -seeds, the first of them")
	newSeeds  = flag.Int("seeds", 0, "play this many seeds in a row, from -seed or a random one")
	width     = flag.Int("width", 40, "play this many seeds side by side")
	otherPen  = flag.String("pen", "", "test the last release, given as its version, or the pen and penctl in this absolute directory")
)

// fixedSeeds run with the other tests. Those with a comment find that in the programs of 1.3.0.
var fixedSeeds = []uint64{
	52,  // stray datagrams throw sessions off a healthy server
	146, // new UDP clients are still dropped long after a burst
	66,  // maint leaves flows on the server
	909, // the backup gets connections beside a working primary
	10, 35, 88, 917, 5024, 5187, 5153,
}

// longStall is a delay of one round after which pen's own timeouts may rightly have expired. The
// shortest is that of two health checks.
const longStall = 2 * time.Second

func TestMain(m *testing.M) { os.Exit(rig.Main(m)) }

func TestParity(t *testing.T) {
	rig.Slow(t)
	tier.NeedRoot(t)
	for _, name := range []string{"ip", "nft", "haproxy", "nginx"} {
		tier.NeedProgram(t, name)
	}
	_, err := os.Stat(streamModule)
	tier.Need(t, err == nil, "libnginx-mod-stream")
	r, all := &run{bin: rig.ChosenBin(t, *otherPen), total: tally{}}, rig.Seeds(fixedSeeds, *firstSeed, *newSeeds)
	// Not t.Parallel, whose limit suits tests that compute.
	var wg sync.WaitGroup
	var replays stall.Replays
	slots := make(chan struct{}, max(*width, 1))
	for _, seed := range all {
		slots <- struct{}{}
		wg.Go(func() {
			replays.Play(t, seed, func(t *testing.T) bool { return r.attempt(t, seed) })
			<-slots
		})
		if len(all) > cap(slots) {
			time.Sleep(rounds * roundTime / time.Duration(cap(slots))) // so that their bursts do not coincide
		}
	}
	wg.Wait()
	t.Logf("%d seeds from %d; %v\n%s", len(all), all[0], &replays, r.total)
}

// run collects the results of all seeds.
type run struct {
	bin string

	mu    sync.Mutex // guards total
	total tally
}

// attempt plays a seed, and reports whether a stall of the machine has made its failure void.
func (r *run) attempt(t *testing.T, seed uint64) (void bool) {
	p := newPlan(seed)
	defer func() {
		if t.Failed() || void || *firstSeed != 0 && *newSeeds <= 1 {
			t.Logf("repeat with: go test ./test/parity -count 1 -seed %d%s\n%s", seed, when(*otherPen != "", " -pen "+*otherPen), p)
		}
	}()
	w := newWorld(t, p, r.bin)
	w.startProxies()
	began := time.Now()
	w.play()
	counts, failures := w.verdict()
	r.mu.Lock()
	for o, n := range counts {
		r.total.add(o, n[0], n[1])
	}
	r.mu.Unlock()
	if counts[served][1] == 0 {
		t.Fatalf("the peer has served nothing:\n%s", w.peer().process.Log())
	}
	if len(failures) == 0 {
		return false
	}
	delay := w.delayNear(failures[0].round)
	t.Logf("\n%s%slongest delay of a round near the first failure: %v\npen's log; round 0 began at %s:\n%s",
		summary(failures), counts, delay.Round(time.Millisecond), began.UTC().Format(time.TimeOnly), w.pen().process.Log())
	if delay < longStall {
		t.Fail()
	}
	return !t.Failed()
}

// summary describes the first failure of each kind.
func summary(failures []finding) (text string) {
	kinds := map[outcome][]finding{}
	for _, f := range failures {
		kinds[f.outcome] = append(kinds[f.outcome], f)
	}
	for _, o := range slices.Sorted(maps.Keys(kinds)) {
		all := kinds[o]
		text += fmt.Sprintf("%s: %d in rounds %d to %d; first: %s\n", o, len(all), all[0].round, all[len(all)-1].round, all[0].detail)
	}
	return text
}

func (t tally) String() string {
	text := "    pen    peer\n"
	for _, o := range slices.Sorted(maps.Keys(t)) {
		text += fmt.Sprintf("%7d %7d  %s\n", t[o][0], t[o][1], o)
	}
	return text
}
