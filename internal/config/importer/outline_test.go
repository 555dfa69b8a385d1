package importer

import (
	"strings"
	"testing"
)

func TestDangersComeLastAndLeaveALine(t *testing.T) {
	file, notes, complete := translated(t, parseSource(t, "/etc/haproxy.cfg", `listen a
bind :80
server s 10.0.0.1:80
listen b
bind :81
use-server s if { src 10.0.0.9 }
server s 10.0.0.2:80
email-alert to root
description shop
`))
	var levels []string
	for line := range strings.Lines(notes) {
		levels = append(levels, strings.Fields(line)[1])
	}
	if got, want := strings.Join(levels, " "), "warning: note: danger:"; got != want || complete {
		t.Errorf("got %q and complete %v, want %q in\n%s", got, complete, want, notes)
	}
	if want := "listen 81\nUNRESOLVED (traffic) haproxy.cfg:6: use-server: "; !strings.Contains(file, want) || strings.Count(file, "UNRESOLVED") != 1 {
		t.Errorf("want one line, %q, in\n%s", want, file)
	}
}
