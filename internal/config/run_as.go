package config

import (
	"fmt"
	"slices"

	"pen/state"
)

// runAsKeyword builds a keyword that names the user of some programs.
func runAsKeyword(name, programs string, field func(*Local) *string) Keyword {
	return asClusterKeyword(Keyword{
		Name: name, Args: []Arg{{Name: "USER", Type: TypeText}}, fileOnly: true,
		Help: "user, such as root, that runs " + programs + " [the user of pen]",
		details: []string{
			"on Linux; pen must be started as root, or under systemd with the drop-in /usr/share/pen/run-as.conf",
			"this line, the programs and cluster must be in the node's own file, not on the command line",
			"only root may be able to write that file, its includes and their directories; the program may also belong to USER",
			"the program starts in /, outside any chroot, with the groups, HOME and USER of that user",
		},
		set: func(s *Statement, l *Local) { setIfGiven(s, func(v Value) { *field(l) = v.Text }) },
		reply: func(_ *Statement, _ *state.View, l *Local) string {
			if *field(l) == "" {
				return ""
			}
			return line(*field(l))
		},
	})
}

// runAs warns of users that run nothing.
func (c *checks) runAs() {
	l := &c.Local
	if c.broken {
		return
	}
	if l.NotifyRunAs != "" && l.Notify == "" {
		c.warnf(position{word: "notify_run_as"}, "notify_run_as has no effect without notify")
	}
	if t := l.Tracking; t.RunAs != "" && len(t.Tracks) > 0 && !slices.ContainsFunc(t.Tracks, func(t Track) bool { return t.Program() != "" }) {
		c.warnf(position{word: "track_run_as"}, "track_run_as has no effect without track exec")
	}
}

// DropInAdvice returns the commands that add one of the installed drop-ins to the systemd unit.
func DropInAdvice(l *Local, file string) string {
	return fmt.Sprintf("mkdir -p %s && ln -s /usr/share/pen/%s %[1]s && systemctl daemon-reload && systemctl restart %[3]s",
		"/etc/systemd/system/"+l.Instance.Unit()+".service.d/", file, l.Instance.Unit())
}
