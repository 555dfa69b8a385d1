package importer

import (
	"cmp"
	"net/netip"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"

	"pen/internal/host/program"
)

// builtIn is the note for a tracked check that is dropped because it watches the balancer that pen
// replaces. Such a check would fail on all nodes, and leave the addresses without a holder.

const builtIn = "pen releases the address when it fails, or reaches no server or no client"

// isBalancer reports whether pen replaces the program of that name.
func (k *keepalived) isBalancer(name string) bool {
	return name == "pen" || name == "penctl" || (name == "haproxy" && len(k.haproxy) > 0)
}

// namesPen matches pen as a word of its own, but not in a directory, where any script may lie.
var namesPen = regexp.MustCompile(`(^|[^a-z])pen(ctl)?([^a-z/\s]|\b)[^/\s]*(\s|$)`)

// mentionsBalancer reports whether a text names a program that pen replaces.
func (k *keepalived) mentionsBalancer(text string) bool {
	text = strings.ToLower(text)
	return namesPen.MatchString(text) || (len(k.haproxy) > 0 && strings.Contains(text, "haproxy"))
}

var (
	namesKeepalived = regexp.MustCompile(`(?i)\bkeepalived?(\.(service|pid|data|json))?($|[^\w/.-])|keepalived/\w+\.pid|\[k\]eepalive|(stop|kill)[\w \t-]*keep(al|\b)|keepalived[_-](stop|kill)`)
	inertText       = regexp.MustCompile(`(?m)^\s*#.*|/etc/keepalived\b`)
)

// mentionsKeepalived reports whether a script may stop keepalived, or ask for its state.
func mentionsKeepalived(text string) bool {
	return namesKeepalived.MatchString(inertText.ReplaceAllString(text, ""))
}

const stopsKeepalived = "stopping keepalived no longer moves the addresses, so a tracked program must report a failure with `exit 1`"

// processTest matches a command that only asks whether a program runs, and has its name as a group.
var processTest = regexp.MustCompile(`^(?:\S*/)?` +
	`(?:(?:killall|pkill)(?: +-[qx])* +-0|pidof|pgrep|service|systemctl(?: +-q| +--quiet)? +(?:is-active|status))` +
	`(?: +-[qsx]| +--quiet)* +(?:\S*/)?(\w+)(?:\.service| +status| +--quiet)?` +
	`(?: *(?:[12&]?> */dev/null|2>&1))*(?: *&& *exit 0)?(?: *\|\| *exit 1)?$`)

// withoutProcessTest returns a command without its tests of whether the old balancer runs, or nil if
// nothing else is left.
func (k *keepalived) withoutProcessTest(argv []string) []string {
	isTest := func(command string) bool {
		m := processTest.FindStringSubmatch(strings.TrimSpace(command))
		return m != nil && k.isBalancer(m[1])
	}
	shell := len(argv) == 3 && strings.HasSuffix(argv[0], "sh") && argv[1] == "-c"
	switch {
	case isTest(shellLine(argv...)), shell && isTest(argv[2]):
		return nil
	case !shell || strings.ContainsAny(argv[2], "|;'\"()`"):
		return argv
	}
	rest := slices.DeleteFunc(strings.Split(argv[2], "&&"), isTest)
	if len(rest) == 0 {
		return nil
	}
	return []string{argv[0], "-c", strings.TrimSpace(strings.Join(rest, "&&"))}
}

// withoutBalancer returns the command to track for a vrrp_script, or nil, and reports what may
// still depend on the old balancer.
func (k *keepalived) withoutBalancer(b *block, argv []string) []string {
	rest := k.withoutProcessTest(argv)
	if !slices.Equal(rest, argv) {
		k.say(needless, b, b.arg(0), builtIn)
	}
	if rest == nil {
		return nil
	}
	file := programOf(rest)
	script, found := scriptText(file)
	text := strings.Join(rest, " ") + "\n" + script
	switch lost := k.asksLostPage(text); {
	case k.mentionsBalancer(path.Base(rest[0])), lost && onlyAsksNetwork(rest):
		k.notes.add(danger, b.at, b.subject(2), "left out, since it seems to check the old balancer and would fail on all nodes: "+
			"if the addresses depend on anything else that it checks, put that part into `track exec`")
		return nil
	case k.mentionsBalancer(text), lost:
		k.notes.add(danger, b.at, b.subject(2), "it refers to the old balancer: if it fails without that, no node takes the addresses")
	case !found && len(k.haproxy) > 0 && path.IsAbs(file) && !onlyAsksNetwork(rest):
		k.notes.add(danger, b.at, b.subject(2), "the program cannot be read here: if it fails without haproxy, no node takes the addresses; "+stopsKeepalived)
	case !found && !onlyAsksNetwork(rest) && strings.ContainsAny(file, "/."):
		k.notes.add(missing, b.at, b.subject(2), "the program cannot be read here: "+stopsKeepalived)
	}
	if mentionsKeepalived(text) {
		k.notes.add(danger, b.at, b.subject(2), "it refers to keepalived: "+stopsKeepalived)
	}
	return rest
}

// programOf returns the file that does the work of a command, such as the script in `bash FILE`.
func programOf(argv []string) string {
	if files, _ := program.Files(argv); len(files) > 0 {
		return files[len(files)-1]
	}
	return argv[0]
}

// scriptText returns the text of a program, which is empty for a binary. found is false if the file is
// missing or may not be read.
func scriptText(name string) (text string, found bool) {
	if info, err := os.Stat(name); err != nil || !info.Mode().IsRegular() {
		return "", false
	}
	s, err := readSource(name)
	if err != nil {
		return "", !os.IsPermission(err)
	}
	return strings.Join(s.lines, "\n"), true
}

var (
	localTarget = regexp.MustCompile(`(?:(https?)://)?(?:localhost|127\.[\d.]+|\[::1\])(?:[:/ ](\d+))?(/[^\s'";]*)?`)
	boundPort   = regexp.MustCompile(`^\s*bind\s+\S*:(\d+)`)
	ownPage     = regexp.MustCompile(`^\s*(?:monitor-uri|stats\s+uri)\s+(/\S+)`)
)

// asksLostPage reports whether a text names a local port of haproxy that standbys do not serve, or
// a page that haproxy made itself.
func (k *keepalived) asksLostPage(text string) bool {
	ports, pages := k.inHaproxy(boundPort), k.inHaproxy(ownPage)
	return slices.ContainsFunc(localTarget.FindAllStringSubmatch(text, -1), func(m []string) bool {
		port := cmp.Or(m[2], map[string]string{"https": "443"}[m[1]], "80")
		served := func(s *service) bool {
			return strings.HasSuffix(s.listen, ":"+port) && s.hasKeyword("serve_standby") && !k.needsHolder(s)
		}
		return ports[port] && (pages[m[3]] || !slices.ContainsFunc(k.to.services, served))
	})
}

// needsHolder reports whether servers of s reply to the holder, so that verify removes its serve_standby.
func (k *keepalived) needsHolder(s *service) bool {
	source, err := netip.ParseAddr(s.value("source"))
	return k.to.hasAddress(source) || (err != nil && s.hasKeyword("transparent")) ||
		slices.ContainsFunc(s.routes, func(r route) bool { return k.needsHolder(r.to) })
}

// inHaproxy returns the values of a pattern's group in the lines of haproxy's file.
func (k *keepalived) inHaproxy(pattern *regexp.Regexp) map[string]bool {
	values := map[string]bool{}
	for _, s := range k.haproxy {
		for _, l := range s.lines {
			if m := pattern.FindStringSubmatch(l); m != nil {
				values[m[1]] = true
			}
		}
	}
	return values
}
