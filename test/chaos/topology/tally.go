//go:build linux

package topology

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"pen/test/lib/stall"
)

// Tally sums up runs. The zero value is ready, and safe for concurrent use.
type Tally struct {
	mu                 sync.Mutex
	topologies, faults int
	kinds              map[fault]int
	violations, void   int
	voidTopologies     int
	survived, moves    int
	outcomes           [2][3]int         // with and without the features
	excused            map[string][2]int // by rule and exception
}

// add judges and counts every connection of two runs, and returns the violations.
func (t *Tally) add(with, without *run) (wrong, void []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.topologies++; t.topologies == 1 {
		t.kinds, t.excused = map[fault]int{}, map[string][2]int{}
	}
	for _, s := range with.plan.steps[:min(with.step, without.step)] {
		t.faults++
		t.kinds[s.fault]++
	}
	stalled := func(step int) bool { return with.stalled[step] || without.stalled[step] }
	report := func(isVoid bool, format string, args ...any) {
		if isVoid {
			void = append(void, fmt.Sprintf(format, args...))
		} else {
			wrong = append(wrong, fmt.Sprintf(format, args...))
		}
	}
	for side, r := range []*run{with, without} {
		name := [...]string{"with", "without"}[side]
		for i, c := range r.records {
			control := c
			if i < len(without.records) {
				control = without.records[i]
			}
			if rules := t.count(side, c, r.judge(c, control)); len(rules) > 0 {
				lost := c.err != nil && stalled(c.last.step) && !errors.Is(c.err, errCorrupted)
				report(lost || c.denied != "" && stalled(c.step), "%s: rules %v: %v %s", name, rules, c, c.denied)
			}
		}
		if r.err != nil {
			report(r.stalled[r.step], "%s: the run ends at fault %d: %v", name, r.step, r.err)
		}
	}
	t.violations += len(wrong)
	t.void += len(void)
	if len(void) > 0 {
		t.voidTopologies++
	}
	return wrong, void
}

// Undecided returns an error if too many topologies had void violations.
func (t *Tally) Undecided() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return stall.CheckShare(t.voidTopologies, t.topologies)
}

// count adds a connection, and returns the rules that it has broken without an exception.
func (t *Tally) count(side int, c *record, breaches []breach) (rules []int) {
	t.outcomes[side][c.outcome()]++
	t.survived += c.survived
	t.moves += c.moves
	for _, b := range breaches {
		if b.exception == "" {
			rules = append(rules, b.rule)
			continue
		}
		row := fmt.Sprintf("exception to rule %d: %q", b.rule, b.exception)
		counts := t.excused[row]
		counts[side]++
		t.excused[row] = counts
	}
	return rules
}

// Markdown returns the last rows of a table with two columns, and a table of the connections.
func (t *Tally) Markdown() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	var kinds []string
	for _, f := range slices.Sorted(maps.Keys(t.kinds)) {
		kinds = append(kinds, fmt.Sprint(f, " ", t.kinds[f]))
	}
	var b strings.Builder
	fmt.Fprintf(&b, "| **faults** | **%d** over %d topologies: %s |\n", t.faults, t.topologies, strings.Join(kinds, ", "))
	fmt.Fprintf(&b, "| **violations** | **%d**, and %d void because the machine stalled |\n", t.violations, t.void)
	fmt.Fprintf(&b, "| promises kept | %d in planned moves, %d at the end of a holder |\n", t.moves, t.survived)
	b.WriteString("\n| connections | with draining and `survive` | without |\n| --- | --- | --- |\n")
	for o, name := range []string{kept: "kept", reset: "reset", silent: "silent"} {
		fmt.Fprintf(&b, "| **%s** | %d | %d |\n", name, t.outcomes[0][o], t.outcomes[1][o])
	}
	for _, row := range slices.Sorted(maps.Keys(t.excused)) {
		fmt.Fprintf(&b, "| %s | %d | %d |\n", row, t.excused[row][0], t.excused[row][1])
	}
	return b.String() + "\n"
}
