package config

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"pen/state"
)

// Lines of settings appear in the log, in bug reports and on the status page, whose readers need no token.
// Numbers, choices, addresses and the names of services, lists and files are public. Free text is hidden
// unless its keyword declares otherwise, by Arg.public or Keyword.public.

// hidden stands for words that are not public.
const hidden = "(hidden)"

// Public returns a line of settings, or a command, with only the words that anybody may see. The line need
// not be valid.
func Public(line string) string {
	shown := publicWords(strings.Fields(line))
	// The parser does not split words at other spaces, so it is unknown which words are secret from there on.
	if i := slices.IndexFunc(parserWords(line), func(word string) bool { return strings.ContainsFunc(word, unicode.IsSpace) }); i >= 0 {
		shown = append(shown[:i], hidden)
	}
	repeats := func(a, b string) bool { return a == hidden && b == hidden }
	return strings.Join(slices.CompactFunc(shown, repeats), " ")
}

// parserWords splits a line only at ASCII's white space, and not for example at a no-break space.
func parserWords(line string) []string {
	return strings.FieldsFunc(line, func(r rune) bool { return unicode.IsSpace(r) && !isInvisible(r) })
}

// PublicOp is Public for the text of an operation.
func PublicOp(o state.Op) string {
	switch o := o.(type) {
	case state.SetLevel:
		return o.String()
	case state.Set:
		// These options have other names than their keywords, so no declaration applies.
		if o.Option == state.OptFurtherPorts || o.Option == state.OptDetectDNS {
			return o.String()
		}
	}
	return Public(fmt.Sprint(o))
}

// IsStatement reports whether a line begins with a keyword, after `service NAME` and `no` if it has them.
func IsStatement(line string) bool {
	k, _, _ := keywordIn(strings.Fields(line))
	return k != nil
}

// keywordIn returns the keyword of a line, or nil, and the position of that word.
func keywordIn(words []string) (k *Keyword, at int, isNegated bool) {
	if len(words) > 2 && words[0] == "service" {
		at = 2
	}
	if at+1 < len(words) && words[at] == "no" {
		isNegated = true
		at++
	}
	if at < len(words) {
		k = lookup(words[at], InFile)
	}
	return k, at, isNegated
}

// publicWords returns a word for each of a line's words: the word itself, or its public beginning, which
// may be empty, followed by hidden.
func publicWords(words []string) []string {
	k, at, isNegated := keywordIn(words)
	if k == nil {
		return showFirst(at, words)
	}
	return slices.Concat(words[:at+1], k.publicArgs(words[at+1:], isNegated))
}

// publicArgs is publicWords for the arguments of a line with this keyword.
func (k *Keyword) publicArgs(words []string, isNegated bool) []string {
	switch {
	case len(words) == 0, k.isCommand:
		return words
	case k.public != nil:
		return k.public(words, isNegated)
	}
	if i := slices.IndexFunc(k.Args, Arg.isHidden); i >= 0 {
		return showFirst(i, words)
	}
	return words
}

// isHidden reports whether the argument is free text that is not declared to be public.
func (a Arg) isHidden() bool {
	return !a.public && (a.Type == TypeText || a.Type == TypeWords || a.Type == TypeCheck)
}

// showFirst returns the words with all but the first n hidden.
func showFirst(n int, words []string) []string {
	shown := slices.Clone(words)
	for i := max(n, 0); i < len(shown); i++ {
		shown[i] = hidden
	}
	return shown
}

// hideAfter returns a word without what follows the first of these separators.
func hideAfter(word, separators string) string {
	if i := strings.IndexAny(word, separators); i >= 0 && i+1 < len(word) {
		return word[:i+1] + hidden
	}
	return word
}

// urlWithLogin matches the beginning of a URL that has a user or a password.
var urlWithLogin = regexp.MustCompile(`^([^/]*//)[^/]*@`)

// publicURL returns a URL or a path without its login, query and fragment.
func publicURL(word string) string {
	if found := urlWithLogin.FindStringSubmatch(word); found != nil {
		return found[1] + hidden
	}
	return hideAfter(word, "?#")
}

// publicURLs is the Keyword.public of a keyword whose only free text is a URL.
func publicURLs(words []string, _ bool) []string {
	shown := make([]string, len(words))
	for i, word := range words {
		shown[i] = publicURL(word)
	}
	return shown
}

// publicHeader shows the name of a header, which is the first word, and hides its value. A mistyped line
// may have both in one word.
func publicHeader(words []string) []string {
	shown := showFirst(1, words)
	if len(words) > 0 {
		shown[0] = hideAfter(words[0], ":=")
	}
	return shown
}

// publicCondition shows a condition, `method ...`, `client LIST` or `header NAME ...`, without the text that
// it looks for in a header.
func publicCondition(words []string) []string {
	switch {
	case len(words) == 0, words[0] == "method":
		return words
	case words[0] == "client":
		return showFirst(2, words)
	case words[0] != "header":
		return showFirst(0, words)
	}
	return slices.Concat(words[:1], publicHeader(words[1:]))
}

// PublicCondition is Public for the condition of a line.
func PublicCondition(c state.Condition) string {
	return strings.Join(slices.Compact(publicCondition(strings.Fields(c.String()))), " ")
}
