package report

import (
	"fmt"
	"strings"
)

// size compares the KB of a compressed body.
func (r Result) size() comparison {
	return comparison{r, func(x Round, i int) float64 { return x.Used[i].Packed / 1000 / float64(x.Operations) }}
}

// Compression returns the cells of a case with compressed responses: pen's CPU time, and its ratios of time
// and size to haproxy and to nginx, each in its cheaper release.
func (p page) Compression(name string) string {
	r := p.Case(name)
	if r.Error != "" {
		return missing + noCells(4)
	}
	cpu := r.cpu()
	cells := []string{fmt.Sprintf("%.0f", cpu.value(0))}
	for _, kind := range []string{"haproxy", "nginx"} {
		cheapest := -1
		for _, i := range r.with(Peer) {
			if r.Contenders[i].Kind == kind && (cheapest < 0 || cpu.value(i) < cpu.value(cheapest)) {
				cheapest = i
			}
		}
		cells = append(cells, cpu.ratio(cheapest).String(), fmt.Sprintf("%.2f", r.size().ratio(cheapest).mean))
	}
	return strings.Join(cells, " | ")
}
