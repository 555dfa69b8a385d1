package importer

import (
	"cmp"
	"os/user"
	"path"
	"regexp"
	"slices"
	"strings"

	"pen/internal/config"
)

// command returns the command line of a statement that names a program, and the words after it.
func (k *keepalived) command(s *block) (command string, rest []string) {
	if !strings.HasPrefix(s.arg(1), "'") || s.words[1].quoted {
		return strings.TrimSpace(s.arg(1)), strings.Fields(s.text(2))
	}
	command, after, closed := strings.Cut(s.text(1)[1:], "'")
	if !closed {
		k.notes.mistake(s.pos(1), "the quote is not closed")
	}
	return strings.TrimSpace(command), strings.Fields(after)
}

var (
	quotedText = regexp.MustCompile(`'([^']*)'|"([^"]*)"|\\(.)`)
	argument   = regexp.MustCompile(`(?:` + quotedText.String() + `|\S)+`)
	// shellSyntax matches a command line that needs a shell. It does not match the ? and & of a URL.
	shellSyntax = regexp.MustCompile("[|<>`$]|&&|[;&](\\s|$)|^(\\w+=|[[(!]|exit\\b)")
	bashSyntax  = regexp.MustCompile(`^(< ?/dev/|\[\[)|&>`)
)

func needsShell(command string) bool {
	return shellSyntax.MatchString(quotedText.ReplaceAllString(command, "_"))
}

// argvOf returns the program and the arguments that run a command line.
func argvOf(command string) []string {
	switch {
	case !needsShell(command):
	case bashSyntax.MatchString(command):
		return []string{"/bin/bash", "-c", command}
	default:
		return []string{"/bin/sh", "-c", command}
	}
	argv := argument.FindAllString(command, -1)
	for i, arg := range argv {
		argv[i] = quotedText.ReplaceAllString(arg, "$1$2$3")
	}
	return argv
}

// warnOfShell reports a command line whose meaning depends on the version of keepalived.
func (k *keepalived) warnOfShell(s *block, command string) {
	if needsShell(command) && !strings.HasPrefix(command, "<") {
		k.notes.add(missing, s.at, s.arg(0), "a shell runs this command now; keepalived 2 passes operators and variables to the program as plain arguments")
	}
}

var plainArgument = regexp.MustCompile(`^[\w./:=@,+-]+$`)

// shellLine quotes arguments for a shell.
func shellLine(argv ...string) string {
	quoted := slices.Clone(argv)
	for i, arg := range argv {
		if !plainArgument.MatchString(arg) {
			quoted[i] = "'" + strings.ReplaceAll(arg, "'", `'\''`) + "'"
		}
	}
	return strings.Join(quoted, " ")
}

// execWords returns the words of `track` that run a program.
func execWords(argv ...string) []string {
	words := []string{"exec"}
	switch {
	case slices.Contains(argv, ""): // a file of pen has no empty words
		argv = []string{"/bin/sh", "-c", shellLine(argv...)}
	case !path.IsAbs(argv[0]):
		words = append(words, "/usr/bin/env")
	}
	for _, arg := range argv {
		words = append(words, escapeText(arg))
	}
	return words
}

var (
	networkClients = words("curl nc ncat dig host nslookup")
	namesFile      = regexp.MustCompile(`(^|[=@])/`)
)

// onlyAsksNetwork reports whether a command is a network client that names no file, and so gives the
// same result for every user.
func onlyAsksNetwork(argv []string) bool {
	return networkClients[path.Base(argv[0])] &&
		!slices.ContainsFunc(argv[1:], func(arg string) bool { return arg != "/dev/null" && namesFile.MatchString(arg) })
}

// runAs is the user under which keepalived runs the program of a line.
type runAs struct {
	at   config.Pos
	user string
}

// defaultScriptUser returns the user that keepalived prefers to root, if this machine has it.
func defaultScriptUser() string {
	if u, err := user.Lookup("keepalived_script"); err == nil {
		return u.Username
	}
	return ""
}

// userOf returns who runs the program of s. named are the user and the group that s gives, if any.
func (k *keepalived) userOf(s *block, named []string) runAs {
	if global := k.find("global_defs", "").last("script_user"); len(named) == 0 && global != nil {
		named = strings.Fields(global.text(1))
	}
	if len(named) == 0 {
		return runAs{s.at, cmp.Or(k.scriptUser, "root")}
	}
	if len(named) > 1 && named[1] != named[0] {
		k.notes.add(missing, s.at, "group "+named[1], "a program runs with the groups of its user: add the user to this group")
	}
	return runAs{s.at, named[0]}
}

// warnUnchecked names programs that run as another user although pen cannot check who may write them.
func (k *keepalived) warnUnchecked(at config.Pos, programs []string) {
	for _, name := range programs {
		k.notes.add(missing, at, name, "pen does not check who can change what runs here: make sure that only root can")
	}
}

// runAsLine returns the keyword's line, with the one user under which pen runs all these programs. It
// chooses root only if all of them ran as root, so that no program gains privileges.
func (k *keepalived) runAsLine(keyword string, all []runAs) []line {
	if len(all) == 0 {
		return nil
	}
	chosen := all[max(0, slices.IndexFunc(all, func(r runAs) bool { return r.user != "root" }))]
	for _, r := range all {
		if r.user != chosen.user {
			k.notes.add(danger, r.at, "user "+r.user, "`"+keyword+"` names one user for all programs, here "+chosen.user+": this program may fail as that user")
		}
	}
	k.notes.add(missing, chosen.at, keyword+" "+chosen.user, "under systemd this needs the drop-in /usr/share/pen/run-as.conf, and only root may be able to change "+
		"the programs; remove the line if they can run as pen's user")
	return []line{{chosen.at, []string{keyword, chosen.user}}}
}
