package report

import (
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

func TestIntervalContainsTheTruthIn95Percent(t *testing.T) {
	const truth, trials = 1.3, 4000
	random := rand.New(rand.NewPCG(1, 1))
	for _, rounds := range []int{2, 5, 8, 10, 24} {
		values, hits := make([]float64, rounds), 0.0
		for range trials {
			for i := range values {
				values[i] = truth * math.Exp(0.1*random.NormFloat64())
			}
			if e := trimmedMean(values); e.low < truth && truth < e.high {
				hits++
			}
		}
		if got := hits / trials; got < 0.93 || got > 0.97 {
			t.Errorf("%d rounds: got %.3f, want about 0.95", rounds, got)
		}
	}
}

func TestOneDisturbedRoundIsIgnored(t *testing.T) {
	if got, want := trimmedMean([]float64{2, 2, 2, 90, 2, 2, 2, 2}).String(), "2.00 (2.00-2.00)"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// resultOf has a round for each pair of CPU times of haproxy and nginx. pen takes one second.
func resultOf(name string, peers ...[2]float64) Result {
	r := Result{Case: name, Contenders: []Contender{{"pen", "1", Subject}, {"pen", "1", Control}, {"haproxy", "2", Peer}, {"nginx", "3", Peer}}}
	for _, p := range peers {
		r.Rounds = append(r.Rounds, Round{Seconds: 10, Operations: 50_000, Used: []Usage{{CPU: 1}, {CPU: 1}, {CPU: p[0]}, {CPU: p[1]}}})
	}
	return r
}

func TestVerdict(t *testing.T) {
	for _, c := range []struct {
		peers [][2]float64
		want  string
	}{
		{[][2]float64{{2, 3}, {2, 3}}, "ahead"},
		{[][2]float64{{2, 0.5}, {2, 0.5}}, "behind"},
		{[][2]float64{{2, 3}}, "undecided"},                 // no interval
		{[][2]float64{{2, 1}, {2, 9}}, "undecided"},         // the dearer peer's interval includes 1
		{[][2]float64{{1.001, 3}, {1.001, 3}}, "undecided"}, // printed as 1.00
	} {
		if got := resultOf("", c.peers...).cpu().verdict(); got != c.want {
			t.Errorf("%v: got %s, want %s", c.peers, got, c.want)
		}
	}
}

func TestEachTakeoverComesFromItsOwnCase(t *testing.T) {
	const header = "| fault | contender | median | p95 | max |\n| --- | --- | ---: | ---: | ---: |\n"
	text, err := render(page{
		{Case: "takeover", Markdown: header + `| killed | pen | 1 | 0 | 2 |
| killed | pen, two | 3 | 0 | 4 |
| killed | keepalived 0.1s + haproxy | 99 | 0 | 99 |
| power lost | pen | 11 | 0 | 12 |
| power lost | pen, two | 13 | 0 | 14 |
| power lost | keepalived 0.1s + haproxy | 17 | 0 | 18 |
`},
		{Case: "takeover-poll", Markdown: header + `| killed | keepalived 1s + haproxy | 5 | 0 | 6 |
| killed | keepalived 0.1s + haproxy | 7 | 0 | 8 |
`},
		{Case: "takeover-default", Markdown: header + "| power lost | keepalived 1s + haproxy | 15 | 0 | 16 |\n"},
	}, "")
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"| the proxy is killed | 1 (2) | 3 (4) | 5 (6) | 7 (8) |",
		"| the machine loses power | 11 (12) | 13 (14) | 15 (16) | 17 (18) |",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in:\n%s", want, section(text, "Takeover"))
		}
	}
}

func TestASeparateRunIsNamedOnlyByWhatDiffers(t *testing.T) {
	same, other := resultOf("same"), resultOf("other")
	same.Run = same.Run.Add(time.Hour)
	other.Run = other.Run.Add(2 * time.Hour)
	other.Machine = "4 CPUs"
	other.Contenders[0].Version = "9"
	got := page{resultOf("one"), resultOf("two"), same, other}.Exceptions()
	if want := "`other` was measured on another machine (4 CPUs), with pen 9"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestPageFromSavedResults(t *testing.T) {
	peers := [2]float64{4, 2}
	disk, later := resultOf("disk", peers), resultOf("http", peers)
	disk.Rounds[0].Standby = []Usage{{Written: 1e6}, {}, {}, {}}
	later.Run, later.Repeated = time.Date(2030, 1, 2, 0, 0, 0, 0, time.UTC), "reset"
	store := Store(t.TempDir())
	results := []Result{later, resultOf("trip", peers, peers), disk, {Case: "dns", Error: "lost"}}
	for i, r := range results {
		if err := store.Save(r); err != nil {
			t.Fatal(err)
		}
		results[i] = store.Load(r.Case)
	}
	file := newPage(t)
	if err := writeFile(beside(file, detailsFile), "# Old\n\n## Short faults\n\n| kept |\n\n## Outdated\n"); err != nil {
		t.Fatal(err)
	}
	if err := WritePage(file, results); err == nil {
		t.Error("got no error for the missing figures")
	}
	if manual := read(t, file); !strings.Contains(manual, "## Capacity") || strings.Contains(manual, "| TCP round trip") {
		t.Errorf("want the capacity without the details in:\n%s", manual)
	}
	text := readReport(t, file)
	for _, want := range []string{
		"| TCP round trip | 20 | 0.50 (0.50-0.50) ahead | nginx 3 | 0.25 haproxy | | TCP connection",
		"| quiet site, % of a core | 10.00 (0.00) | 20.00 (0.00) | | quiet site",
		"| quiet site, GB written a day | 0.00 (8.64) |",
		"  ## Short faults  | kept |  ## CPU time",
		"| DNS query | **failed** |",
		"Exceptions: `http` was measured on 2030-01-02; a failed round of `http` was repeated.",
	} {
		if !strings.Contains(strings.ReplaceAll(text, "\n", " "), want) {
			t.Errorf("no %q in:\n%s", want, text)
		}
	}
}
