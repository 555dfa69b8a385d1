package importer

import (
	"cmp"
	"regexp"
	"strings"

	"pen/internal/config"
)

const (
	toHTTPS     = "redirect https"
	forbidden   = "respond 403"
	unavailable = "respond 503"
)

// isLine reports whether pen takes the words as a line of a service.
func isLine(words ...string) bool { return new(config.Draft).Add("trial", words...) == nil }

// readResponse reads the arguments of return, and of the actions that refuse.
func (r *rule) readResponse(action string, args []string) bool {
	status := cmp.Or(map[string]string{"return": "200", "tarpit": "500"}[action], "403")
	for i := 0; i < len(args) && action != "auth"; i++ {
		switch option := args[i]; {
		case (option == "status" || option == "deny_status") && i+1 < len(args) && isLine("respond", args[i+1]):
			i++
			status = args[i]
		case option == "content-type":
			i++
		case option != "default-errorfiles":
			r.note(missing, "`respond` sends a status with pen's own text: add headers with `header response set`, or let a server send the page")
		}
	}
	r.answer, r.refuses = "respond "+status, action != "return" || status >= "400"
	return true
}

var (
	sameURL   = regexp.MustCompile(`^https://%\[(req\.)?hdr\([Hh]ost\)\]\$path$`)
	wholePath = regexp.MustCompile(`%(\[(capture\.req\.uri|pathq)\]|HU)$`)
)

// readRedirect reads the arguments of redirect, and reports whether pen can give that answer.
func (r *rule) readRedirect(args []string) bool {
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
		r.note(danger, noAnswer)
	}
	return r.answer != ""
}

var temporary = strings.NewReplacer(" 301", " 302", " 308", " 307")

// answerFor returns the rule's answer. diverted says that it also reaches the requests of a rule that
// is skipped. A site may then redirect to itself, which browsers must not remember.
func (r *rule) answerFor(diverted bool) string {
	if !diverted || !strings.HasPrefix(r.answer, "redirect to") {
		return r.answer
	}
	r.report(danger, "the requests of a skipped use_backend get this redirect too, and may loop, so it is a temporary one: add their routes first")
	return temporary.Replace(r.answer)
}
