package report

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// A proxy was the limit of a turn if it used nearly all of its share, while its clients and servers
// had time to spare.
const (
	minUseOfShare = 0.9
	maxLoadBusy   = 0.9
)

// maxServed is the largest part of the new clients that a proxy can serve in an overload. They arrive at
// twice pen's capacity, and a rival may be somewhat faster.
const maxServed = 0.6

// noResult begins the cell of a row whose figures would not be the proxies' capacity.
const noResult = "**no result:** "

// A Turn is a period in which one proxy, held to a share of a core, got as much work as it could do.
type Turn struct {
	Seconds  float64
	Share    float64 // of a core, which the proxy was allowed
	CPU      float64 // seconds, which it used
	LoadBusy float64 // the part of the time in which the core of the clients and servers worked

	Answered, Failed int  // requests
	Late             bool // the clients were not all seen to be connected throughout
	Moves            int  // of a cluster's address

	Offered float64 // in an overload: new clients a second
	Wait    float64 // and the 90th percentile of the seconds that connected clients waited for an answer
}

// Flaw says why the turn does not show the proxy's capacity. It is empty if the turn does.
func (t Turn) Flaw() string {
	switch {
	case t.Failed > 0:
		return "failed a request"
	case t.Moves > 0:
		return "lost its address"
	case t.Late:
		return "did not have all its clients throughout"
	case t.Answered == 0 && t.Offered == 0:
		return "answered nothing"
	case t.Offered > 0 && float64(t.Answered) > maxServed*t.Offered*t.Seconds:
		return "was not overloaded"
	case t.CPU < minUseOfShare*t.Share*t.Seconds:
		return "did not use its share"
	case t.LoadBusy > maxLoadBusy:
		return "may have waited for its clients"
	default:
		return ""
	}
}

// Rate returns the requests a second, scaled from the CPU time that the proxy used to a whole core.
func (t Turn) Rate() float64 { return float64(t.Answered) / t.CPU }

// Flaw names the first contender with a flawed turn, and the flaw. It is empty if there is none, and
// for a case without turns.
func (r Result) Flaw() string {
	for _, x := range r.Rounds {
		for i, t := range x.Turns {
			if flaw := t.Flaw(); flaw != "" {
				return r.Contenders[i].label() + " " + flaw
			}
		}
	}
	return ""
}

// capacity compares the CPU seconds for a request, so that less is better as in every comparison.
func (r Result) capacity() comparison {
	return comparison{r, func(x Round, i int) float64 { return 1 / x.Turns[i].Rate() }}
}

// inverse returns the estimate of the reciprocal.
func (e estimate) inverse() estimate { return estimate{1 / e.mean, 1 / e.high, 1 / e.low} }

// Capacity returns the cells of a case in requests a second.
func (p page) Capacity(name string) string {
	return p.Case(name).capacityCells(withThousands)
}

// Throughput returns the cells of a case whose responses have one MiB, in Gbit/s.
func (p page) Throughput(name string) string {
	const gbitPerMiB = 8 * (1 << 20) / 1e9
	return p.Case(name).capacityCells(func(rate float64) string { return fmt.Sprintf("%.1f", rate*gbitPerMiB) })
}

func (r Result) capacityCells(format func(rate float64) string) string {
	if excuse := r.excuse(); excuse != "" {
		return excuse + noCells(3)
	}
	c := r.capacity()
	rates := r.byKind(func(i int) float64 { return 1 / c.value(i) }, slices.Max, format)
	return fmt.Sprintf("%v %s | %s", c.ratio(c.cheapestPeer()).inverse(), c.verdict(), rates)
}

// Moves returns the cells with the moves of each cluster's address. They are shown even if the case
// has no result, since a move is one reason for that.
func (p page) Moves(name string) string {
	r := p.Case(name)
	if r.Error != "" {
		return missing + noCells(3)
	}
	total := func(i int) (moves float64) {
		for _, x := range r.Rounds {
			moves += float64(x.Turns[i].Moves)
		}
		return moves
	}
	return "- | " + r.byKind(total, slices.Max, wholeNumber)
}

// Admitted returns the cells with the percentage of new clients that were served in an overload.
func (p page) Admitted(name string) string {
	percentage := func(t Turn) float64 { return 100 * float64(t.Answered) / (t.Offered * t.Seconds) }
	return p.Case(name).overloadCells(percentage, slices.Max)
}

// Waited returns the cells with the milliseconds that connected clients waited in an overload.
func (p page) Waited(name string) string {
	return p.Case(name).overloadCells(func(t Turn) float64 { return 1000 * t.Wait }, slices.Min)
}

func (r Result) overloadCells(figure func(Turn) float64, pick func([]float64) float64) string {
	if excuse := r.excuse(); excuse != "" {
		return excuse + noCells(2)
	}
	return r.byKind(func(i int) float64 { return r.meanOfTurns(i, figure) }, pick, wholeNumber)
}

// excuse returns what stands on the page in place of the case's figures, or nothing if they are valid.
func (r Result) excuse() string {
	if r.Error != "" {
		return missing
	}
	if flaw := r.Flaw(); flaw != "" {
		return noResult + flaw
	}
	return ""
}

func (r Result) meanOfTurns(contender int, figure func(Turn) float64) float64 {
	return average(r.each(func(x Round) float64 { return figure(x.Turns[contender]) }))
}

// byKind returns a cell each for pen, haproxy and nginx. pick chooses among a peer's releases.
func (r Result) byKind(figure func(contender int) float64, pick func([]float64) float64, format func(float64) string) string {
	cells := []string{format(figure(0))}
	for _, kind := range []string{"haproxy", "nginx"} {
		var values []float64
		for _, i := range r.with(Peer) {
			if r.Contenders[i].Kind == kind {
				values = append(values, figure(i))
			}
		}
		cell := "-"
		if values != nil {
			cell = format(pick(values))
		}
		cells = append(cells, cell)
	}
	return strings.Join(cells, " | ")
}

func wholeNumber(value float64) string { return fmt.Sprintf("%.0f", value) }

// withThousands rounds to two significant digits, which is all that a rate is good for.
func withThousands(rate float64) string {
	rounded, _ := strconv.ParseFloat(fmt.Sprintf("%.1e", rate), 64) // it is a number
	text := wholeNumber(rounded)
	for at := len(text) - 3; at > 0; at -= 3 {
		text = text[:at] + "," + text[at:]
	}
	return text
}

// listTurns shows each contender's rate and the worst figures of its proof, also without a result.
func (r Result) listTurns(b *strings.Builder) {
	for i, k := range r.Contenders {
		use := r.each(func(x Round) float64 { return x.Turns[i].CPU / x.Turns[i].Share / x.Turns[i].Seconds })
		busy := r.each(func(x Round) float64 { return x.Turns[i].LoadBusy })
		failed, moves := 0, 0
		for _, x := range r.Rounds {
			failed += x.Turns[i].Failed
			moves += x.Turns[i].Moves
		}
		fmt.Fprintf(b, "  %-20s %7.0f a second   share used %3.0f %%   clients' core %3.0f %%   %d failed   %d moves",
			k.label(), r.meanOfTurns(i, Turn.Rate), 100*slices.Min(use), 100*slices.Max(busy), failed, moves)
		switch first := r.Rounds[0].Turns[i]; {
		case first.Offered > 0:
			offered := r.meanOfTurns(i, func(t Turn) float64 { return t.Offered / t.Share })
			wait := r.meanOfTurns(i, func(t Turn) float64 { return t.Wait })
			fmt.Fprintf(b, "   %.0f offered   connected clients wait %.0f ms", offered, 1000*wait)
		case k.Role != Subject:
			fmt.Fprintf(b, "   pen / this %v", r.capacity().ratio(i).inverse())
		}
		b.WriteByte('\n')
	}
	if flaw := r.Flaw(); flaw != "" {
		fmt.Fprintf(b, "NO RESULT: %s\n", flaw)
	}
}
