//go:build linux

package main

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// row is a scenario with the result of one contender.
type row struct {
	scenario
	caseResult
}

// rows are the results of those scenarios, in their order, pen first.
func (r *results) rows(of []scenario) (all []row) {
	for _, c := range of {
		for _, k := range keepers(r.bin, c) {
			i := slices.IndexFunc(r.Cases, func(have caseResult) bool { return have.Case == c.name && have.Contender == k.Name })
			if i >= 0 {
				all = append(all, row{c, r.Cases[i]})
			}
		}
	}
	return all
}

// connections is the report on -moves and -survive.
func (r *results) connections() (text string) {
	if rows := r.rows(moveScenarios()); len(rows) > 0 {
		text += heading("-moves", rows) + moveTables(rows) + soundness(rows) + goalTable(rows, moveGoals) + "\n"
	}
	if rows := r.rows(surviveScenarios()); len(rows) > 0 {
		text += heading("-survive", rows) + surviveTable(rows) + soundness(rows) + goalTable(rows, surviveGoals)
	}
	return text + r.Tables.String()
}

// sum adds a figure of all rounds.
func (r row) sum(of func(round) int) (n int) {
	for _, one := range r.Rounds {
		n += of(one)
	}
	return n
}

// share is how many of some connections or requests were intact, in all rounds.
func (r row) share(of func(round) outcome) string {
	return fmt.Sprintf("%d of %d", r.sum(func(x round) int { return of(x).Intact }), r.sum(func(x round) int { return of(x).all() }))
}

// quantile of a time over the rounds, in milliseconds.
func (r row) quantile(q float64, of func(round) time.Duration) float64 {
	var all []float64
	for _, one := range r.Rounds {
		all = append(all, ms(of(one)))
	}
	slices.Sort(all)
	return rank(all, q)
}

// spread is the median and the worst round of a time. It is empty if there is no such time.
func (r row) spread(of func(round) time.Duration) string {
	if r.quantile(1, of) == 0 {
		return ""
	}
	return fmt.Sprintf("%.0f / %.0f", r.quantile(0.5, of), r.quantile(1, of))
}

func longOnes(r round) outcome           { return r.Long }
func newOnes(r round) outcome            { return r.New }
func longestStall(r round) time.Duration { return r.Long.Longest }
func medianStall(r round) time.Duration  { return r.Long.Median }
func moveTime(r round) time.Duration     { return r.Moved }
func takeover(r round) time.Duration     { return r.Gap }

func corruptedIn(r round) int {
	return r.Long.Corrupted + r.Return.Corrupted + r.New.Corrupted + r.HTTP1.Corrupted + r.HTTP2.Corrupted + r.AtServer
}

// heading says when what was measured, and explains the cases.
func heading(flag string, rows []row) string {
	var versions, cases []string
	var newest time.Time
	explained := map[string]bool{}
	for _, r := range rows {
		if v := fmt.Sprintf("%s (%s)", r.Contender, r.Version); !slices.Contains(versions, v) {
			versions = append(versions, v)
		}
		if r.Date.After(newest) {
			newest = r.Date
		}
		if name := r.name; !explained[r.what] {
			if _, network, ok := strings.Cut(name, ", "); ok && r.survive {
				name = network
			}
			explained[r.what] = true
			cases = append(cases, fmt.Sprintf("| %s | %s |\n", name, r.what))
		}
	}
	return fmt.Sprintf("Measured on %s by `go run ./bench/failover %s N`: %s.\nMachine: %s.\n\n| case | what happens |\n| --- | --- |\n%s",
		newest.Format(time.DateOnly), flag, strings.Join(versions, " and "), machine(), strings.Join(cases, ""))
}

const spreadLegend = "\nCounts are for all rounds together. Times are in ms, for the median round and the worst.\n"

func moveTables(rows []row) string {
	var connections, requests strings.Builder
	for _, r := range rows {
		if r.requests > 0 {
			took := "" // a peer's time is that of this program's script
			if r.Contender == ours {
				took = r.spread(func(x round) time.Duration { return x.Took })
			}
			fmt.Fprintf(&requests, "| %s | %s | %d | %s | %s | %s | %s |\n", r.name, r.Contender, len(r.Rounds),
				r.share(func(x round) outcome { return x.HTTP1 }), r.share(func(x round) outcome { return x.HTTP2 }),
				r.spread(func(x round) time.Duration { return max(x.HTTP1.Longest, x.HTTP2.Longest) }), took)
			continue
		}
		moved := r.spread(moveTime)
		if r.name == "no move" {
			moved = ""
		}
		fmt.Fprintf(&connections, "| %s | %s | %d | %s | %s | %s | %s | %s |\n", r.name, r.Contender, len(r.Rounds),
			r.share(longOnes), r.spread(longestStall), r.share(newOnes), r.spread(func(x round) time.Duration { return x.New.Longest }), moved)
	}
	return spreadLegend +
		table("| case | contender | rounds | open connections kept | longest stall | new connections served | slowest of them | the move takes |\n"+
			"| --- | --- | ---: | ---: | ---: | ---: | ---: | ---: |\n", connections.String()) +
		table("| case | contender | rounds | HTTP/1 requests answered | HTTP/2 requests answered | slowest request | all nodes take |\n"+
			"| --- | --- | ---: | ---: | ---: | ---: | ---: |\n", requests.String())
}

func surviveTable(rows []row) string {
	var b strings.Builder
	for _, r := range rows {
		fmt.Fprintf(&b, "| %s | %s | %d | %s | %s | %s | %s |\n", r.name, r.Contender, len(r.Rounds),
			r.share(longOnes), r.spread(takeover), r.spread(medianStall), r.spread(longestStall))
	}
	return spreadLegend + table("| case | contender | rounds | connections kept | takeover | median stall | longest stall |\n"+
		"| --- | --- | ---: | ---: | ---: | ---: | ---: |\n", b.String())
}

func table(head, rows string) string {
	if rows == "" {
		return ""
	}
	return "\n" + head + rows
}

// soundness reports what must never happen to pen, and how well the machine kept up.
func soundness(rows []row) string {
	var compared int64
	var corrupted, atReturn int
	var overlap, late time.Duration
	for _, r := range rows {
		if r.Contender != ours {
			continue
		}
		for _, x := range r.Rounds {
			compared += x.Long.Bytes + x.Return.Bytes + x.New.Bytes + x.HTTP1.Bytes + x.HTTP2.Bytes
			corrupted, atReturn = corrupted+corruptedIn(x), atReturn+x.Return.broken()
			overlap, late = max(overlap, x.Overlap), max(late, x.Late)
		}
	}
	if compared == 0 {
		return ""
	}
	return fmt.Sprintf("\nThrough `pen`, %.1f GB were compared, and %d connections had a wrong byte. %d broke while a node came back. "+
		"Two nodes answered for the address for at most %.0f ms. The observers themselves did not run for up to %.0f ms.\n",
		float64(compared)/1e9, corrupted, atReturn, ms(overlap), ms(late))
}

// caseGoal is a figure of pen that the design asks for, in the worst of some cases.
type caseGoal struct {
	what  string
	cases []string // nil: all
	limit float64
	of    func(row) float64
}

func total(of func(round) int) func(row) float64 {
	return func(r row) float64 { return float64(r.sum(of)) }
}

func median(of func(round) time.Duration) func(row) float64 {
	return func(r row) float64 { return r.quantile(0.5, of) }
}

var (
	noneBroken    = caseGoal{"open connections that broke", nil, 0, total(func(r round) int { return r.Long.broken() + r.Return.broken() })}
	noneCorrupted = caseGoal{"connections with a wrong byte", nil, 0, total(corruptedIn)}
	plainFaults   = []string{"killed", "power lost", "frozen"}

	moveGoals = []caseGoal{
		noneBroken, noneCorrupted,
		{"new connections that failed", nil, 0, total(func(r round) int { return r.New.broken() })},
		{"requests that failed in an upgrade", []string{"upgrade"}, 0, total(func(r round) int { return r.HTTP1.broken() + r.HTTP2.broken() })},
		{"longest stall in the median round, ms", []string{"move"}, 20, median(longestStall)},
		{"a move with 9,000 connections, median, ms", []string{"move, 9,000"}, 100, median(moveTime)},
	}
	surviveGoals = []caseGoal{
		noneBroken, noneCorrupted,
		{"median stall beyond the takeover, median round, ms", plainFaults, 30, median(func(r round) time.Duration { return r.Long.Median - r.Gap })},
		{"longest stall beyond the takeover, median round, ms", plainFaults, 30, median(func(r round) time.Duration { return r.Long.Longest - r.Gap })},
	}
)

func goalTable(rows []row, goals []caseGoal) string {
	var b strings.Builder
	for _, g := range goals {
		var reached []float64
		for _, r := range rows {
			if r.Contender == ours && (g.cases == nil || slices.Contains(g.cases, r.name)) {
				reached = append(reached, g.of(r))
			}
		}
		if len(reached) == 0 {
			continue
		}
		verdict := "yes"
		if slices.Max(reached) > g.limit {
			verdict = "**no**"
		}
		fmt.Fprintf(&b, "| %s | <= %.0f | %.0f | %s |\n", g.what, g.limit, slices.Max(reached), verdict)
	}
	return table("| goal of pen, in its worst case | goal | reached | |\n| --- | ---: | ---: | --- |\n", b.String())
}
