package config

import (
	"strconv"
	"strings"
	"time"
)

// LacksUnit reports whether a value of the keyword is a bare number that needs its unit.
func (k *Keyword) LacksUnit(value string) bool {
	n, err := strconv.ParseFloat(value, 64)
	return k.unitFrom > 0 && err == nil && n >= float64(k.unitFrom)
}

// withUnit returns a line in seconds with its unit, if it needs one.
func withUnit(line string) string {
	word, value, _ := strings.Cut(line, " ")
	if k := lookup(word, InFile); k != nil && k.LacksUnit(value) {
		return line + "s"
	}
	return line
}

// convertUnit replaces a time that is written with a unit, such as 5m, by the plain number that the
// argument takes. It reports whether v may be parsed further.
func (r *parser) convertUnit(what string, a Arg, v *Value) bool {
	unit, units := time.Second, "seconds"
	switch {
	case a.Name == "N/SECONDS":
		v.Text = rateInSeconds(v.Text)
		return true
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
	step := unit // the unit of a.Min and a.Max
	if a.Type == TypeSeconds {
		step = time.Millisecond
	}
	switch n := int64(d / step); {
	case d%step != 0 && step == unit:
		r.fail(v.Column, what+" is in whole "+units, a.want(), "")
	case n < int64(a.Min) || n > int64(a.Max):
		r.fail(v.Column, what+" is in "+units, a.want(), "")
	default:
		v.Text = strconv.FormatFloat(float64(d)/float64(unit), 'f', -1, 64)
		return true
	}
	return false
}

// rateInSeconds returns 100/60 for 100/1m, and any other text unchanged.
func rateInSeconds(text string) string {
	count, period, _ := strings.Cut(text, "/")
	if n, ok := ParseSeconds(period); ok && !isNumber(period) {
		return count + "/" + strconv.Itoa(n)
	}
	return text
}

// ParseSeconds parses a positive time in whole seconds, with or without a unit.
func ParseSeconds(text string) (n int, ok bool) {
	if d := durationWithUnit(text); d > 0 && d%time.Second == 0 {
		text = strconv.FormatInt(int64(d/time.Second), 10)
	}
	n, ok = strictInt(text)
	return n, ok && n > 0
}

// durationWithUnit parses times such as 500ms, 1h30m, 5min and 1d12h. It returns 0 for anything else.
func durationWithUnit(text string) time.Duration {
	text = strings.ToLower(text)
	number := strings.TrimRight(text, "mind")
	if n, ok := strictInt(number); ok {
		text = strconv.FormatInt(int64(n)*int64(durationSuffixes[text[len(number):]]), 10) + "s"
	} else if days, rest, found := strings.Cut(text, "d"); found && isNumber(days) && rest != "" && isNumber(rest[:1]) {
		if n, ok := strictInt(days); ok {
			text = strconv.FormatInt(int64(n)*24, 10) + "h" + rest
		}
	}
	d, err := time.ParseDuration(text)
	if err != nil {
		return 0
	}
	return d
}
