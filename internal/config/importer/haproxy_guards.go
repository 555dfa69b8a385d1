package importer

import (
	"fmt"
	"slices"
	"strings"

	"pen/state"
)

// A guard is a `path` or `auth` line for all requests of a service. It stands for a rule that refuses a
// class of requests by their method, a header or their password.
type guard struct {
	by        *rule
	users     string  // the file of `auth basic`; empty: the guard denies
	condition string  // from `if` or `unless` on; may be empty
	exempt    clients // the classes of clients to which it does not apply; empty: none
}

func (g guard) testsHeader() bool { return strings.HasPrefix(g.condition, "if header ") }

// guardsFor returns the guards that refuse those requests of the class q that the rule refuses. ok is false if
// no lines can do that.
func (r *rule) guardsFor(q request) (guards []guard, ok bool) {
	if !r.refuses || !q.reads || (r.stage != atBlock && r.stage != atRequest) {
		return nil, false
	}
	if i := slices.IndexFunc(r.when.tests, func(t *test) bool { return t.users != "" }); i >= 0 {
		return r.passwordGuard(q, r.when.tests[i].users)
	}
	if r.arg(1) == "auth" {
		return nil, false
	}
	if condition, ok := r.methodCondition(q); ok && condition != "" {
		guards = []guard{{by: r, condition: condition}}
	} else {
		guards = r.headerGuards(q)
	}
	if guards != nil && r.answer != forbidden {
		r.report(missing, "the refused requests now get pen's own response, with status 403")
	}
	return guards, guards != nil
}

// passwordGuard is guardsFor for a rule that tests the users of a file.
func (r *rule) passwordGuard(q request, users string) (_ []guard, ok bool) {
	hasOtherUsers := slices.ContainsFunc(r.when.tests, func(t *test) bool { return t.users != "" && t.users != users })
	q.hasUser = true
	q.isUser = true
	if hasOtherUsers || r.when.holds(&q) != no {
		return nil, false
	}
	q.isUser = false
	condition, ok := r.methodCondition(q)
	if !ok {
		return nil, false
	}
	r.report(danger, "pen does not start before "+users+" stands beside the new file: give it a line NAME:HASH for each user "+
		"whom this rule admits, with the hash of `password` in the userlist, or by `htpasswd -B`")
	return []guard{{by: r, users: users, condition: condition}}, true
}

// methodCondition returns the condition for the methods with which q meets the rule, or "" for all methods. ok is
// false if something else decides too, or if no method does.
func (r *rule) methodCondition(q request) (condition string, ok bool) {
	q.method = "any other"
	byDefault := r.when.holds(&q)
	var listed []string
	for _, t := range r.when.tests {
		for _, q.method = range t.methods {
			switch holds := r.when.holds(&q); {
			case holds == maybe:
				return "", false
			case holds != byDefault && !slices.Contains(listed, q.method):
				listed = append(listed, q.method)
			}
		}
	}
	if byDefault == maybe || listed == nil {
		return "", byDefault == yes
	}
	if slices.Contains(listed, "GET") && !slices.Contains(listed, "HEAD") {
		r.report(missing, "`method GET` includes HEAD, which this rule treated differently")
	}
	if byDefault == no {
		return "if method " + strings.Join(listed, " "), true
	}
	switch {
	case slices.Contains(listed, "GET"):
		r.report(danger, "`unless method GET` does not exempt a WebSocket: if the site has one, name its path after `except`")
	case slices.Contains(listed, "OPTIONS") && q.hasUser:
		r.report(missing, "`auth` exempts OPTIONS only as a CORS preflight, which gets no body: give a monitor that sends it a password")
	}
	return "unless method " + strings.Join(listed, " "), true
}

// headerGuards returns the guards for a rule that q meets exactly if it has one of some headers, or else nil.
func (r *rule) headerGuards(q request) (guards []guard) {
	var sufficient []*test
	others := map[*test]bool{}
	for _, t := range r.when.tests {
		if t.header == nil {
			continue
		}
		q.headers = map[*test]bool{t: true}
		switch {
		case r.when.uses(t, true):
			return nil
		case r.when.holds(&q) == yes:
			sufficient = append(sufficient, t)
		default:
			others[t] = true
		}
	}
	q.headers = others
	if r.when.holds(&q) != no {
		return nil
	}
	for _, t := range sufficient {
		for _, condition := range t.header.conditions {
			guards = append(guards, guard{by: r, condition: "if " + condition})
		}
		if t.header.isWider {
			r.report(missing, "`header` ignores letter case, so it also refuses other spellings of these texts")
		}
		for _, file := range t.header.files {
			r.report(missing, "pen reads "+file+" too: keep it, or name a copy; unlike haproxy, pen ends a text at a word that begins with #, "+
				"and drops a final blank and the quotes around a text: write \"bot \" to keep that blank")
		}
	}
	return guards
}

// mergeGuards returns the guards of a service, given the decision for each class of clients. It reports and
// leaves out a guard that would need the client's address as a second condition.
func (f *frontend) mergeGuards(all []decision) (merged []guard) {
	var seen []guard
	for _, d := range all {
		for _, g := range d.guards {
			if slices.Contains(seen, g) {
				continue
			}
			seen = append(seen, g)
			isExempt := func(class int) bool { return !all[class].isRefusal() && !slices.Contains(all[class].guards, g) }
			if f.where(func(class int) bool { return !isExempt(class) }) != "" {
				g.exempt = f.where(isExempt)
			}
			if g.exempt != "" && (g.testsHeader() || (g.users != "" && g.condition != "")) {
				g.by.reportUntestable()
				continue
			}
			merged = append(merged, g)
		}
	}
	return merged
}

// keyOfGuards returns a text that is equal for guards that become the same lines.
func keyOfGuards(guards []guard) string {
	var key strings.Builder
	for _, g := range guards {
		fmt.Fprintln(&key, g.users, g.condition, g.exempt)
	}
	return key.String()
}

// guard adds the lines of the guards to a service.
func (f *frontend) guard(s *service, guards []guard) {
	for i, g := range guards {
		if i >= state.MaxRestrictions {
			g.by.report(blocking, fmt.Sprintf("a service has at most %d path and auth lines, so this rule is left out: "+
				"put the texts for one header into a file, and write `path / deny if header NAME in FILE`", state.MaxRestrictions))
			continue
		}
		text := "path / deny " + g.condition
		switch {
		case g.users == "" && g.exempt != "":
			text = "path / client_acl " + f.listOf(s, g.exempt) + " " + g.condition
		case g.users == "":
		case g.exempt == "":
			text = "auth basic " + g.users + " " + g.condition
		case g.exempt.permit(0): // the list of a condition must refuse the clients that no rule names
			text = "auth basic " + g.users + " if client " + f.listOf(s, f.where(func(class int) bool { return !g.exempt.permit(class) }))
		default:
			text = "auth basic " + g.users + " unless client " + f.listOf(s, g.exempt)
		}
		s.say(g.by.at, strings.Fields(text)...)
	}
}
