package importer

import (
	"cmp"
	"fmt"
	"math"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"pen/internal/config"
	"pen/internal/host/program"
)

// tracked is an entry of track_script, track_process or track_interface.
type tracked struct {
	*block
	kind string    // the list's keyword
	of   *instance // the instance that has the list; nil: a sync group has it

	implied bool // it is the interface of an instance or of an address, and in no list
}

// pace is how often a script runs, and how many runs change its verdict.
type pace struct{ interval, timeout, rise, fall float64 }

// trackList notes the entries of a list; they are translated when all addresses and services are known.
func (k *keepalived) trackList(b *block, of *instance) {
	k.markTranslated(b.at)
	if len(b.inner) == 0 && len(b.words) > 1 {
		k.notes.add(missing, b.at, b.subject(2), "keepalived expects the names between braces, so nothing is tracked")
	}
	for _, entry := range b.inner {
		k.tracked = append(k.tracked, tracked{block: entry, kind: b.arg(0), of: of})
	}
}

// tracks writes the `track` lines. A failed check without a weight takes a node out, as in pen. One
// with a weight only lowers its priority, so some node always has the addresses.
func (k *keepalived) tracks() {
	if !k.to.clustered() {
		return
	}
	var weighted, links []tracked
	strict := false
	for _, t := range k.tracked {
		definition := k.definition(t)
		if definition == nil {
			k.notes.mistake(t.pos(0), "%s: %q is not defined", t.kind, t.arg(0))
			continue
		}
		k.markTranslated(t.at)
		weight, reverse := weightOf(t.block, definition)
		if k.isAddressLink(t) && !reverse {
			links = append(links, t)
			continue
		}
		if weight != 0 && t.kind == "track_script" && k.ignoresWeights(t.of) {
			k.notes.add(missing, t.at, t.arg(0), "left out, since keepalived ignores a script with a weight at priority 255 and in a vrrp_sync_group: add `track exec` if it should count")
			continue
		}
		if reverse {
			k.notes.add(danger, t.at, t.arg(0), "`track` cannot prefer a node whose check fails, so this one is left out: track a program that inverts its result")
			continue
		}
		words := k.trackWords(t, definition)
		if words == nil {
			continue
		}
		k.track(definition.at, words)
		// A failure of the instance's own interface does not count as strict: nodes that have all lost
		// the link between them have no holder anyway.
		between := t.kind == "track_interface" && t.of != nil && t.arg(0) == t.of.link
		if strict = strict || (weight == 0 && !between); weight != 0 {
			weighted = append(weighted, t)
		}
	}
	hasWeights := len(weighted) > 0 || slices.ContainsFunc(links, tracked.hasOwnWeight)
	for _, t := range k.addressLinks(links, hasWeights && !strict) {
		if t.hasOwnWeight() {
			weighted = append(weighted, t)
		}
	}
	k.adviseOnLinks()
	for _, l := range k.to.tracks {
		if l.words[1] == "exec" && len(k.trackUsers) > 0 {
			_, others := program.Files(l.words[2:])
			k.warnUnchecked(l.at, others)
		}
	}
	k.trackPace()
	k.weights(weighted, strict)
	k.to.tracks = slices.Concat(k.to.tracks, k.runAsLine("track_run_as", k.trackUsers), k.runAsLine("notify_run_as", k.notifyUsers))
}

// track writes a `track` line with these words, unless the file has it already.
func (k *keepalived) track(at config.Pos, words []string) {
	if !slices.ContainsFunc(k.to.tracks, func(l line) bool { return slices.Equal(l.words[1:], words) }) {
		k.to.tracks = append(k.to.tracks, line{at, append([]string{"track"}, words...)})
	}
}

// ownerPriority is the VRRP priority of the node that owns the addresses (RFC 5798).
const ownerPriority = 255

// ignoresWeights reports whether the priority of an instance is fixed.
func (k *keepalived) ignoresWeights(i *instance) bool {
	if i == nil {
		return false
	}
	group := k.syncGroupOf(i.arg(1))
	return i.priority == ownerPriority || (group != nil && group.last("sync_group_tracking_weight") == nil && group.last("global_tracking") == nil)
}

// weights reports how the checks with a weight behave differently in pen, and writes `track_all_down
// serve` unless strict is set. strict says that a check without a weight is tracked too.
func (k *keepalived) weights(weighted []tracked, strict bool) {
	level, text := missing, "under keepalived it did so only if the weight exceeds the difference of their priorities"
	if k.to.delay < 0 {
		level, text = danger, "with nopreempt, keepalived left them where they were"
	}
	if strict {
		level, text = danger, "if none passes, no node has them, unless you add `track_all_down serve`"
	} else if len(weighted) > 0 {
		k.to.tracks = append(k.to.tracks, line{weighted[0].at, []string{"track_all_down", "serve"}})
		for _, l := range k.to.tracks {
			if l.words[1] == "link" {
				k.notes.add(missing, l.at, l.words[2], "`track_all_down serve` applies to this link too: a node may keep the addresses while it is down on all nodes")
			}
		}
	}
	if len(k.to.hooks) > 0 {
		text += "; the notify programs see that node as FAULT, not as BACKUP"
	}
	for _, t := range weighted {
		k.notes.add(level, t.at, "weight of "+t.arg(0), "pen has no weights: a node that fails this check always yields the addresses to one that passes; "+text)
	}
}

// definition returns the vrrp_script or vrrp_track_process that an entry names, or nil if there is
// none. For an interface it returns the entry itself.
func (k *keepalived) definition(t tracked) *block {
	section := map[string]string{"track_script": "vrrp_script", "track_process": "vrrp_track_process"}[t.kind]
	if section == "" {
		return t.block
	}
	return k.find(section, t.arg(0))
}

// weightOf returns the weight of a tracked entry. A weight on the entry overrides the weight in its
// definition.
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

// hasOwnWeight reports whether the entry itself has a weight that counts. keepalived ignores a weight
// on the instance's own interface.
func (t tracked) hasOwnWeight() bool {
	weight, _ := weightOf(t.block, t.block)
	return weight != 0 && (t.of == nil || t.arg(0) != t.of.link)
}

// trackWords returns what follows `track`, or nil if no line is written.
func (k *keepalived) trackWords(t tracked, definition *block) []string {
	switch t.kind {
	case "track_script":
		return k.script(definition)
	case "track_process":
		return k.process(definition)
	}
	return []string{"link", t.arg(0)}
}

// script translates a vrrp_script.
func (k *keepalived) script(b *block) []string {
	command, p := "", pace{interval: 1, rise: 1, fall: 1}
	var named []string // user and group
	numbers := map[string]*float64{"interval": &p.interval, "timeout": &p.timeout, "rise": &p.rise, "fall": &p.fall}
	for _, s := range b.inner {
		switch name := s.arg(0); {
		case name == "script":
			var rest []string
			if command, rest = k.command(s); len(rest) > 0 {
				k.notes.add(missing, s.at, name, "the words after the program are left out, as by keepalived: arguments belong inside the quotes")
			}
		case name == "user":
			named = strings.Fields(s.text(1))
		case numbers[name] != nil && s.arg(1) == "0":
			*numbers[name] = 1 // as keepalived corrects it
		case numbers[name] != nil:
			*numbers[name] = k.seconds(s)
		case name == "init_fail", name == "weight": // pen's checks start as failed anyway, and weightOf reads the weight
		default:
			k.say(missing, s, s.subject(1), unknownKeepalived)
		}
	}
	if command == "" {
		k.say(missing, b, b.subject(2), "it names no script, so nothing is tracked")
		return nil
	}
	k.markBlockTranslated(b)
	argv := k.withoutBalancer(b, argvOf(command))
	if argv == nil {
		return nil
	}
	k.warnOfShell(b.last("script"), command)
	if u := k.userOf(b, named); u.user != "root" || !onlyAsksNetwork(argv) {
		k.trackUsers = append(k.trackUsers, u)
	}
	p.timeout = cmp.Or(p.timeout, p.interval)
	k.paces = append(k.paces, p)
	return execWords(argv...)
}

// maxProcessName is how much of a program's name the kernel keeps.
const maxProcessName = 15

// process translates a vrrp_track_process into a call of pgrep. That runs as root, since pen's systemd
// unit hides other users' processes from pen's user.
func (k *keepalived) process(b *block) []string {
	name := b.arg(1)
	if s := b.last("process"); s != nil {
		name = path.Base(s.arg(1))
	}
	if k.isBalancer(name) {
		k.say(needless, b, b.arg(0), builtIn)
		return nil
	}
	for _, s := range b.inner {
		if s.arg(0) != "weight" && (s.arg(0) != "process" || len(s.words) > 2) {
			k.say(danger, s, s.subject(1), "the check only tests whether a process of that name runs")
		}
	}
	k.markBlockTranslated(b)
	k.trackUsers = append(k.trackUsers, runAs{b.at, "root"})
	return execWords("pgrep", "-x", regexp.QuoteMeta(name[:min(len(name), maxProcessName)]))
}

// trackPace writes the timing that all tracked checks share in pen. No check gets less time than
// before, for a run or for a verdict.
func (k *keepalived) trackPace() {
	if len(k.paces) == 0 {
		return
	}
	p, at := pace{interval: k.paces[0].interval, rise: 1, fall: 1}, k.to.tracks[0].at
	for _, o := range k.paces {
		if o != k.paces[0] {
			k.notes.add(missing, at, "interval, timeout, rise, fall", "all tracked checks share their timing: the shortest interval, and the longest of the other times")
		}
		p.interval, p.timeout = min(p.interval, o.interval), max(p.timeout, o.timeout)
	}
	for _, o := range k.paces {
		p.rise = max(p.rise, math.Ceil((o.rise-1)*(o.interval/p.interval))+1)
		p.fall = max(p.fall, math.Ceil((o.fall-1)*(o.interval/p.interval))+1)
	}
	if p.rise > 1 {
		k.notes.add(missing, at, "rise", fmt.Sprintf("`track_rise` also applies at the start, where a node now waits %.4g s before it can take the addresses", (p.rise-1)*p.interval))
	}
	if p.rise > 1 && slices.ContainsFunc(k.to.tracks, line.tracksLink) {
		k.notes.add(missing, at, "rise", fmt.Sprintf("`track_rise` applies to `track link` too, so a node waits up to %.4g s after its carrier returns: "+
			"write `track_rise 1` if a switch's restart must cost less", p.rise*p.interval))
	}
	say := func(word string, value float64) {
		k.to.tracks = append(k.to.tracks, line{at, []string{word, strconv.FormatFloat(value, 'f', -1, 64)}})
	}
	say("track_interval", p.interval)
	say("track_timeout", p.timeout)
	say("track_rise", p.rise)
	say("track_fall", p.fall)
	if p.rise > 1 || p.fall > 1 {
		say("track_fast_interval", p.interval)
	}
}
