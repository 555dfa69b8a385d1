package importer

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// tracked is an entry of track_script, track_process or track_interface.
type tracked struct {
	*block
	kind string // the word of the list
}

// pace is how often a script runs, and how many runs change its verdict.
type pace struct{ interval, timeout, rise, fall float64 }

// trackList notes the entries of a list; they are translated when all addresses are known.
func (k *keepalived) trackList(b *block) {
	k.markTranslated(b.at)
	if len(b.inner) == 0 && len(b.words) > 1 {
		k.notes.add(missing, b.at, b.subject(2), "keepalived expects the names between braces, so nothing is tracked")
	}
	for _, entry := range b.inner {
		k.tracked = append(k.tracked, tracked{entry, b.arg(0)})
	}
}

// tracks writes the `track` lines. A failed check without a weight takes a node out, as in pen. One
// with a weight only lowers its priority, so some node always has the addresses.
func (k *keepalived) tracks() {
	var weighted []tracked
	strict := false
	for _, t := range k.tracked {
		definition := k.definition(t)
		if definition == nil {
			k.notes.mistake(t.pos(0), "%s: %q is not defined", t.kind, t.arg(0))
			continue
		}
		k.markTranslated(t.at)
		weight, reverse := weightOf(t.block, definition)
		if reverse {
			k.notes.add(missing, t.at, t.arg(0), "`track` can not prefer a node whose check fails, so this one is left out: track a program that inverts its result")
			continue
		}
		words := k.trackWords(t, definition)
		if words == nil {
			continue
		}
		if !slices.ContainsFunc(k.to.tracks, func(l line) bool { return slices.Equal(l.words[1:], words) }) {
			k.to.tracks = append(k.to.tracks, line{definition.at, append([]string{"track"}, words...)})
		}
		if strict = strict || weight == 0; weight != 0 {
			weighted = append(weighted, t)
		}
	}
	k.trackPace()
	text := "pen has no weights: a node that fails this check always yields the addresses to one that passes"
	if strict {
		text += "; if none passes, no node has them, unless you add `track_all_down serve`"
	} else if len(weighted) > 0 {
		k.to.tracks = append(k.to.tracks, line{weighted[0].at, []string{"track_all_down", "serve"}})
	}
	for _, t := range weighted {
		k.notes.add(missing, t.at, "weight of "+t.arg(0), text)
	}
}

// definition returns the block that an entry names, or nil. An interface is its own.
func (k *keepalived) definition(t tracked) *block {
	section := map[string]string{"track_script": "vrrp_script", "track_process": "vrrp_track_process"}[t.kind]
	if section == "" {
		return t.block
	}
	return k.find(section, t.arg(0))
}

// weightOf returns the weight of an entry, which overrides that of its definition.
func weightOf(entry, definition *block) (weight int, reverse bool) {
	for _, b := range append(slices.Clone(definition.inner), entry) {
		for i, w := range b.words {
			switch {
			case w.quoted:
			case w.text == "weight":
				weight, _ = strconv.Atoi(b.arg(i + 1))
			case w.text == "reverse", w.text == "noreverse":
				reverse = w.text == "reverse"
			}
		}
	}
	return weight, reverse
}

// trackWords returns what follows `track`, or nil if no line is written.
func (k *keepalived) trackWords(t tracked, definition *block) []string {
	switch t.kind {
	case "track_script":
		return k.script(definition)
	case "track_process":
		return k.process(definition)
	}
	if slices.ContainsFunc(k.to.vips, func(v vip) bool { return v.link == t.arg(0) }) {
		k.notes.add(needless, t.at, "track_interface "+t.arg(0), byItself)
		return nil
	}
	return []string{"link", t.arg(0)}
}

// script translates a vrrp_script.
func (k *keepalived) script(b *block) []string {
	command, p := "", pace{interval: 1, rise: 1, fall: 1}
	numbers := map[string]*float64{"interval": &p.interval, "timeout": &p.timeout, "rise": &p.rise, "fall": &p.fall}
	for _, s := range b.inner {
		switch name := s.arg(0); {
		case name == "script":
			command = strings.TrimSpace(strings.Join(k.command(s), " "))
		case numbers[name] != nil:
			*numbers[name] = k.seconds(s)
		case name == "user", name == "init_fail", name == "weight": // see asPen; a node starts as failed
		default:
			k.say(missing, s, s.subject(1), unknownKeepalived)
		}
	}
	if command == "" {
		k.say(missing, b, b.subject(2), "it names no script, so nothing is tracked")
		return nil
	}
	if k.isReplaced(b, command) {
		return nil
	}
	k.markBlockTranslated(b)
	p.timeout = cmp.Or(p.timeout, p.interval)
	k.paces = append(k.paces, p)
	if m := processTest.FindStringSubmatch(command); m != nil {
		return k.runs(b, m[1])
	}
	k.notes.add(missing, b.at, b.subject(2), asPen+", and sees no processes of other users: try it with `runuser -u pen`, or replace it by a check such as `track 80 http /`")
	return execWords(command)
}

const asPen = "the program runs as the user of pen, without capabilities or sudo"

// process translates a vrrp_track_process.
func (k *keepalived) process(b *block) []string {
	name := b.arg(1)
	for _, s := range b.inner {
		switch s.arg(0) {
		case "process":
			name = s.arg(1)
		case "weight":
		default:
			k.say(missing, s, s.subject(1), "the check only asks whether the program runs")
		}
	}
	if k.isReplaced(b, name) {
		return nil
	}
	k.markBlockTranslated(b)
	return k.runs(b, name[strings.LastIndexByte(name, '/')+1:])
}

// These match a command of which a word, without its directories, names haproxy or pen.
var (
	namesHaproxy = regexp.MustCompile(`haproxy[^/\s]*(\s|$)`)
	namesPen     = regexp.MustCompile(`(^|[^a-z])pen(ctl)?([^a-z/\s]|\b)[^/\s]*(\s|$)`)
)

// isReplaced reports whether a check watches the balancer that pen replaces, and notes that.
func (k *keepalived) isReplaced(b *block, command string) bool {
	command = strings.ToLower(command)
	replaced := k.withHaproxy && namesHaproxy.MatchString(command) || namesPen.MatchString(command)
	if replaced {
		k.say(needless, b, b.arg(0), "pen gives the address away when it fails, or reaches no server or no client")
	}
	return replaced
}

// processTest matches a command that only asks whether a process of some name exists.
var processTest = regexp.MustCompile(`^(?:\S*/)?(?:(?:killall|pkill)(?: +-q)? +-0|pidof|pgrep)(?: +-[qsx])* +([\w.][\w.-]*)(?: *(?:[12&]?> */dev/null|2>&1))*(?: *&& *exit 0 *\|\| *exit 1)?$`)

// usualChecks ask well-known programs at their usual port.
var usualChecks = map[string]string{
	"nginx": "80 tcp", "httpd": "80 tcp", "apache2": "80 tcp", "mysqld": "3306 mysql", "mariadbd": "3306 mysql",
	"postgres": "5432 postgres", "postmaster": "5432 postgres", "redis-server": "6379 tcp", "kube-apiserver": "6443 tls", "sshd": "22 tcp",
	"dnsmasq": "53 tcp", "named": "53 tcp", "unbound": "53 tcp", "pihole-FTL": "53 tcp",
}

// runs returns a check for whether a program runs. The unit hides the processes of other users, so
// it asks the program or systemd.
func (k *keepalived) runs(b *block, program string) []string {
	const hidden = "pen sees no processes of other users, so it "
	if check, known := usualChecks[program]; known {
		k.notes.add(missing, b.at, b.subject(2), fmt.Sprintf(hidden+"asks %s with `track %s`: correct that line if it listens elsewhere", program, check))
		return strings.Fields(check)
	}
	k.notes.add(missing, b.at, b.subject(2), fmt.Sprintf(hidden+"asks systemd whether the unit %s is active: correct the name, or better, write `track PORT tcp`", program))
	return execWords("systemctl is-active --quiet " + program)
}

// shellSyntax has the characters for which a command needs a shell.
const shellSyntax = "|&;<>()$`\\\"'*?[~=!"

// execWords returns the words of `track` that run a command.
func execWords(command string) []string {
	argv := strings.Fields(command)
	switch {
	case strings.HasPrefix(command, "</dev/"), strings.HasPrefix(command, "< /dev/"), strings.HasPrefix(command, "[["):
		argv = []string{"/bin/bash", "-c", command}
	case strings.ContainsAny(command, shellSyntax):
		argv = []string{"/bin/sh", "-c", command}
	case !strings.HasPrefix(command, "/"):
		argv = slices.Insert(argv, 0, "/usr/bin/env")
	}
	words := []string{"exec"}
	for _, arg := range argv {
		words = append(words, escapeText(arg))
	}
	return words
}

var inHome = regexp.MustCompile(`(^|[\s'])/(root|home)/`)

// command returns the arguments of a statement that names a program. The first is the command line,
// without the single quotes in which it may stand.
func (k *keepalived) command(s *block) []string {
	if inHome.MatchString(s.text(1)) {
		k.notes.add(missing, s.at, s.arg(0), "the unit hides /root and /home (ProtectHome): move the program, to /usr/local/bin for example")
	}
	var all []string
	for _, w := range s.words[1:] {
		all = append(all, w.text)
	}
	if len(all) == 0 || s.words[1].quoted || !strings.HasPrefix(all[0], "'") {
		return all
	}
	command, rest, closed := strings.Cut(s.text(1)[1:], "'")
	if !closed {
		k.notes.mistake(s.pos(1), "the quote is not closed")
	}
	return append([]string{command}, strings.Fields(rest)...)
}

// trackPace writes the one pace that pen has for all checks. No check gets less time, or fails
// after fewer runs, than before.
func (k *keepalived) trackPace() {
	if len(k.paces) == 0 {
		return
	}
	p, at := k.paces[0], k.to.tracks[0].at
	for _, o := range k.paces {
		if o != k.paces[0] {
			k.notes.add(missing, at, "interval, timeout, rise, fall", "all tracked checks have one pace: the shortest interval, and the greatest of the other values")
		}
		p = pace{min(p.interval, o.interval), max(p.timeout, o.timeout), max(p.rise, o.rise), max(p.fall, o.fall)}
	}
	for _, s := range []struct {
		word  string
		value float64
	}{{"track_interval", p.interval}, {"track_timeout", p.timeout}, {"track_rise", max(p.rise, 1)}, {"track_fall", max(p.fall, 1)}} {
		k.to.tracks = append(k.to.tracks, line{at, []string{s.word, strconv.FormatFloat(s.value, 'f', -1, 64)}})
	}
}
