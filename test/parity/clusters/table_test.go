//go:build linux

package clusters

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"testing"
	"time"

	"pen/test/lib/rig"
)

var tableRounds = flag.Int("table", 0, "measure the short faults of bench/RESULTS.md in this many rounds, and write their rows there")

const benchmarksPage = "../../../bench/RESULTS.md"

var tableRows = regexp.MustCompile(`(?s)\n## Short faults\n.*?\n((?:\|[^\n]*\n)+)`)

const tableHead = "| fault | `pen`, three nodes | the same with `survive` | `pen`, two nodes | keepalived, default | keepalived, `advert_int 0.1` |\n" +
	"| --- | ---: | ---: | ---: | ---: | ---: |\n"

func TestTable(t *testing.T) {
	page, err := os.ReadFile(benchmarksPage)
	at := tableRows.FindSubmatchIndex(page)
	if at == nil {
		t.Fatalf("%s has no table of short faults: %v", benchmarksPage, err)
	}
	if *tableRounds <= 0 {
		return
	}
	needLab(t)
	rows := tableHead
	for _, f := range []fault{
		lasting(frontSwitch, silent, 0.5),
		lasting(wholeSwitch, unplugged, 5),
		lasting(allServers, silent, 10),
		lasting(holder, silent, 0.5),
		lasting(holder, silent, 2),
		lasting(holder, frozen, 2),
		lasting(holder, silent, 10),
	} {
		rows += measureRow(t, f)
	}
	t.Log("\n" + rows)
	if err := os.WriteFile(benchmarksPage, slices.Concat(page[:at[2]], []byte(rows), page[at[3]:]), 0o644); err != nil {
		t.Fatal(err)
	}
}

func measureRow(t *testing.T, f fault) string {
	bin, three, two := rig.ChosenBin(t, *otherPen), tablePlan(trio, f), tablePlan(pair, f)
	protected := *three
	protected.source = importedSurviving
	var cells [5]cell
	for range *tableRounds {
		records := playAll(t, entry{three, &pens{bin: bin}}, entry{&protected, &pens{bin: bin}}, entry{two, &pens{bin: bin}},
			entry{two, defaultPeers}, entry{two, tunedPeers})
		for i, r := range records {
			t.Logf("%v, column %d: %v", f, i+1, r)
			if failures := r.judgeStart(); len(failures) > 0 {
				t.Fatal(failures)
			}
			cells[i].add(r)
		}
	}
	return fmt.Sprintf("| %v | %v | %v | %v | %v | %v |\n", f, cells[0], cells[1], cells[2], cells[3], cells[4])
}

func tablePlan(s shape, f fault) *plan {
	p := &plan{shape: s, source: imported, faults: []fault{f}, end: f.to + aftermath}
	p.add("probe", 1, tcpPort, p.every(50*time.Millisecond, 0).apart()...)
	p.add("idle", 10, tcpPort, p.every(p.end, 0))
	p.add("busy", 10, tcpPort, p.every(250*time.Millisecond, 0))
	return p
}

// cell sums up the rounds of one contender in one fault.
type cell struct {
	open, kept int
	gaps       []time.Duration // each round's longest time without an answer to the probe
}

func (c *cell) add(r *record) {
	probe, others := r.users[0], r.users[1:]
	for _, u := range others {
		c.open++
		if u.connections[0].err == nil {
			c.kept++
		}
	}
	var gap, last time.Duration
	for _, a := range probe.answers {
		gap, last = max(gap, a.to-last), a.to
	}
	c.gaps = append(c.gaps, max(gap, probe.connections[len(probe.connections)-1].to-last))
}

func (c cell) String() string {
	median := slices.Sorted(slices.Values(c.gaps))[len(c.gaps)/2]
	return fmt.Sprintf("%d %%, %.1f s", 100*c.kept/c.open, median.Seconds())
}
