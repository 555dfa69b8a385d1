package importer

import (
	"regexp"
	"regexp/syntax"
	"strings"

	"pen/state"
)

// pattern is a text that an acl looks for in a name or a path.
type pattern struct {
	text       string
	start, end bool           // the text is anchored at the start, or at the end
	more       *regexp.Regexp // it must match as well; nil: the text decides
	port       int            // the port that followed the name in the acl; 0: none
	routable   bool           // routes can separate the requests that have the text from the others
	routeless  bool           // it gets no route, and counts only for the names of other patterns
}

func (p *pattern) isIn(text string) bool {
	switch {
	case p.start && p.end:
		return text == p.text
	case p.start:
		return strings.HasPrefix(text, p.text)
	case p.end:
		return strings.HasSuffix(text, p.text)
	}
	return strings.Contains(text, p.text)
}

// matches reports whether the pattern matches a name or a path. The result is maybe if the text has a
// wildcard, and the routes cannot separate the requests that match.
func (p *pattern) matches(text string) truth {
	switch found := p.isIn(text); {
	case !found && p.routable:
		return no
	case found && p.more == nil:
		return yes
	case strings.Contains(text, "*"):
		return maybe
	default:
		return truthOf(found && p.more.MatchString(text))
	}
}

// name returns the name of the route that a pattern for names may need.
func (p *pattern) name() string {
	star := map[bool]string{false: "*"}
	return star[p.start] + p.text + star[p.end]
}

// path returns the path of the route that a pattern for paths may need, with * for any text.
func (p *pattern) path() string {
	rooted := "/" + strings.TrimPrefix(p.text, "/")
	switch {
	case p.start && p.end:
		return rooted
	case p.end:
		return anyPath + p.text
	}
	return rooted + "*"
}

// isRoute reports whether text is the pattern of a route, in its canonical form.
func isRoute(text string) bool {
	canonical, err := state.ParsePattern(text)
	return err == nil && canonical == text
}

// patternsOf turns a value of an acl into patterns, by its match method. The value matches if one of
// the patterns does. It returns nil for a value or a method that it cannot translate.
func patternsOf(method, value string, ignoreCase bool) []pattern {
	switch method {
	case "str", "beg", "end", "sub":
		if !strings.Contains(value, "*") {
			return []pattern{{text: value, start: method == "str" || method == "beg", end: method == "str" || method == "end"}}
		}
	case "dir":
		return regexpPatterns("/"+regexp.QuoteMeta(strings.Trim(value, "/"))+"(/|$)", ignoreCase)
	case "dom":
		return regexpPatterns(`(^|\.)`+regexp.QuoteMeta(strings.Trim(value, "."))+`(\.|$)`, ignoreCase)
	case "reg":
		return regexpPatterns(value, ignoreCase)
	}
	return nil
}

// These stand for the parts of a regular expression that are no literal text.
const (
	atStart  = "\x01"
	atEnd    = "\x02"
	anyText  = "\x03"
	someText = "\x04"
	marks    = atStart + atEnd + anyText + someText
)

// regexpPatterns returns a pattern for each alternative of a regular expression.
func regexpPatterns(expression string, ignoreCase bool) (all []pattern) {
	tree, err := syntax.Parse(expression, syntax.Perl)
	if ignoreCase {
		expression = "(?i)" + expression
	}
	whole, _ := regexp.Compile(expression)
	if err != nil || whole == nil {
		return nil
	}
	for _, text := range alternatives(tree) {
		var p pattern
		text, p.start = strings.CutPrefix(text, atStart)
		text, p.end = strings.CutSuffix(text, atEnd)
		p.start, p.end = p.start && !strings.HasPrefix(text, anyText), p.end && !strings.HasSuffix(text, anyText)
		p.text = strings.Trim(text, anyText)
		switch first := strings.IndexAny(p.text, marks); {
		case first < 0:
		case (p.start && first > 1) || !p.end:
			p.text = p.text[:first]
			p.end = false
			p.more = whole
		default:
			p.text = p.text[strings.LastIndexAny(p.text, marks)+1:]
			p.start = false
			p.more = whole
		}
		all = append(all, p)
	}
	return all
}

const maxAlternatives = 64

// alternatives returns the texts that a regular expression matches, with the constants of marks for
// the parts that are not literal.
func alternatives(re *syntax.Regexp) (all []string) {
	switch re.Op {
	case syntax.OpEmptyMatch:
		all = []string{""}
	case syntax.OpBeginText:
		all = []string{atStart}
	case syntax.OpEndText:
		all = []string{atEnd}
	case syntax.OpLiteral:
		if re.Flags&syntax.FoldCase == 0 && !strings.ContainsAny(string(re.Rune), "*"+marks) {
			all = []string{string(re.Rune)}
		}
	case syntax.OpStar:
		if re.Sub[0].Op == syntax.OpAnyCharNotNL {
			all = []string{anyText}
		}
	case syntax.OpQuest:
		all = append(alternatives(re.Sub[0]), "")
	case syntax.OpAlternate, syntax.OpCapture:
		for _, sub := range re.Sub {
			all = append(all, alternatives(sub)...)
		}
	case syntax.OpConcat:
		all = []string{""}
		for i := 0; i < len(re.Sub) && len(all) <= maxAlternatives; i++ {
			heads, tails := all, alternatives(re.Sub[i])
			all = nil
			for _, head := range heads {
				for _, tail := range tails {
					all = append(all, head+tail)
				}
			}
		}
	}
	if len(all) == 0 || len(all) > maxAlternatives {
		return []string{someText}
	}
	return all
}
