package config

import (
	"slices"
	"strings"

	"pen/state"
)

// WrittenDifferences is Differences without what merely follows from an edit of a text: the defaults that
// depend on other lines, and the settings to which an abandoned default service returns. last and next are
// what the text mentions before and after the edit.
func WrittenDifferences(before, after *state.View, last, next *Mentioned) []Difference {
	isAbandoned := after.IsUnusedDefault(after.Service(state.DefaultService))
	return slices.DeleteFunc(Differences(before, after), func(d Difference) bool {
		service, word, _ := strings.Cut(d.Subject, "/")
		subject := subjectOf(service, word)
		if d.Second && isAbandoned && service == state.DefaultService {
			keyword, _, _ := strings.Cut(word, " ")
			return !next.subjects[subjectOf(service, keyword)]
		}
		return hasDependentDefault(word) && !last.subjects[subject] && !next.subjects[subject]
	})
}

// hasDependentDefault reports whether a service's setting can change without a line of its own.
func hasDependentDefault(word string) bool {
	isLimit := slices.ContainsFunc(state.NewServiceLimits(""), func(s state.Set) bool { return s.Option.String() == word })
	return isLimit || HasImpliedLine(word) || word == state.OptHash.String()
}
