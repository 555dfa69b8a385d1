package report

import (
	"fmt"
	"strings"
	"time"
)

// String lists all figures of the case.
func (r Result) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s (%v)\n", r.Case, r.Took.Round(time.Second/10))
	if r.Repeated != "" {
		fmt.Fprintf(&b, "REPEATED a round: %s\n", r.Repeated)
	}
	if r.Error != "" {
		return b.String() + "FAILED: " + r.Error + "\n"
	}
	if len(r.Rounds) == 0 {
		return b.String() + string(r.Markdown)
	}
	switch first := r.Rounds[0]; {
	case first.Latency != nil:
		for i, p := range percentiles {
			r.latency(i).listValues(&b, p.name, "µs")
		}
	case first.Turns != nil:
		r.listTurns(&b)
	case first.Memory != nil:
		for i, stage := range stages {
			r.memory(i).listValues(&b, stage, "KiB")
		}
	case first.Used[0].Packed > 0:
		r.cpu().list(&b, r.costs, r.cpu().verdict())
		r.size().listValues(&b, "size of a body", "KB")
	case first.Direct > 0:
		r.cpu().listValues(&b, "beyond a direct connection", "µs")
	default:
		r.cpu().list(&b, r.costs, r.cpu().verdict())
	}
	return b.String()
}

func (c comparison) listValues(b *strings.Builder, title, unit string) {
	fmt.Fprintf(b, " %s\n", title)
	c.list(b, func(i int) string { return fmt.Sprintf("%7.1f %s", c.value(i), unit) }, c.verdictBeyondSpread())
}

func (c comparison) list(b *strings.Builder, costs func(contender int) string, verdict string) {
	for i, k := range c.Contenders {
		fmt.Fprintf(b, "  %-20s %s", k.label(), costs(i))
		if k.Role != Subject {
			fmt.Fprintf(b, "   pen / this %v", c.ratio(i))
		}
		if i == c.cheapestPeer() && len(c.Rounds) > 1 {
			fmt.Fprintf(b, "   cheapest peer: %s", verdict)
		}
		b.WriteByte('\n')
	}
}

func (r Result) costs(i int) string {
	if r.Rounds[0].Standby != nil {
		holder, standby := r.nodes(i)
		return fmt.Sprintf("standby %v   holder %v", standby, holder)
	}
	wakeUps := average(r.each(func(x Round) float64 { return x.Used[i].WakeUps / float64(x.Operations) }))
	return fmt.Sprintf("%7.1f µs %6.2f wake-ups", r.cpu().value(i), wakeUps)
}

// nodeCost is a node's usage in the units that are shown.
type nodeCost struct{ percentOfCore, wakeUpsPerSecond, gbPerDay, mib float64 }

func (n nodeCost) String() string {
	return fmt.Sprintf("%5.2f %% CPU %4.0f wake-ups/s %5.2f GB/day %3.0f MiB", n.percentOfCore, n.wakeUpsPerSecond, n.gbPerDay, n.mib)
}

// nodes returns the costs of contender i's cluster, averaged over the rounds.
func (r Result) nodes(i int) (holder, standby nodeCost) {
	const secondsPerDay = 24 * 60 * 60
	weight := 1 / float64(len(r.Rounds))
	add := func(n *nodeCost, u Usage, seconds float64) {
		n.percentOfCore += weight * u.CPU / seconds * 100
		n.wakeUpsPerSecond += weight * u.WakeUps / seconds
		n.gbPerDay += weight * u.Written / seconds * secondsPerDay / 1e9
		n.mib += weight * u.Resident / (1 << 20)
	}
	for _, x := range r.Rounds {
		add(&holder, x.Used[i], x.Seconds)
		add(&standby, x.Standby[i], x.Seconds)
	}
	return holder, standby
}
