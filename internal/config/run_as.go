package config

import (
	"fmt"

	"pen/state"
)

// runAsKeyword builds a keyword that names the user of some programs.
func runAsKeyword(name, programs string, field func(*Local) *string) Keyword {
	return asClusterKeyword(Keyword{
		Name: name, Args: []Arg{{Name: "USER", Type: TypeText, public: true}}, fileOnly: true,
		Help: "user, such as root, that runs " + programs,
		set:  func(s *Statement, l *Local) { setIfGiven(s, func(v Value) { *field(l) = v.Text }) },
		reply: func(_ *Statement, _ *state.View, l *Local) string {
			if *field(l) == "" {
				return ""
			}
			return line(*field(l))
		},
	})
}

// DropInAdvice returns the commands that add one of the installed drop-ins to the systemd unit.
func DropInAdvice(l *Local, file string) string {
	return fmt.Sprintf("mkdir -p %s && ln -s /usr/share/pen/%s %[1]s && systemctl daemon-reload && systemctl restart %[3]s",
		"/etc/systemd/system/"+l.Instance.Unit()+".service.d/", file, l.Instance.Unit())
}
