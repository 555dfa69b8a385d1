package config

import "strings"

// cutValues warns about each comment that looks like a part of the value before it, as in
// `color: #fff`.
func (c *checkRun) cutValues(statements []Statement) {
	warned := map[Pos]bool{} // each service has a copy of the lines of `defaults`
	for i := range statements {
		s := &statements[i]
		spelling := s.HashSpelling()
		if spelling == "" || s.No || s.Context != InFile || warned[s.Pos] {
			continue
		}
		if _, comment := s.Words(); len(comment) > 0 && strings.Trim(comment[0], "#") != "" {
			warned[s.Pos] = true
			c.warnOfLinef(s, "%s: %.20q begins a comment: if it belongs to the value, %s; otherwise put a space after the #", s.Keyword.Name, comment[0], spelling)
		}
	}
}
