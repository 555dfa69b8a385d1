//go:build linux

package main

import (
	"fmt"
	"slices"
)

const connectionsHead = `Counts are for all rounds together. Times are in ms, for the median round and the worst.

| case | contender | connections kept | longest stall | new ones failed | broken at the return | corrupted | two holders |
| --- | --- | ---: | ---: | ---: | ---: | ---: | ---: |
`

func connectionsRow(scenario, contender string, rounds []round) string {
	var kept, open, failed, atReturn, corrupted int
	var stalls, overlaps []float64
	for _, r := range rounds {
		kept += r.Long.Intact
		open += r.Long.all()
		failed += r.New.broken()
		atReturn += r.Return.broken()
		corrupted += corruptedIn(r)
		stalls, overlaps = append(stalls, ms(r.Long.Longest)), append(overlaps, ms(r.Overlap))
	}
	return fmt.Sprintf("| %s | %s | %d of %d | %s | %d | %d | %d | %s |\n",
		scenario, contender, kept, open, medianAndWorst(stalls), failed, atReturn, corrupted, medianAndWorst(overlaps))
}

func medianAndWorst(values []float64) string {
	slices.Sort(values)
	return fmt.Sprintf("%.0f / %.0f", rank(values, 0.5), rank(values, 1))
}

func corruptedIn(r round) int {
	return r.Long.Corrupted + r.Return.Corrupted + r.New.Corrupted + r.AtServer
}
