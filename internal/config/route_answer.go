package config

import (
	"fmt"
	"slices"
	"strings"

	"pen/internal/health"
	"pen/state"
)

// In place of its service, a route can have what a `redirect to` or `respond` line has. A service may be
// named redirect or respond, so the word after that one decides.

// routeOptions are the words that may follow the service of a route.
var routeOptions = []string{"passthrough", "nocase", "strip"}

// answerAt returns where the answer begins among the arguments of a `route` line, or 0 if it has none.
func answerAt(args []string) int {
	at := 1
	if len(args) > at && args[at] == "nocase" {
		at++
	}
	if len(args) > at+1 && (args[at] == "redirect" || args[at] == "respond") && !slices.Contains(routeOptions, args[at+1]) {
		return at
	}
	return 0
}

// withAnswer completes o with the answer that begins at an argument of s.
func (s *Statement) withAnswer(o state.SetRoute, at int) (state.SetRoute, *Error) {
	fail := func(arg int, why any) (state.SetRoute, *Error) {
		return o, &Error{Pos: s.ArgPos(arg), What: fmt.Sprintf("route %s: %v", o.Pattern, why)}
	}
	keyword, first := s.Args[at].Text, s.Args[at+1].Text
	text := strings.Join(s.ArgTexts(at), " ")
	switch {
	case keyword == "respond" && len(s.Args) > at+2:
		text = keyword + " " + first + " " + s.restOfLine(at+2)
	case keyword == "redirect" && first == "https":
		return fail(at+1, "a route takes only `redirect to URL`: write the URL, or route to a service that has `redirect https`")
	}
	answer, err := state.ParseAnswer(text)
	if err == nil {
		_, err = health.Unescape(answer.Body)
	}
	if err != nil {
		return fail(at+1, keyword+": "+err.Error())
	}
	o.Answer = answer.String()
	o.NoCase = at > 1
	if _, path := state.SplitPattern(o.Pattern); o.NoCase && path == "" {
		return fail(1, errNoPathForNoCase)
	}
	if err := o.CheckAnswer(); err != nil {
		return fail(at, err)
	}
	return o, nil
}

// publicRoute is the Keyword.public of `route`: an answer shows what its own keyword would.
func publicRoute(words []string, _ bool) []string {
	at := answerAt(words)
	switch {
	case at == 0: // a mistyped answer must not show its body
		isUnknown := func(word string) bool { return word[0] != '/' && !slices.Contains(routeOptions, word) }
		if i := slices.IndexFunc(words[min(2, len(words)):], isUnknown); i >= 0 {
			return showFirst(2+i, words)
		}
	case words[at] == "respond":
		return showFirst(at+2, words)
	}
	return publicURLs(words, false)
}
