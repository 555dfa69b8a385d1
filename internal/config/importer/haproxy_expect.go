package importer

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// expectation is what the `http-check expect` rules of a check ask for together.
type expectation struct {
	statuses []int // the statuses that pass; nil: there is no rule
	body     string
}

var expectOptions = words("min-recv comment ok-status error-status tout-status on-success on-error status-code")

// add narrows the expectation by an `expect` rule, and reports whether a check of pen can test that
// rule.
func (e *expectation) add(rule *statement, method string) bool {
	i := 2
	for expectOptions[rule.arg(i)] {
		i += 2
	}
	kind, not := strings.CutPrefix(rule.arg(i), "!")
	if kind == "" {
		i++
		kind = rule.arg(i)
	}
	value := rule.arg(i + 1)
	expression, err := regexp.Compile(value)
	matches := func(int) bool { return true }
	switch {
	case kind == "status":
		matches = func(status int) bool { return inRanges(value, status) }
	case kind == "rstatus" && err == nil:
		matches = func(status int) bool { return expression.MatchString(strconv.Itoa(status)) }
	case not, value == "", e.body != "", method == "HEAD":
		return false
	case kind == "string", kind == "rstring" && regexp.QuoteMeta(value) == value:
		e.body = value
	default:
		return false
	}
	var passing []int
	for status := 200; status <= 599; status++ {
		if matches(status) != not && (e.statuses == nil || slices.Contains(e.statuses, status)) {
			passing = append(passing, status)
		}
	}
	if passing != nil {
		e.statuses = passing
	}
	return passing != nil
}

// inRanges reports whether a list such as 200,300-399 has a number.
func inRanges(list string, n int) bool {
	return slices.ContainsFunc(strings.Split(list, ","), func(text string) bool {
		first, last, err := parsePorts(text)
		return err == nil && first <= n && n <= last
	})
}

// words returns the expectation as the arguments that follow the path in `health http`.
func (e *expectation) words() (all []string) {
	for rest := e.statuses; len(rest) > 0; {
		text, n := strconv.Itoa(rest[0]), 1
		for ; n < len(rest) && rest[n] == rest[0]+n; n++ {
			text = fmt.Sprintf("%d-%d", rest[0], rest[n])
		}
		all, rest = append(all, text), rest[n:]
	}
	if e.body != "" {
		all = append(all, "body", escapeText(e.body))
	}
	return all
}
