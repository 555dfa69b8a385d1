package importer

import (
	"strconv"
	"strings"

	"pen/internal/config"
)

// keepalived runs a program for each state, with arguments of its own; pen runs one program for all
// roles. So the new file names a script, whose text it has in a comment.

// notifyScript is where the operator is asked to save it.
const notifyScript = "/etc/pen/notify"

// hook is a shell command to run when the node gets a role.
type hook struct {
	at            config.Pos
	role, command string
}

// hookRoles are the words that name a program, with the role for which it runs; none: for all.
var hookRoles = map[string]string{"notify_master": "holder", "notify_backup": "standby", "notify_fault": "fault", "notify": ""}

// roles are those of pen, with their names in keepalived.
var roles = []struct{ pen, keepalived string }{{"holder", "MASTER"}, {"standby", "BACKUP"}, {"fault", "FAULT"}}

// hook takes over a program of an instance or a group, and reports whether s names one.
func (k *keepalived) hook(s *block, kind, name string, priority int) bool {
	only, ok := hookRoles[s.arg(0)]
	if !ok {
		return false
	}
	k.markTranslated(s.at)
	if s.arg(1) == "" {
		k.notes.mistake(s.pos(0), "%s without a program", s.arg(0))
		return true
	}
	for _, role := range roles {
		switch only {
		case role.pen:
			k.to.hooks = append(k.to.hooks, hook{s.at, role.pen, s.arg(1)})
		case "":
			quoted := "'" + strings.ReplaceAll(name, "'", `'\''`) + "'"
			command := strings.Join([]string{s.arg(1), kind, quoted, role.keepalived, strconv.Itoa(priority)}, " ")
			k.to.hooks = append(k.to.hooks, hook{s.at, role.pen, command})
		}
	}
	return true
}

// notify writes the keyword, and the script that calls the programs as keepalived did.
func (w *writer) notify(hooks []hook) {
	if len(hooks) == 0 {
		return
	}
	w.add("", line{hooks[0].at, []string{"notify", notifyScript}})
	w.draft.Comment("", "#!/bin/sh")
	w.draft.Comment("", `case "$1" in`)
	for _, role := range roles {
		w.draft.Comment("", role.pen+")")
		for _, h := range hooks {
			if h.role == role.pen {
				w.draft.Comment("", "    "+h.command)
				w.notes.add(missing, h.at, "notify", "save the comment below `notify`, without the \"# \" that begins each line, as the executable file "+notifyScript+
					" on each node; it runs as the user of pen, without capabilities or sudo")
			}
		}
		w.draft.Comment("", "    ;;")
	}
	w.draft.Comment("", "esac")
}
