//go:build linux

package main

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// String is the report on takeovers, in Markdown.
func (r *results) String() string {
	var b strings.Builder
	b.WriteString("| contender | version | configuration |\n| --- | --- | --- |\n")
	for _, c := range r.contenders {
		fmt.Fprintf(&b, "| %s | %s | %s |\n", c.Name, c.version(), c.Config)
	}
	b.WriteString("\n| fault | what happens |\n| --- | --- |\n")
	for _, f := range r.faults {
		fmt.Fprintf(&b, "| %s | %s |\n", f.Name, f.What)
	}
	b.WriteString(r.gaps())
	b.WriteString(r.others())
	b.WriteString(r.remarks())
	return b.String()
}

func (r *results) gaps() string {
	var b strings.Builder
	b.WriteString("\n### Time without an answer, ms\n\n| fault | contender | median | p95 | max |\n| --- | --- | ---: | ---: | ---: |\n")
	r.each(func(f fault, c contender, all []sample) {
		g := values(all, func(s sample) float64 { return ms(s.Gap) })
		fmt.Fprintf(&b, "| %s | %s | %.0f | %.0f | %.0f |\n", f.Name, c.Name, rank(g, 0.5), rank(g, 0.95), rank(g, 1))
	})
	return b.String()
}

func (r *results) others() string {
	var b strings.Builder
	b.WriteString("\n### What else clients saw\n\nConnects refused and lost, and connections that ended or stayed without an answer: median. ")
	b.WriteString("Two nodes answering ARP for the address, ms: median and max, in the time looked at. ")
	b.WriteString("Clients whose server changed: in all rounds. Time without an answer when the node comes back, ms: median and max.\n\n")
	b.WriteString("| fault | contender | refused | lost | cut off | two answer | clients moved | at the return |\n| --- | --- | ---: | ---: | ---: | ---: | ---: | ---: |\n")
	r.each(func(f fault, c contender, all []sample) {
		two := values(all, func(s sample) float64 { return ms(s.Overlap) })
		back := values(all, func(s sample) float64 { return ms(s.Return) })
		moved, of := 0, 0
		for _, s := range all {
			moved, of = moved+s.Moved, of+s.Clients
		}
		fmt.Fprintf(&b, "| %s | %s | %.0f | %.0f | %.0f | %.0f / %.0f | %d of %d | %.0f / %.0f |\n", f.Name, c.Name,
			rank(values(all, func(s sample) float64 { return float64(s.Refused) }), 0.5),
			rank(values(all, func(s sample) float64 { return float64(s.Lost) }), 0.5),
			rank(values(all, func(s sample) float64 { return float64(s.CutOff) }), 0.5),
			rank(two, 0.5), rank(two, 1), moved, of, rank(back, 0.5), rank(back, 1))
	})
	return b.String()
}

func (r *results) each(row func(fault, contender, []sample)) {
	for _, f := range r.faults {
		for _, c := range r.contenders {
			if all := r.Samples[nameOf(c.Name, f.Name)]; len(all) > 0 {
				row(f, c, all)
			}
		}
	}
}

func (r *results) remarks() string {
	var notes []string
	late := time.Duration(0)
	for _, all := range r.Samples {
		for _, s := range all {
			late = max(late, s.Late)
		}
	}
	notes = append(notes, fmt.Sprintf("Gaps under 8 ms are below the measurement's resolution. The observers paused for at most %.0f ms.", ms(late)))
	var counts []string
	for _, c := range r.contenders {
		counts = append(counts, fmt.Sprintf("%s %d", c.Name, r.Retaken[c.Name]))
	}
	notes = append(notes, "A round in whose gap the observers stood still, for 10 ms or more and for more than a tenth of the gap, was taken again, at most twice, for each contender alike: "+
		strings.Join(counts, ", ")+".")
	for _, c := range r.contenders {
		if n := r.Stalled[c.Name]; n > 0 {
			notes = append(notes, fmt.Sprintf("%d rounds of %s count although the observers stood still in the third attempt, too.", n, c.Name))
		}
	}
	return "\n### Remarks\n\n- " + strings.Join(append(notes, r.Notes...), "\n- ") + "\n"
}

func values(all []sample, of func(sample) float64) []float64 {
	v := make([]float64, 0, len(all))
	for _, s := range all {
		v = append(v, of(s))
	}
	slices.Sort(v)
	return v
}

// rank is the nearest rank of sorted values: p95 of 20 is the 19th.
func rank(sorted []float64, quantile float64) float64 {
	n := len(sorted)
	i := int(quantile*float64(n)+0.9999999) - 1
	return sorted[min(max(i, 0), n-1)]
}
