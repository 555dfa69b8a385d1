package simulation

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"pen/proxy"
	"pen/test/lib/racedetector"
)

var (
	firstSeed = flag.Uint64("seed", 1, "the first seed; 0: any")
	seeds     = flag.Uint64("seeds", 12, "how many seeds to play")
	duration  = flag.Duration("for", 0, "play seeds for this long instead")
	matching  = flag.String("matching", "", "skip the seeds whose script does not match this regular expression")
	scripts   = flag.String("scripts", "testdata/*.txt", "the scripts to play")
	shrinking = flag.Bool("shrink", true, "shrink the script of a failure")
	tracing   = flag.Bool("trace-history", false, "print the steps, replies and logs of passing histories too")
)

func needBubble(t *testing.T) {
	if proxy.NativeSockets || racedetector.Enabled || runtime.GOOS != "linux" {
		t.Skip("needs Linux, -tags portable, and no race detector: see make simulate")
	}
}

// TestScripts plays the histories that have found a bug.
func TestScripts(t *testing.T) {
	needBubble(t)
	files, _ := filepath.Glob(*scripts)
	if len(files) == 0 {
		t.Fatalf("no file matches %s", *scripts)
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			t.Parallel()
			text, err := os.ReadFile(file)
			must(err)
			if r := parse(string(text)).run(); r.Outcome != passed {
				t.Errorf("\n%s%s: %s", r.trace, r.Outcome, r.Detail)
			}
		})
	}
}

// TestSeeds plays drawn histories, one on each CPU.
func TestSeeds(t *testing.T) {
	needBubble(t)
	first, began := *firstSeed, time.Now()
	if first == 0 {
		first = rand.Uint64N(1e12)
	}
	sum := tally{outcomes: map[string]int{}, reached: map[string]int{}}
	queue := make(chan uint64)
	var players sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		players.Go(func() {
			for seed := range queue {
				sum.add(playSeed(t, seed))
			}
		})
	}
	n, wanted := uint64(0), regexp.MustCompile("(?s)"+*matching)
	for seed := first; *duration == 0 && n < *seeds || time.Since(began) < *duration; seed++ {
		if wanted.MatchString(draw(seed).String()) {
			queue <- seed
			n++
		}
	}
	close(queue)
	players.Wait()
	t.Logf("%d seeds from %d: %v; %v of virtual time in %v of CPU time", n, first, sum.outcomes, sum.virtual.Round(time.Second), sum.cpu.Round(time.Second))
	if n >= 1000 && *matching == "" {
		sum.judgeCoverage(t)
	}
}

func playSeed(t *testing.T, seed uint64) result {
	s := draw(seed)
	r := s.run()
	if shown := r; r.Outcome != passed {
		if *shrinking && !*tracing && r.Outcome != stalled {
			s, shown = s.shrink(r)
		}
		t.Errorf("\n%s# seed %d, %s: %s\n%s", shown.trace, seed, shown.Outcome, shown.Detail, s)
	}
	return r
}

// A tally sums up results.
type tally struct {
	mu                sync.Mutex // guards the rest
	outcomes, reached map[string]int
	virtual, cpu      time.Duration
}

func (sum *tally) add(r result) {
	sum.mu.Lock()
	defer sum.mu.Unlock()
	sum.outcomes[r.Outcome]++
	sum.virtual, sum.cpu = sum.virtual+r.Virtual, sum.cpu+r.cpu
	for label, n := range r.Reached {
		sum.reached[label] += n
	}
}

// judgeCoverage prints which roles each step has met, and fails if a step was never taken.
func (sum *tally) judgeCoverage(t *testing.T) {
	for _, verb := range slices.Sorted(maps.Keys(steps)) {
		var met []string
		for _, role := range []string{"", " holder", " standby", " draining", " witness", " stopped"} {
			if n := sum.reached[verb+role]; n > 0 {
				met = append(met, fmt.Sprint(n, role))
			}
		}
		if t.Logf("%s: %s", verb, strings.Join(met, ", ")); len(met) == 0 {
			t.Errorf("%s was never taken", verb)
		}
	}
}
