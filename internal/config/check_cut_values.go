package config

import "strings"

// hashSpellings maps each keyword whose value is free text to advice on how to write a word that begins
// with #, which would otherwise start a comment.
var hashSpellings = map[string]string{
	"respond": `write \x23 for the #`,
	"health":  `write \x23 for the #`,
	"track":   `write \x23 for the #`,
	"header":  "remove the space before it",

	"health_header": "remove the space before it",
}

// cutValues warns about each comment that looks like a part of the value before it, as in
// `color: #fff`.
func (c *checks) cutValues(statements []Statement) {
	warned := map[Pos]bool{} // each service has a copy of the lines of `defaults`
	for i := range statements {
		s := &statements[i]
		spelling := hashSpellings[s.Keyword.Name]
		if at := answerAt(s.texts(0)); s.Keyword.Name == "route" && at > 0 {
			spelling = hashSpellings[s.Args[at].Text]
		}
		if spelling == "" || s.No || s.context != InFile || warned[s.Pos] {
			continue
		}
		words := fields(s.Text, " \t")
		if comment := words[len(withoutComment(words)):]; len(comment) > 0 && strings.Trim(comment[0].text, "#") != "" {
			at := position{word: s.Text}
			c.positions[at], warned[s.Pos] = s.Pos, true
			c.warnf(at, "%s: %.20q begins a comment: if it belongs to the value, %s; otherwise put a space after the #", s.Keyword.Name, comment[0].text, spelling)
		}
	}
}
