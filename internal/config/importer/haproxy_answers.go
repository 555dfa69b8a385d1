package importer

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"pen/internal/config"
	"pen/state"
)

const (
	toHTTPS     = "redirect https"
	forbidden   = "respond 403"
	unavailable = "respond 503"
)

// refusal returns the answer for a decision that leads to no server. Unless a rule gives one, haproxy
// sends 503 in HTTP mode, and closes in TCP mode. Behind a route, a close becomes status 403.
func (f *frontend) refusal(d decision) string {
	switch {
	case d.answer != "":
		return d.answer
	case f.declaresHTTP() || d.by.to.declaresHTTP():
		return unavailable
	}
	return forbidden
}

// isLine reports whether the words are a valid line of a service in pen's configuration.
func isLine(words ...string) bool { return new(config.Draft).Add("trial", words...) == nil }

// answerOptions maps each option of haproxy's `return` and refusing actions to its number of values.
var answerOptions = map[string]int{
	"status": 1, "deny_status": 1, "content-type": 1, "hdr": 2, "realm": 1,
	"string": 1, "lf-string": 1, "file": 1, "lf-file": 1, "errorfile": 1, "errorfiles": 1,
}

// splitCondition returns the arguments of an action, and the words from `if` or `unless` on.
func splitCondition(action string, words []string) (args, condition []string) {
	for i := 0; i < len(words); i++ {
		if words[i] == "if" || words[i] == "unless" {
			return words[:i], words[i:]
		}
		if refuses[action] || action == "return" {
			i += answerOptions[words[i]]
		}
	}
	return words, nil
}

// readResponse sets the rule's answer from the arguments of `return`, or of an action that refuses. It
// always returns true.
func (r *rule) readResponse(action string, args []string) bool {
	status := cmp.Or(map[string]string{"return": "200", "auth": "401", "tarpit": "500"}[action], "403")
	body, realm := "", r.section.name
	for ; len(args) > 0 && len(args) > answerOptions[args[0]]; args = args[1+answerOptions[args[0]]:] {
		switch option, value := args[0], args[answerOptions[args[0]]]; {
		case (option == "status" || option == "deny_status") && isLine("respond", value):
			status = value
		case option == "realm":
			realm = value
		case option == "content-type" && value == "text/plain": // the type of `respond`
		case option == "content-type":
			r.addHeader(state.HeaderSet, "Content-Type", value)
		case option == "hdr" && strings.Contains(value, "%"):
			r.note(missing, "the response lacks its computed header "+args[1]+": add it with `header`")
		case option == "hdr":
			r.addHeader(state.HeaderAdd, args[1], value)
		case (option == "string" || (option == "lf-string" && !strings.Contains(value, "%"))) && isLine("respond", status, escapeText(value)):
			body = " " + escapeText(value)
		case option != "default-errorfiles":
			r.note(missing, "`respond STATUS BODY` sends a short, fixed text: write it there, or let a server send the page")
		}
	}
	switch action {
	case "auth": // this action only asks for a password; the rule's condition checks it
		r.addHeader(state.HeaderSet, "WWW-Authenticate", `Basic realm="`+realm+`"`)
	case "tarpit":
		r.note(missing, "pen refuses at once: slow such clients down with `client_rate`")
	}
	r.answer, r.refuses = "respond "+status+body, action != "return" || status >= "400"
	for _, h := range r.headers {
		r.answer += "\n" + h.String()
	}
	return true
}

// addHeader gives the rule's answer a header with a literal value.
func (r *rule) addHeader(action state.HeaderAction, name, value string) {
	spaced := strings.Join(strings.Fields(value), " ")
	if spaced != strings.TrimSpace(value) {
		r.note(missing, oneSpace)
	}
	h := state.HeaderRule{Response: true, Action: action, Name: name, Value: strings.ReplaceAll(spaced, "$", "$$")}
	if err := h.Check(); err != nil {
		r.note(missing, "the response lacks its header "+name+": "+err.Error())
		return
	}
	r.headers = append(r.headers, headerRule{HeaderRule: h})
}

// answer adds the lines with which the service gives the decision's fixed response.
func (s *service) answer(d decision) {
	for text := range strings.Lines(d.answer) {
		s.say(d.by.at, strings.Fields(text)...)
	}
}

var (
	sameURL   = regexp.MustCompile(`^https://%\[(req\.)?hdr\([Hh]ost\)\]\$path$`)
	slashForm = regexp.MustCompile(`^(?:(?:code (30[12378])|scheme (https?)|prefix /|drop-query|append-slash) )+$`)
	wholePath = regexp.MustCompile(`%(\[(capture\.req\.uri|pathq)\]|HU)$`)
)

// readRedirect reads the arguments of redirect, and reports whether pen can give that answer.
func (r *rule) readRedirect(args []string) bool {
	if m := slashForm.FindStringSubmatch(strings.Join(args, " ") + " "); m != nil && slices.Contains(args, "append-slash") {
		r.slash = &slashRedirect{code: cmp.Or(m[1], "302"), scheme: m[2], keepsQuery: !slices.Contains(args, "drop-query")}
		return true
	}
	to, code, understood := "", "302", len(args)%2 == 0
	for ; len(args) > 1; args = args[2:] {
		switch option, value := args[0], args[1]; {
		case option == "code":
			code = value
		case option == "scheme":
			to = value + "://%[hdr(host)]$path"
		case option == "location" && !strings.Contains(value, "$"):
			if to = value; r.stage == atRequest {
				to = wholePath.ReplaceAllLiteralString(value, "$path")
			}
		case option == "prefix" && !strings.HasSuffix(value, "/"):
			to = value + "$path"
		default:
			understood = false
		}
	}
	switch {
	case strings.HasPrefix(to, "https://%["):
		r.answer = toHTTPS
		if !understood || !sameURL.MatchString(to) {
			r.note(danger, "`redirect https [PORT]` sends clients without TLS to the same URL: let a web server do the rest")
		} else if code != "301" && code != "308" {
			r.note(missing, "`redirect https` answers 301 or 308, which browsers remember; haproxy's code is 302 unless another is named")
		}
	case understood && !strings.Contains(to, "%") && isLine("redirect", "to", to, code):
		r.answer = "redirect to " + to + " " + code
	default:
		r.note(blocking, noAnswer)
	}
	return r.answer != ""
}

// slashRedirect sends a client to its own path, with a slash at the end.
type slashRedirect struct {
	code, scheme string
	keepsQuery   bool
}

// appendSlash returns the `redirect` line for the rule's slashRedirect. It returns "" if q's path has
// a wildcard, since the target of a redirect is fixed.
func (r *rule) appendSlash(q *request) string {
	if strings.ContainsAny(q.path, "*$") {
		r.report(blockingIf(r.slash.scheme == "https" && !q.tls, missing), "pen appends the slash only to the paths that the rule spells out, and serves the others")
		return ""
	}
	if r.slash.keepsQuery || (r.slash.scheme != "" && (r.slash.scheme == "https") != q.tls) {
		r.report(missing, "the redirect now keeps the client's scheme, and drops the query")
	}
	return "redirect to " + strings.TrimSuffix(q.path, "/") + "/ " + r.slash.code
}
