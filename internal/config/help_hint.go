package config

import (
	"regexp"
	"slices"

	"pen/internal/base/textfmt"
)

// usageWord matches the keywords and the names of the values in a usage.
var usageWord = regexp.MustCompile(`[\w-]+`)

// HelpHint says where to look for a word that has no entry in Help: another program's keyword, or an
// argument of keywords of pen. It returns "" for a keyword, and for a word that it cannot place.
func HelpHint(word string) string {
	if len(byName[word]) > 0 {
		return ""
	}
	if advice := foreignWords[word]; advice != "" {
		return word + " is another program's keyword: " + advice
	}
	var takers []string
	for _, k := range table {
		takes := slices.Contains(usageWord.FindAllString(k.Usage(), -1), word)
		if takes && !slices.Contains(takers, k.Name) {
			takers = append(takers, k.Name)
		}
	}
	if takers == nil {
		return ""
	}
	return word + " is an argument; see the help of " + textfmt.Or(takers)
}
