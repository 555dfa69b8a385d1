//go:build linux

package main

import (
	"fmt"
	"os"
	"runtime"
	"strings"
	"time"
)

// The lines between which -markdown puts a report.
const (
	markBegin      = "<!-- chaos: begin (written by: make chaos) -->\n"
	markTopologies = "<!-- chaos: begin (written by: make chaos-topologies) -->\n"
	markEnd        = "<!-- chaos: end -->\n"
)

// outing is one run of the program.
type outing struct {
	began   time.Time
	took    time.Duration
	seed    uint64
	version string
	machine string
	limit   time.Duration
}

// header returns the first rows of a report's table.
func (o outing) header() string {
	return fmt.Sprintf("\n| | |\n| --- | --- |\n| date | %s, %s long |\n| version | %s |\n| machine | %s |\n| seed | %d |\n",
		o.began.UTC().Format("2006-01-02 15:04 UTC"), o.took.Round(time.Second), o.version, o.machine, o.seed)
}

// writeReport puts a report into a file, between the line begin and the next markEnd.
func writeReport(file, begin, report string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	before, rest, ok := strings.Cut(string(text), begin)
	_, after, closed := strings.Cut(rest, markEnd)
	if !ok || !closed {
		return fmt.Errorf("%s does not have the lines %q and %q", file, strings.TrimSpace(begin), strings.TrimSpace(markEnd))
	}
	return os.WriteFile(file, []byte(before+begin+report+markEnd+after), 0o644)
}

func report(o outing, t *tally) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	var b strings.Builder
	b.WriteString(o.header())
	row := func(name, format string, args ...any) {
		fmt.Fprintf(&b, "| %s | %s |\n", name, fmt.Sprintf(format, args...))
	}
	row("**faults**", "**%d** in %d rounds, %d of them with faults that overlap, %d in a cluster with a witness, %d in one of two nodes",
		t.faults, t.rounds, t.overlapped, t.clusters[witness], t.clusters[pair])
	row("**violations**", "**%d**", len(t.violations))
	row("well again after the last healing", "%s", spread(t.healing))
	row("without a holder where one was due, the longest of each round", "%s; %d is the limit with `timing lan`", spread(t.worst), o.limit.Milliseconds())
	row("times in which a holder was due", "%d, %d of them void since the observer itself did not run", t.duties, t.void)
	row("observer did not run", "%d times, %d ms at most", t.stalls, t.stall.Milliseconds())
	row("requests of clients answered", "%d", t.visits)
	c := t.connections
	row("long connections", "%d with %d MB compared, %d of them promoted; %d more could not be opened", c.opened, c.bytes/1e6, c.promoted, c.unopened)
	row("times that one had to outlast a round, and did", "%d in rounds of planned moves or harmless faults, %d promoted in a single fault; %d void", c.kept, c.survived, c.void)
	row("how the connections ended", "%d kept; where nothing was promised, %d reset, and %d silent for %v or to the end", c.intact, c.broken, c.hung, hangTime)
	row("packets from the address that were judged", "%d, %d of them void", t.packets, t.voidPackets)
	row("changes of settings", "%d in force, %d not applied, %d of unknown outcome", t.writes.done, t.writes.refused, t.writes.unknown)
	row("reads of settings", "%d behind a change of one's own, %d of what a node has", t.writes.reads, t.writes.local)
	fmt.Fprintf(&b, "\n| fault | times | nobody was answered, ms: median (longest), of rounds with this fault alone |\n| --- | --- | --- |\n")
	for i := range kinds {
		k := t.kinds[kinds[i].name]
		if k == nil {
			continue
		}
		gaps := "-"
		if len(k.gaps) > 0 {
			gaps = fmt.Sprintf("%d (%d), of %d", quantile(k.gaps, 0.5).Milliseconds(), quantile(k.gaps, 1).Milliseconds(), len(k.gaps))
		}
		fmt.Fprintf(&b, "| %s | %d | %s |\n", kinds[i].name, k.count, gaps)
	}
	for _, v := range t.violations {
		lines := strings.Split(v, "\n")
		if more := len(lines) - maxViolationLines; more > 0 { // one for each client
			lines = append(lines[:maxViolationLines], fmt.Sprintf("... and %d more", more))
		}
		fmt.Fprintf(&b, "\n    %s\n", strings.Join(lines, "\n    "))
	}
	return b.String() + "\n"
}

// maxViolationLines is how much of a violation the page has; the program prints all.
const maxViolationLines = 4

func spread(all []time.Duration) string {
	return fmt.Sprintf("median %d ms, 90 %% within %d, longest %d",
		quantile(all, 0.5).Milliseconds(), quantile(all, 0.9).Milliseconds(), quantile(all, 1).Milliseconds())
}

// thisMachine is what the figures depend on.
func thisMachine() string {
	kernel, _ := os.ReadFile("/proc/sys/kernel/osrelease")
	return fmt.Sprintf("%d processors, Linux %s, %s", runtime.NumCPU(), strings.TrimSpace(string(kernel)), runtime.Version())
}
