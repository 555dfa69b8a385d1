package report

import (
	"fmt"
	"math"
	"slices"
)

// An estimate is a mean with its 95 % confidence interval, which is unbounded for a single value.
type estimate struct{ mean, low, high float64 }

func (e estimate) String() string {
	if math.IsInf(e.high, 1) {
		return fmt.Sprintf("%.2f", e.mean)
	}
	return fmt.Sprintf("%.2f (%.2f-%.2f)", e.mean, e.low, e.high)
}

// studentT has the two-sided 95 % quantiles, from one degree of freedom on. Beyond the table its
// last value applies, which makes the interval a little too wide.
var studentT = []float64{12.71, 4.30, 3.18, 2.78, 2.57, 2.45, 2.36, 2.31, 2.26, 2.23, 2.20, 2.18, 2.16, 2.14, 2.13}

// trimmedMean returns the geometric mean without the highest and the lowest eighth. The interval
// comes from the winsorized variance, in which each trimmed value counts as the nearest kept one.
func trimmedMean(values []float64) estimate {
	if len(values) == 1 {
		return estimate{values[0], 0, math.Inf(1)}
	}
	var logs []float64
	for _, v := range values {
		logs = append(logs, math.Log(v))
	}
	slices.Sort(logs)
	cut := len(logs) / 8
	kept := logs[cut : len(logs)-cut]
	for i := range cut {
		logs[i], logs[len(logs)-1-i] = kept[0], kept[len(kept)-1]
	}
	center, squares := average(logs), 0.0
	for _, v := range logs {
		squares += (v - center) * (v - center)
	}
	n, t := float64(len(logs)), studentT[min(len(kept)-1, len(studentT))-1]
	mean, margin := average(kept), t*math.Sqrt(squares/(n-1)*n)/float64(len(kept))
	return estimate{math.Exp(mean), math.Exp(mean - margin), math.Exp(mean + margin)}
}

func average(values []float64) (mean float64) {
	for _, v := range values {
		mean += v / float64(len(values))
	}
	return mean
}

// each returns a figure of every round.
func (r Result) each(figure func(Round) float64) (values []float64) {
	for _, round := range r.Rounds {
		values = append(values, figure(round))
	}
	return values
}

// with returns the indexes of the contenders that have a role.
func (r Result) with(role Role) (indexes []int) {
	for i, c := range r.Contenders {
		if c.Role == role {
			indexes = append(indexes, i)
		}
	}
	return indexes
}
