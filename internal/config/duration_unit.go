package config

import (
	"strconv"
	"strings"
	"time"
)

// convertUnit replaces a time that is written with a unit, such as 5m, by the plain number that the
// argument takes. It reports whether v may be parsed further.
func (r *parser) convertUnit(what string, a Arg, v *Value) bool {
	unit, units := time.Second, "seconds"
	switch {
	case a.Name == "MINUTES":
		unit, units = time.Minute, "minutes"
	case a.Type == TypePreempt:
		a = seconds(1)
	case !a.inSeconds():
		return true
	}
	d := durationWithUnit(v.Text)
	if d <= 0 {
		return true
	}
	step := unit // what Min and Max count
	if a.Type == TypeSeconds {
		step = time.Millisecond
	}
	switch n := int64(d / step); {
	case d%step != 0 && step == unit:
		r.fail(v.Column, what+" is in whole "+units, a.want(), "")
	case n < int64(a.Min) || n > int64(a.Max):
		r.fail(v.Column, what+" is in "+units, a.want(), "")
	default:
		v.Text, r.newForm = strconv.FormatFloat(float64(d)/float64(unit), 'f', -1, 64), true
		return true
	}
	return false
}

// durationWithUnit parses times such as 500ms, 1h30m, 5min and 2d. It returns 0 for anything else.
func durationWithUnit(text string) time.Duration {
	text = strings.ToLower(text)
	number := strings.TrimRight(text, "mind")
	if n, ok := strictInt(number); ok {
		text = strconv.FormatInt(int64(n)*int64(durationSuffixes[text[len(number):]]), 10) + "s"
	}
	d, err := time.ParseDuration(text)
	if err != nil {
		return 0
	}
	return d
}
