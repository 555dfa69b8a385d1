package checks

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"pen/internal/config"
	"pen/state"
)

// settingKey identifies the setting that a line of a file assigns.
type settingKey struct {
	service, word string
	slot          int    // of a server
	key           string // of a server
}

// assignment is the value that a line gave to a setting, and its position.
type assignment struct {
	config.Pos
	text string
	line *config.Statement
}

// duplicates reports a setting that a file sets twice: the last line wins, and the cause is usually a
// copied line. Setting one server in several lines is fine, and so is overriding `defaults`.
func (c *checkRun) duplicates(statements []config.Statement) {
	own, inherited := map[settingKey]assignment{}, map[settingKey]assignment{}
	reported := map[config.Pos]bool{} // a line of `defaults` has a copy in each service
	given := givenNames(statements)
	for i := range statements {
		s, known := &statements[i], own
		if s.Context != config.InFile || s.AsksValue() || (s.Keyword.Kind != config.KindReplicated && s.Keyword.Kind != config.KindLocal) {
			continue
		}
		if s.Inherited {
			known = inherited
		}
		for at, now := range assignments(s, known, given) {
			before, again := known[at]
			known[at] = now
			if again && !reported[now.Pos] && c.duplicate(at, before, now) {
				reported[now.Pos] = true
				break // one finding per line is enough
			}
		}
	}
}

// duplicate adds a finding if now replaces before by mistake, and reports whether it did. Overriding
// another file across an include is fine, except for servers, listeners and guards.
func (c *checkRun) duplicate(at settingKey, before, now assignment) bool {
	replacesList := (at.key == "acl" || at.word == "client_exempt_acl") && before.text != now.text && before.text != "0"
	guards := replacesList || c.cancelsGuard(before.line, now.line)
	sameFile := before.File == now.File
	if !guards && (before.text == now.text || (!sameFile && at.word != "server" && at.word != "listen" && at.key != "address")) {
		return false
	}
	what, where := at.word, fmt.Sprintf("line %d", before.Line)
	if at.word == "server" {
		what = fmt.Sprintf("server %d %s", at.slot, at.key)
	} else if at.key != "" {
		what += " " + at.key
	} else if now.line.Inherited {
		what = "defaults: " + what
	}
	if !sameFile {
		where = before.Pos.String()
	}
	overridden := before.text
	if at.key == "" { // else it is only the value of a server's key
		overridden = config.Public(overridden)
	}
	text := fmt.Sprintf("%s is set twice, and %q of %s does not count", what, overridden, where)
	switch {
	case at.key == "address" && at.slot == state.None:
		text += ": another server has another name"
	case at.key == "address":
		text += ": another server has another number"
	case at.word == "listen":
		text += ": " + howToListenTwice(before.line, now.line, config.ServiceOrEmpty(c.View, at.service).TLS.Enabled())
	default:
		text += ": " + cmp.Or(now.line.Keyword.WayToHaveBoth, "keep one")
	}
	strict := sameFile && (guards || !now.line.Generated) // a line may be meant to override an included or saved one
	c.findings = append(c.findings, c.finding(strict, now.Pos, config.InService(at.service, text)))
	return true
}

// howToListenTwice returns advice for a service with two listen lines. It does not suggest merging
// their ports if the service has TLS, since one of the ports is usually meant for plain text.
func howToListenTwice(one, other *config.Statement, hasTLS bool) string {
	textA, textB := strings.Join(one.ArgTexts(0), " "), strings.Join(other.ArgTexts(0), " ")
	hostA, portA, okA := one.ListenAddress()
	hostB, portB, okB := other.ListenAddress()
	portsB := textB[strings.LastIndexByte(textB, ':')+1:]
	if okA && okB && portA == portB && (hostA == "::") != (hostB == "::") {
		return fmt.Sprintf("[::] covers IPv4 too, so keep only `listen [::]:%s`", portsB)
	}
	if okA && okB && hostA == hostB && portA != portB && portA*portB != 0 && !hasTLS {
		return fmt.Sprintf("for both ports write `listen %s %s`, or give each a `service` of its own", textA, portsB)
	}
	return "another listener is a service of its own, see `service`"
}

// cancelsGuard reports whether the line before sets up access control or TLS, and the later line now
// replaces that with another value. It compares their operations rather than their texts, since the
// meaning of a relative path depends on its file.
func (c *checkRun) cancelsGuard(before, now *config.Statement) bool {
	if name := before.Keyword.Name; name == "route" || name == "divert" {
		to := c.View.Target(now.Route())
		return to != nil && before.Route().To != to.Name && c.routeRestrictsMore(before.Route(), to)
	}
	if !before.Keyword.Guards {
		return false
	}
	old := c.setsOf(before)
	asks := slices.ContainsFunc(old, func(set state.Set) bool { return set.Value != unset.Get(set.Option) }) ||
		(before.Keyword.Name == "client_acl" && c.hasEntries(before.List())) // list 0 is the default, and may refuse too
	return asks && !slices.Equal(old, c.setsOf(now))
}

// setsOf returns the options that an access or TLS line sets. Such lines need neither a resolver nor
// the time.
func (c *checkRun) setsOf(s *config.Statement) (all []state.Set) {
	ops, _ := s.Ops(context.Background(), nil, c.View, time.Time{}) // the plan has reported an error
	for _, op := range ops {
		if set, ok := op.(state.Set); ok {
			all = append(all, set)
		}
	}
	return all
}

// assignments yields the settings that a statement assigns. If the statement removes a server or a
// service, its settings are deleted from known, so they may be set again. given is from givenNames.
func assignments(s *config.Statement, known map[settingKey]assignment, given map[string]bool) func(func(settingKey, assignment) bool) {
	return func(yield func(settingKey, assignment) bool) {
		switch name := s.Keyword.Name; {
		case s.No && (name == "server" || name == "service"):
			removed := slotAmong(s, known, given)
			for at := range known {
				if (name == "service" && at.service == s.Args[0].Text) ||
					(name == "server" && at.service == s.Service && at.word == name && at.slot == removed) ||
					(name == "server" && at.service == s.Service && at.word == "server "+s.Args[0].Text) {
					delete(known, at)
				}
			}
		case name == "server":
			slot := slotAmong(s, known, given)
			for i := 1; i+1 < len(s.Args); i += 2 {
				at := settingKey{s.Service, name, slot, s.Args[i].Text}
				if slot == state.None {
					at.word += " " + s.Args[0].Text // pen assigns its slot
				}
				if !yield(at, assignment{s.ArgPos(i), s.Args[i+1].Text, s}) {
					return
				}
			}
		case name == "acl", name == "service", s.IsRestriction():
		case s.Keyword.Repeatable && !slices.Contains([]string{"route", "divert", "discover", "health_header"}, name):
		case name == "ssl_option" && s.WhyIgnored() != "":
		case s.No && name == "error_page":
			for _, page := range s.SettingNames() {
				delete(known, settingKey{service: s.Service, word: page})
			}
		default:
			at := settingKey{word: s.Subject()}
			if s.Keyword.PerService {
				at.service = s.Service
			}
			if s.No { // an explicit `no` is intentional
				delete(known, at)
				return
			}
			yield(at, assignment{s.Pos, strings.Join(append([]string{name}, s.ArgTexts(0)...), " "), s})
		}
	}
}

// givenNames returns the names that `server` lines give with the key `name`.
func givenNames(statements []config.Statement) map[string]bool {
	given := map[string]bool{}
	for i := range statements {
		s := &statements[i]
		for j := 1; s.Keyword.Name == "server" && j+1 < len(s.Args); j += 2 {
			if s.Args[j].Text == "name" {
				given[s.Args[j+1].Text] = true
			}
		}
	}
	return given
}

// slotAmong returns the slot of the server that the statement refers to. A server name is looked up in
// the known assignments; an unknown name gives state.None.
func slotAmong(s *config.Statement, known map[settingKey]assignment, given map[string]bool) int {
	if s.Args[0].Int != state.None || !given[s.Args[0].Text] {
		return s.Args[0].Int
	}
	for at, value := range known {
		if at.service == s.Service && at.word == "server" && at.key == "name" && value.text == s.Args[0].Text {
			return at.slot
		}
	}
	return state.None
}

// replacedRestrictions reports each line of a file that a later one would silently replace. A service
// may replace a line of `defaults`.
func (c *checkRun) replacedRestrictions(statements []config.Statement) {
	last := map[position]*config.Statement{}
	for i := range statements {
		s := &statements[i]
		if !s.IsRestriction() || s.Context != config.InFile {
			continue
		}
		at := positionOf(s)
		if old := last[at]; old != nil &&
			!old.No &&
			!s.No &&
			old.Inherited == s.Inherited &&
			!slices.Equal(old.ArgTexts(0), s.ArgTexts(0)) {
			c.errorf(at, "%s is set twice, so the line at %v would not count: keep one", at.word, old.Pos)
		}
		last[at] = s
	}
}
