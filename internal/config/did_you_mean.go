package config

import (
	"fmt"
	"slices"
	"strings"

	"pen/internal/base/inet"
)

// word looks up a keyword for this context. For an unknown one it records the "unknown keyword"
// error, with a "did you mean" hint.
func (r *parser) word(w field, no bool) *Keyword {
	keyword := lookup(w.text, r.context)
	switch {
	case w.text == Unresolved:
		r.fail(w.column, "the import could not translate a rule: replace the rule that this "+Unresolved+" line names, or accept its loss, and then delete the line", "", "")
	case keyword == nil:
		e := r.mistake(w.column, fmt.Sprintf("unknown keyword %q", w.text), "",
			nearest(strings.ToLower(w.text), r.names(no)))
		if r.isPunctuatedKeyword(w.text) {
			e = r.mistake(w.column, fmt.Sprintf("%q", w.text), "a keyword and its arguments, separated only by spaces", "")
		}
		e.foreign = e.Hint == ""
		r.addError(e)
	case keyword.Contexts&r.context == 0:
		r.fail(w.column, keyword.misplaced(), "", "")
		return nil
	case no && !keyword.Negatable:
		r.fail(w.column, fmt.Sprintf("there is no %q", "no "+keyword.Name), "", "")
		return nil
	}
	return keyword
}

// UnknownCommand returns the error message for a word that is neither a control command nor among
// others, with a suggestion if there is one.
func UnknownCommand(word string, others []string) string {
	text := fmt.Sprintf("%sunknown command %q", errorMark, word)
	if advice := foreignWords[word]; advice != "" {
		return text + ": " + advice
	}
	if serverKeySynonyms[word] == "state "+word {
		return text + `, did you mean "machine NAME ` + word + `"`
	}
	if near := nearest(strings.ToLower(word), slices.Concat(others, newParser(InControl).names(false))); near != "" {
		text += fmt.Sprintf(", did you mean %q", near)
	}
	return text
}

// isPunctuatedKeyword reports whether text is a keyword with quotes or separators attached, as from
// a spreadsheet or another configuration syntax.
func (r *parser) isPunctuatedKeyword(text string) bool {
	parts := strings.FieldsFunc(text, func(c rune) bool { return strings.ContainsRune("\"',;=:“”„‘’", c) })
	return len(parts) > 0 && parts[0] != text && lookup(strings.ToLower(parts[0]), r.context) != nil
}

// names returns the keywords that are allowed in the parser's context; if no is set, only those with a
// `no` form.
func (r *parser) names(no bool) []string {
	var all []string
	for _, k := range table {
		if k.Contexts&r.context != 0 && (k.Negatable || !no) {
			all = append(all, k.Name)
		}
	}
	return all
}

// nearest returns the candidate closest to word by edit distance, or "" if none is close.
func nearest(word string, candidates []string) string {
	best, least := "", 1+min(2, len(word)/2)
	for _, c := range candidates {
		d := editDistance(word, c)
		if d < least || (d == least && best != "" && !strings.HasPrefix(best, word) && strings.HasPrefix(c, word)) {
			best, least = c, d
		}
	}
	return best
}

// editDistance is the edit distance of a and b: insertions, deletions, substitutions and swaps of
// adjacent letters.
func editDistance(a, b string) int {
	if len(a) > 64 || len(b) > 64 {
		return len(a) + len(b)
	}
	before, above, row := make([]int, len(b)+1), make([]int, len(b)+1), make([]int, len(b)+1)
	for j := range above {
		above[j] = j
	}
	for i := 1; i <= len(a); i++ {
		row[0] = i
		for j := 1; j <= len(b); j++ {
			cost := 1
			if a[i-1] == b[j-1] {
				cost = 0
			}
			row[j] = min(above[j]+1, row[j-1]+1, above[j-1]+cost)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				row[j] = min(row[j], before[j-2]+1)
			}
		}
		before, above, row = above, row, before
	}
	return above[len(b)]
}

// serverKeySynonyms maps terms from other load balancers to pen's.
var serverKeySynonyms = map[string]string{
	"down": "disable", "off": "disable", "stop": "disable",
	"up": "enable", "on": "enable", "start": "enable",
	"drain": "state drain", "leave": "state leave", "maint": "state maint", "ready": "state ready",
	"kill": "close", "shutdown": "close",
}

// suggestKey returns the key among keys that an unknown key probably stands for, or "".
func suggestKey(key string, keys []string) string {
	other := serverKeySynonyms[key]
	if first, _, _ := strings.Cut(other, " "); slices.Contains(keys, first) {
		return other
	}
	return nearest(key, keys)
}

// suggestAddress returns the message and the hint for an invalid server address.
func suggestAddress(text string, err error) (what, hint string) {
	what, host, port := suggestHost(text)
	switch {
	case host == "":
		return err.Error(), ""
	case port != "":
		host += " port " + port
	}
	return what, host
}

// suggestHost extracts the host from common mistakes where a bare host is expected: with a port, in
// brackets, as a URL, with a prefix length. host is "" if there is no suggestion.
func suggestHost(text string) (what, host, port string) {
	_, rest, url := strings.Cut(text, "://")
	if !url {
		rest = text
	}
	rest, _, subnet := strings.Cut(rest, "/")
	host = rest
	if inside, after, found := strings.Cut(rest, "]"); found && rest[0] == '[' {
		host, port = inside[1:], strings.TrimPrefix(after, ":")
	} else if strings.Count(rest, ":") == 1 {
		host, port, _ = strings.Cut(rest, ":")
	}
	_, numeric := inet.ParseAddr(host)
	if _, ok := servicePort(port); (port != "" && !ok) || checkHost(host) != nil || (subnet && !url && !numeric) {
		return "", "", ""
	}
	switch {
	case url:
		what = "is a URL"
	case subnet:
		what = "is a subnet"
	case port != "":
		what = "includes a port, which must be set separately"
	default:
		what = "has brackets, which belong only where a port follows"
	}
	return fmt.Sprintf("address %q %s", text, what), host, port
}

func nearestCheck(word string) string {
	if slices.Contains(checkNames(), word) {
		return ""
	}
	return nearest(word, checkNames())
}

// suggestChoice returns what may be meant by a word that is not among the choices of an argument.
func (s *Statement) suggestChoice(word string, among []string) string {
	switch k := s.Keyword; {
	case len(s.Args) > 0 || !k.Negatable || !k.BareAllowed:
	case word == "off":
		return "no " + k.Name
	case word == "on":
		return k.Name
	}
	return nearest(word, among)
}
