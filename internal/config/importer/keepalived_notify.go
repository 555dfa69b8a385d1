package importer

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"pen/internal/config"
	host "pen/internal/host/instance"
	"pen/internal/host/program"
)

// keepalived runs a program for each event, with arguments of its own; pen runs one program for all
// roles, and one for all servers. So the new file names scripts that call the old programs.

// hook is a shell command to run at an event.
type hook struct {
	at             config.Pos
	event, command string
}

// hookRoles maps keepalived's notify keywords to the role for which the program runs; empty: all
// roles.
var hookRoles = map[string]string{"notify_master": "holder", "notify_backup": "standby", "notify_fault": "fault", "notify_stop": "stop", "notify": ""}

// roles pairs pen's roles with their names in keepalived. pen does not report a stop; only the systemd
// unit's ExecStopPost can.
var roles = []struct{ pen, keepalived string }{{"holder", "MASTER"}, {"standby", "BACKUP"}, {"fault", "FAULT"}, {"stop", "STOP"}}

// hook reports whether s is a notify line of an instance or a group, and if so adds its program to the
// setup's hooks.
func (k *keepalived) hook(s *block, kind, name string, priority int) bool {
	only, ok := hookRoles[s.arg(0)]
	if !ok {
		return false
	}
	command, named := k.hookCommand(s)
	if command == "" {
		return true
	}
	k.notifyUsers = append(k.notifyUsers, k.userOf(s, named))
	files, others := program.Files(argvOf(command))
	k.warnUnchecked(s.at, append(files, others...)) // pen sees only the script that calls them
	if only == "" {
		for _, role := range roles {
			k.to.hooks = append(k.to.hooks, hook{
				s.at,
				role.pen,
				command + " " + shellLine(kind, name, role.keepalived, strconv.Itoa(priority)),
			})
		}
	} else {
		k.to.hooks = append(k.to.hooks, hook{s.at, only, command})
	}
	return true
}

// hookCommand returns the command of a notify statement as a line for a shell, or "" after a
// mistake, and the user and group that it names.
func (k *keepalived) hookCommand(s *block) (command string, named []string) {
	k.markTranslated(s.at)
	switch command, named = k.command(s); {
	case command == "":
		k.notes.mistake(s.pos(0), "%s without a program", s.arg(0))
		return "", nil
	case len(named) > 0 && named[0] != "root":
		k.notes.add(missing, s.at, s.arg(0), "the words after the program name a user and a group: arguments belong inside the quotes")
	}
	script, _ := scriptText(programOf(argvOf(command)))
	if mentionsKeepalived(command + "\n" + script) {
		k.notes.add(danger, s.at, s.arg(0), "it refers to keepalived: "+stopsKeepalived)
	}
	if k.mentionsBalancer(command + "\n" + script) {
		k.notes.add(danger, s.at, s.arg(0), "it refers to the old balancer: make sure that it neither starts that one nor stops pen")
	}
	k.warnOfShell(s, command)
	if !needsShell(command) {
		command = shellLine(argvOf(command)...)
	}
	return command, named
}

// notify writes the `notify` line, and the script that calls the old programs for each role.
func (w *writer) notify(hooks []hook) {
	file := w.script("notify", `"$1"`, hooks)
	for _, h := range hooks {
		if h.event == "stop" {
			w.notes.add(missing, h.at, "notify", "pen reports its shutdown as the role standby: for what keepalived ran at its stop, add `ExecStopPost="+file+" stop` with systemctl edit")
		}
	}
}

// notifyServers writes the `notify_servers` line, and the script that calls the old programs for each
// server.
func (w *writer) notifyServers(services []*service) {
	var hooks []hook
	for _, s := range services {
		name := s.name
		if len(services) == 1 { // the file does not name it
			name = "*"
		}
		for i, server := range s.servers {
			for _, h := range server.hooks {
				hooks = append(hooks, hook{h.at, fmt.Sprintf("%s/%d/%s", name, i, h.event), h.command})
			}
		}
	}
	w.script("notify_servers", `"$1/$2/$3"`, hooks)
}

// script writes a keyword with a script of the same name, which runs the hooks whose event matches
// subject. It returns the script's path.
func (w *writer) script(keyword, subject string, hooks []hook) string {
	if len(hooks) == 0 {
		return ""
	}
	lines := []string{"#!/bin/sh", "case " + subject + " in"}
	for i, first := range hooks {
		if slices.ContainsFunc(hooks[:i], func(h hook) bool { return h.event == first.event }) {
			continue
		}
		lines = append(lines, first.event+")")
		for _, h := range hooks[i:] {
			if h.event == first.event {
				lines = append(lines, "    "+h.command)
			}
		}
		lines = append(lines, "    ;;")
	}
	lines = append(lines, "esac")

	file := path.Join(cmp.Or(w.dir, host.ConfigDir), keyword)
	w.add("", line{hooks[0].at, []string{keyword, file}})
	if w.dir != "" {
		w.scripts = append(w.scripts, File{Path: file, Text: []byte(strings.Join(lines, "\n") + "\n"), Script: true})
		return file
	}
	for _, l := range lines {
		w.draft.Comment("", l)
	}
	for _, h := range hooks {
		w.notes.add(missing, h.at, keyword, "save the comment below `"+keyword+"` from #!/bin/sh to esac, without the \"# \" that begins each line, as the executable file "+file+
			" on each node, or import with `--output DIR`")
	}
	return file
}
