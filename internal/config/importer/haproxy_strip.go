package importer

import (
	"regexp"
	"strings"
)

// strip is an action that cuts a prefix off the path.
type strip struct {
	prefix   string
	bare     bool // it also applies to a path that is only the prefix
	midway   bool // it also applies if the prefix ends within a segment
	anywhere bool // it also applies if the prefix is not at the start
	doubles  bool // it leaves two slashes
	loose    bool // it also matches other text: any character for a dot, another case, or the query
}

// stripForms match the usual ways to strip a prefix in haproxy. The groups are the prefix and what
// follows it.
var stripForms = func() (all []*regexp.Regexp) {
	const prefix, slash = `((?:/[\w~.-]+)*)`, `(/|/\?|/\*|\[/\]\?)`
	for _, form := range []string{
		`replace-pathq? \^?` + prefix + slash + `\(\.\*\)\$? /\\1`,
		`replace-pathq? \^?` + prefix + `(\(/\)\?|\(/\|\$\))\(\.\*\)\$? /\\2`,
		`replace-pathq? \^?` + prefix + `\((/?)\.\*\)\$? \\1`,
		`set-(?:path %\[path|uri %\[url),regsub\(\^` + prefix + `(?:` + slash + `,/|,/?),?\)\]`,
		`reqi?rep \^\(\[\^\\? :?\]\*\)\\? ` + prefix + slash + `\(\.\*\) \\1\\? /\\2`,
	} {
		all = append(all, regexp.MustCompile(`^`+form+`$`))
	}
	return all
}()

// readStrip reads a rule that changes the path, and reports whether it cuts a prefix off.
func (r *rule) readStrip(action string, args []string) bool {
	for _, form := range stripForms {
		switch m := form.FindStringSubmatch(action + " " + strings.Join(args, " ")); {
		case m == nil:
		case m[1] == "":
			r.note(needless, "leaves the path as it is")
			return false
		default:
			r.strip = &strip{
				prefix:   m[1],
				bare:     m[2] != "/",
				midway:   m[2] != "/" && m[2] != "(/|$)",
				anywhere: strings.HasPrefix(args[0], "/"),
			}
			r.strip.loose = strings.Contains(m[1], ".") || action == "reqirep" || (action == "replace-pathq" && r.strip.anywhere)
			r.strip.doubles = strings.Contains(args[0], m[1]+",/")
			if r.strip.doubles {
				r.note(missing, "servers now get /x where haproxy sent //x")
			}
			return true
		}
	}
	r.note(blocking, "`route NAME/PATH SERVICE strip` removes a prefix, and `strip PREFIX` replaces it; pen rewrites requests in no other way: let the servers do it")
	return false
}

// cut applies the rule to a request, and returns what the path has lost. exact is false if haproxy
// may change a path that pen leaves as it is.
func (r *rule) cut(q *request) (lost string, exact bool) {
	switch rest, found := strings.CutPrefix(q.path, r.strip.prefix); {
	case found && (strings.HasPrefix(rest, "/") || (rest == "" && r.strip.bare)):
		q.path = "/" + strings.TrimPrefix(rest, "/")
		return r.strip.prefix, !r.strip.doubles
	case found && r.strip.midway, r.strip.anywhere && (strings.Contains(rest, "*") || strings.Contains(rest, r.strip.prefix)):
		r.report(missing, "`strip` removes whole segments from the start of a path, so /apps and /x/app/ stay as they are where /app/ does not")
		return "", false
	}
	return "", !r.strip.loose
}
