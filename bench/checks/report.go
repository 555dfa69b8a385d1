//go:build linux

package main

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// results are all that was measured.
type results struct {
	options
	args       []string
	contenders []*contender
}

// middle are the median and the worst of some times, in milliseconds.
func middle(all []time.Duration) string {
	if len(all) == 0 {
		return "- | -"
	}
	sorted := slices.Sorted(slices.Values(all))
	half := (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
	return fmt.Sprintf("%d | %d", half.Milliseconds(), sorted[len(sorted)-1].Milliseconds())
}

func (r *results) String() string {
	var b strings.Builder
	var system unix.Utsname
	_ = unix.Uname(&system)
	fmt.Fprintf(&b, "Measured on %s by `%s`.\nMachine: %d CPUs, Linux %s.\n\n", time.Now().Format(time.DateOnly),
		strings.Join(append([]string{"go run ./bench/checks"}, r.args...), " "), runtime.NumCPU(), unix.ByteSliceToString(system.Release[:]))
	b.WriteString("| proxy | version | configuration |\n| --- | --- | --- |\n")
	for _, c := range r.contenders {
		fmt.Fprintf(&b, "| %s | %s | %s |\n", c.name, c.version, c.how)
	}
	fmt.Fprintf(&b, "\n| ms, %d times | last client that suffers: median | worst | first client again: median | worst |\n", r.rounds)
	b.WriteString("| --- | ---: | ---: | ---: | ---: |\n")
	for _, c := range r.contenders {
		fmt.Fprintf(&b, "| %s | %s | %s |\n", c.name, middle(c.suffered), middle(c.returned))
	}
	b.WriteString("\n| 1,000 checks a second | CPU time of a second, ms: median | worst of 3 | a client's page, us: median | 99 % | without checks: median | 99 % |\n")
	b.WriteString("| --- | ---: | ---: | ---: | ---: | ---: | ---: |\n")
	for _, c := range r.contenders {
		fmt.Fprintf(&b, "| %s | %s | %s | %s |\n", c.name, middle(c.cpu), most(c.waits[1]), most(c.waits[0]))
	}
	return b.String()
}

// most are the median of some times and what all but one of a hundred keep below, in microseconds.
func most(all []time.Duration) string {
	if len(all) == 0 {
		return "- | -"
	}
	sorted := slices.Sorted(slices.Values(all))
	return fmt.Sprintf("%d | %d", sorted[len(sorted)/2].Microseconds(), sorted[len(sorted)*99/100].Microseconds())
}
