package config

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"pen/internal/base/textfmt"
	"pen/state"
)

var shells = []string{"bash", "zsh", "fish"}

// Complete is a completion script for pen and penctl.
func Complete(shell string) (string, error) {
	switch shell {
	case "bash":
		return completeBash(), nil
	case "zsh":
		return completeZsh(), nil
	case "fish":
		return completeFish(), nil
	}
	return "", fmt.Errorf("no completion for shell %q, expected %s", shell, textfmt.Or(shells))
}

// choice is a completion candidate.
type choice struct{ text, help string }

// programOptions are the long options that are not keywords.
var programOptions = []choice{
	{"--check", "say what is wrong with the configuration"},
	{"--offline", "with --check: use nothing of this machine"},
	{"--json", "with --check or --version: for programs"},
	{"--completion", "print a completion script"},
	{"--init", "write the first configuration file, and the key of a cluster"},
	{"--instance", "use the file, state and control socket of the unit pen@NAME"},
	{"--import", "translate files of haproxy and keepalived"},
	{"--output", "with --import: the directory for the new files"},
	{"--genkey", "print a new key for a cluster"},
	{"--release", "take away the addresses that a killed pen has left"},
	{"--takeover", "take the place of the pen whose control socket that is"},
	{"--help", "tell the usage"},
	{"--version", "tell the version"},
}

// worthCompleting reports whether a word is worth proposing.
func worthCompleting(k *Keyword, context Context) bool {
	return k.Contexts&context != 0 && k.Kind != KindUnavailable && k.Kind != KindIgnored
}

// longOptions are all options with two dashes.
func longOptions() []choice {
	all := slices.Clone(programOptions)
	for _, k := range table {
		if !worthCompleting(k, InArgs) || (k.Kind == KindRead && k.Name != "include") {
			continue
		}
		all = append(all, choice{"--" + dashed(k.Name), k.Help})
		if k.Negatable {
			all = append(all, choice{"--no-" + dashed(k.Name), "not: " + k.Help})
		}
	}
	return all
}

// controlKeywords are the commands of the control port.
func controlKeywords() []choice {
	all := []choice{{"no", "turn something off"}}
	for _, k := range table {
		if worthCompleting(k, InControl) {
			all = append(all, choice{k.Name, k.Help})
		}
	}
	return all
}

func noKeywords() []string {
	var all []string
	for _, k := range table {
		if k.Negatable && worthCompleting(k, InControl) {
			all = append(all, k.Name)
		}
	}
	return all
}

func texts(all []choice) []string {
	var words []string
	for _, c := range all {
		words = append(words, c.text)
	}
	return words
}

// enums returns the fixed values of each keyword's first argument, if it has any. Start-only keywords
// take no argument on the control port.
func enums(context Context) map[string][]string {
	all := map[string][]string{}
	for _, k := range table {
		if len(k.Args) == 0 || !worthCompleting(k, context) || (k.StartOnly && context == InControl) {
			continue
		}
		switch a := k.Args[0]; {
		case a.Type == TypePreempt:
			all[k.Name] = []string{"never"}
		case a.Type == TypeCheck:
			all[k.Name] = checkNames()
		case a.Type == TypeEnum && (context == InControl || !a.Optional):
			all[k.Name] = a.Among
		}
	}
	return all
}

// controlValues returns what may follow a word of a command: the enums, a server's states, and the conditions
// of `path` and `auth`.
func controlValues() map[string][]string {
	all := enums(InControl)
	all["reload"] = strings.Fields(lastWords)
	all["state"] = state.ServerStates
	all["if"] = state.ClauseSubjects
	all["unless"] = slices.DeleteFunc(slices.Clone(state.ClauseSubjects), func(subject string) bool { return subject == "header" })
	return all
}

// afterRestriction are the words that may follow the restriction of a `path` or `auth` command.
const afterRestriction = "if unless except"

// lastWords may end an apply, a reload or a rollback. After replace and edit, Anyway is proposed only once
// it has been begun, since it would hide the files.
const lastWords = "check " + Anyway

// beforeName are penctl's options and prefixes that take one value, and may precede the command.
var beforeName = []string{"-o", "-t", "-i", "--instance", "service"}

// beginningWords returns the words that begin a command, so that no other command can follow them.
// A keyword does follow `help`, `service NAME` and `cluster force`.
func beginningWords() []string {
	return slices.DeleteFunc(texts(controlKeywords()), func(word string) bool {
		return word == "help" || word == "service" || word == "cluster"
	})
}

// atCommandFunction returns a function for bash and zsh. Its arguments are the words between penctl
// and the cursor, and it succeeds if a command can begin after them.
func atCommandFunction() string {
	return fmt.Sprintf(`_penctl_at_command() {
	while (($# > 0)); do
		case $1 in
		%s) (($# > 1)) || return 1; shift ;;
		cluster) [[ $2 == force ]] || return 1; shift ;;
		%s) return 1 ;;
		esac
		shift
	done
}
`, strings.Join(beforeName, "|"), strings.Join(beginningWords(), "|"))
}

// fileOptions lists the options after which a file name stands.
func fileOptions() []string {
	all := []string{"--import", "--output"}
	for _, k := range table {
		if worthCompleting(k, InArgs) && len(k.Args) > 0 && k.Args[0].Type == TypePath {
			all = append(all, "--"+dashed(k.Name))
		}
	}
	for _, o := range shortFlags {
		if o.help != "" && (o.arg == "FILE" || o.arg == "DIR") {
			all = append(all, "-"+string(o.letter))
		}
	}
	return all
}

func shortOptions() []choice {
	var all []choice
	for _, o := range shortFlags {
		if o.help != "" {
			all = append(all, choice{"-" + string(o.letter), o.help})
		}
	}
	return all
}

func completeBash() string {
	var b strings.Builder
	b.WriteString("# bash completion for pen and penctl; source it, or put it where bash-completion looks\n")
	b.WriteString("_pen() {\n\tlocal cur=${COMP_WORDS[COMP_CWORD]} prev=${COMP_WORDS[COMP_CWORD-1]}\n\tCOMPREPLY=()\n\tcase $prev in\n")
	fmt.Fprintf(&b, "\t--completion) COMPREPLY=($(compgen -W '%s' -- \"$cur\")); return ;;\n", strings.Join(shells, " "))
	values := enums(InArgs)
	for _, name := range slices.Sorted(maps.Keys(values)) {
		fmt.Fprintf(&b, "\t--%s) COMPREPLY=($(compgen -W '%s' -- \"$cur\")); return ;;\n", dashed(name), strings.Join(values[name], " "))
	}
	fmt.Fprintf(&b, "\t%s) COMPREPLY=($(compgen -f -- \"$cur\")); return ;;\n", strings.Join(fileOptions(), "|"))
	b.WriteString("\tesac\n")
	fmt.Fprintf(&b, "\tif [[ $cur == -* ]]; then\n\t\tCOMPREPLY=($(compgen -W '%s' -- \"$cur\"))\n\telse\n\t\tCOMPREPLY=($(compgen -A hostname -- \"$cur\"))\n\tfi\n}\n",
		strings.Join(append(texts(longOptions()), texts(shortOptions())...), " "))
	b.WriteString(atCommandFunction())
	b.WriteString("_penctl() {\n\tlocal cur=${COMP_WORDS[COMP_CWORD]} prev=${COMP_WORDS[COMP_CWORD-1]} i\n\tCOMPREPLY=()\n\tcase $prev in\n")
	fmt.Fprintf(&b, "\tno) COMPREPLY=($(compgen -W '%s' -- \"$cur\")); return ;;\n", strings.Join(noKeywords(), " "))
	values = controlValues()
	for _, name := range slices.Sorted(maps.Keys(values)) {
		fmt.Fprintf(&b, "\t%s) COMPREPLY=($(compgen -W '%s' -- \"$cur\")); return ;;\n", name, strings.Join(values[name], " "))
	}
	b.WriteString("\tesac\n")
	b.WriteString("\tfor ((i = 1; i < COMP_CWORD; i++)); do\n\t\tcase ${COMP_WORDS[i]} in\n")
	fmt.Fprintf(&b, "\t\tserver) ((COMP_CWORD > i + 1)) && COMPREPLY=($(compgen -W '%s' -- \"$cur\")); return ;;\n", strings.Join(slices.Concat(serverKeys, serverActions), " "))
	fmt.Fprintf(&b, "\t\tpath|auth) [[ ${COMP_WORDS[i]} == path ]] && ((COMP_CWORD == i + 2)) && COMPREPLY=($(compgen -W '%s' -- \"$cur\"))\n", strings.Join(state.RestrictionKeywords, " "))
	fmt.Fprintf(&b, "\t\t\t((COMP_CWORD > i + 2)) && COMPREPLY=($(compgen -W '%s' -- \"$cur\")); return ;;\n", afterRestriction)
	fmt.Fprintf(&b, "\t\tapply) ((COMP_CWORD > i + 1)) && COMPREPLY=($(compgen -W '%s' -- \"$cur\")); return ;;\n", lastWords)
	fmt.Fprintf(&b, "\t\treload|rollback) COMPREPLY=($(compgen -W '%s' -- \"$cur\")); return ;;\n", lastWords)
	fmt.Fprintf(&b, "\t\treplace|edit) [[ $cur == any* ]] && COMPREPLY=($(compgen -f -W %s -- \"$cur\")); return ;;\n", Anyway)
	b.WriteString("\t\tacl) ((COMP_CWORD == i + 2)) && COMPREPLY=($(compgen -W 'permit deny' -- \"$cur\"))\n")
	b.WriteString("\t\t\t[[ $prev == permit || $prev == deny ]] && COMPREPLY=($(compgen -W 'country' -- \"$cur\")); return ;;\n\t\tesac\n\tdone\n")
	b.WriteString("\t_penctl_at_command \"${COMP_WORDS[@]:1:COMP_CWORD-1}\" || return 0\n")
	fmt.Fprintf(&b, "\tCOMPREPLY=($(compgen -W '%s' -- \"$cur\"))\n\tif ((COMP_CWORD == 1)); then\n\t\tCOMPREPLY+=($(compgen -f -- \"$cur\"))\n\tfi\n}\n", strings.Join(texts(controlKeywords()), " "))
	b.WriteString("complete -o default -F _pen pen\ncomplete -o default -F _penctl penctl\n")
	return b.String()
}

func completeZsh() string {
	var b strings.Builder
	b.WriteString("#compdef pen penctl\n# zsh completion for pen and penctl; put it as _pen into a directory of $fpath\n")
	list := func(name string, all []choice) {
		fmt.Fprintf(&b, "\tlocal -a %s=(\n", name)
		for _, c := range all {
			fmt.Fprintf(&b, "\t\t%s\n", quote(strings.ReplaceAll(c.text, ":", `\:`)+":"+c.help))
		}
		b.WriteString("\t)\n")
	}
	b.WriteString("_pen_options() {\n")
	list("options", append(longOptions(), shortOptions()...))
	b.WriteString("\tcase ${words[CURRENT-1]} in\n")
	fmt.Fprintf(&b, "\t--completion) compadd %s; return ;;\n", strings.Join(shells, " "))
	values := enums(InArgs)
	for _, name := range slices.Sorted(maps.Keys(values)) {
		fmt.Fprintf(&b, "\t--%s) compadd %s; return ;;\n", dashed(name), strings.Join(values[name], " "))
	}
	fmt.Fprintf(&b, "\t%s) _files; return ;;\n\tesac\n", strings.Join(fileOptions(), "|"))
	b.WriteString("\tif [[ ${words[CURRENT]} == -* ]]; then\n\t\t_describe option options\n\telse\n\t\t_hosts\n\tfi\n}\n")
	b.WriteString(atCommandFunction())
	b.WriteString("_pen_commands() {\n")
	list("commands", controlKeywords())
	b.WriteString("\tcase ${words[CURRENT-1]} in\n")
	fmt.Fprintf(&b, "\tno) compadd %s; return ;;\n", strings.Join(noKeywords(), " "))
	values = controlValues()
	for _, name := range slices.Sorted(maps.Keys(values)) {
		fmt.Fprintf(&b, "\t%s) compadd %s; return ;;\n", name, strings.Join(values[name], " "))
	}
	b.WriteString("\tesac\n")
	fmt.Fprintf(&b, "\tif (( ${words[(I)server]} > 0 && CURRENT > ${words[(I)server]} + 1 )); then\n\t\tcompadd %s\n\t\treturn\n\tfi\n", strings.Join(slices.Concat(serverKeys, serverActions), " "))
	b.WriteString("\tif (( ${words[(I)acl]} > 0 && CURRENT == ${words[(I)acl]} + 2 )); then\n\t\tcompadd permit deny\n\t\treturn\n\tfi\n")
	fmt.Fprintf(&b, "\tif (( ${words[(I)path]} > 0 && CURRENT == ${words[(I)path]} + 2 )); then\n\t\tcompadd %s\n\t\treturn\n\tfi\n", strings.Join(state.RestrictionKeywords, " "))
	fmt.Fprintf(&b, "\tif (( ${words[(i)path|auth]} + 2 < CURRENT )); then\n\t\tcompadd %s\n\tfi\n", afterRestriction)
	fmt.Fprintf(&b, "\tif (( ${words[(i)apply]} + 1 < CURRENT || ${words[(i)reload|rollback]} < CURRENT )); then\n\t\tcompadd %s\n\t\treturn\n\tfi\n", lastWords)
	fmt.Fprintf(&b, "\tif (( ${words[(i)replace|edit]} < CURRENT )) && [[ ${words[CURRENT]} == any* ]]; then\n\t\tcompadd %s\n\tfi\n", Anyway)
	b.WriteString("\tif ! _penctl_at_command ${words[2,CURRENT-1]}; then\n\t\t_files\n\t\treturn\n\tfi\n")
	b.WriteString("\t_describe command commands\n\tif (( CURRENT == 2 )); then\n\t\t_files\n\tfi\n}\n")
	b.WriteString("_pen() {\n\tif [[ $service == penctl ]]; then\n\t\t_pen_commands\n\telse\n\t\t_pen_options\n\tfi\n}\n")
	b.WriteString("if [[ $funcstack[1] == _pen ]]; then\n\t_pen \"$@\"\nelse\n\tcompdef _pen pen penctl\nfi\n")
	return b.String()
}

func completeFish() string {
	var b strings.Builder
	b.WriteString("# fish completion for pen and penctl; put it into ~/.config/fish/completions/pen.fish\n")
	options := enums(InArgs)
	for _, c := range longOptions() {
		name := strings.TrimPrefix(c.text, "--")
		values := ""
		if k := lookup(strings.ReplaceAll(name, "-", "_"), InArgs); k != nil &&
			len(k.Args) > 0 &&
			!k.Args[0].Optional {
			values = " -r"
			if among := options[k.Name]; among != nil {
				values = " -x -a " + quote(strings.Join(among, " "))
			} else if k.Args[0].Type == TypePath {
				values = " -r -F"
			}
		}
		switch name {
		case "completion":
			values = " -x -a " + quote(strings.Join(shells, " "))
		case "instance":
			values = " -x"
		case "import", "output":
			values = " -r -F"
		}
		fmt.Fprintf(&b, "complete -c pen -l %s%s -d %s\n", name, values, quote(c.help))
	}
	for _, o := range shortFlags {
		if o.help == "" {
			continue
		}
		values := ""
		if o.arg != "" {
			values = " -r"
		}
		fmt.Fprintf(&b, "complete -c pen -s %c%s -d %s\n", o.letter, values, quote(o.help))
	}
	fmt.Fprintf(&b, `function __penctl_at_command
	set -l words (commandline -opc)[2..]
	while set -q words[1]
		switch $words[1]
		case %s
			set -q words[2]; or return 1
			set -e words[1]
		case cluster
			test "$words[2]" = force; or return 1
		case %s
			return 1
		end
		set -e words[1]
	end
	return 0
end
`, strings.Join(beforeName, " "), strings.Join(beginningWords(), " "))
	for _, c := range controlKeywords() {
		fmt.Fprintf(&b, "complete -c penctl -n __penctl_at_command -a %s -d %s\n", c.text, quote(c.help))
	}
	fmt.Fprintf(&b, "complete -c penctl -f -n '__fish_seen_subcommand_from no' -a %s\n", quote(strings.Join(noKeywords(), " ")))
	fmt.Fprintf(&b, "complete -c penctl -f -n '__fish_seen_subcommand_from server; and not __fish_seen_subcommand_from no; and not __fish_prev_arg_in state' -a %s\n", quote(strings.Join(slices.Concat(serverKeys, serverActions), " ")))
	b.WriteString("complete -c penctl -f -n '__fish_seen_subcommand_from acl; and not __fish_seen_subcommand_from no' -a 'permit deny country'\n")
	fmt.Fprintf(&b, "complete -c penctl -f -n '__fish_prev_arg_in state' -a %s\n", quote(strings.Join(state.ServerStates, " ")))
	fmt.Fprintf(&b, "complete -c penctl -n '__fish_seen_subcommand_from path' -a %s\n", quote(strings.Join(state.RestrictionKeywords, " ")))
	fmt.Fprintf(&b, "complete -c penctl -n '__fish_seen_subcommand_from path auth' -a %s\n", quote(afterRestriction))
	fmt.Fprintf(&b, "complete -c penctl -n '__fish_seen_subcommand_from apply reload rollback; and not __fish_prev_arg_in apply' -a %s\n", quote(lastWords))
	fmt.Fprintf(&b, "complete -c penctl -n '__fish_seen_subcommand_from replace edit' -a %s\n", Anyway)
	for _, word := range []string{"if", "unless"} {
		fmt.Fprintf(&b, "complete -c penctl -f -n '__fish_prev_arg_in %s' -a %s\n", word, quote(strings.Join(controlValues()[word], " ")))
	}
	controls := enums(InControl)
	for _, name := range slices.Sorted(maps.Keys(controls)) {
		fmt.Fprintf(&b, "complete -c penctl -n '__fish_seen_subcommand_from %s' -a %s\n", name, quote(strings.Join(controls[name], " ")))
	}
	return b.String()
}

// quote quotes s for bash, zsh and fish.
func quote(s string) string { return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'" }
