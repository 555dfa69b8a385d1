package config

import (
	"strings"
	"testing"
)

func TestCheckOfStandbysAndUsers(t *testing.T) {
	const ownPort = "asks pen's own service default"
	for text, want := range map[string]string{
		"listen *:80\nserve_standby\ntrack 80 http /":      "",
		"listen *:80\ntrack 80 http /":                     ownPort,
		"listen :::80\ntrack [::1]:80 tcp":                 ownPort,
		"listen 127.0.0.1:80\ntrack localhost:80 tcp":      ownPort,
		"listen /run/a\ntrack /run/a http /":               ownPort,
		"listen *:53\nprotocol udp\ntrack 53 dns a.b":      ownPort,
		"listen *:53\nprotocol udp\ntrack 53 tcp":          "",
		"listen *:80\ntrack 192.0.2.1:80 tcp":              "",
		"listen 80\ntrack 80 tcp":                          "", // another program can have that port on loopback
		"listen 127.0.0.1:81\nserve_standby\ntrack 81 tcp": "",
		"listen 80\nserve_standby":                         "only on virtual addresses: use listen *:80",
		"listen 80 90-99\nserve_standby":                   "use listen *:80 90-99",
		"listen *:80\nserve_standby\ntransparent":          "would reply to the holder",
		"listen *:80\nserve_standby\nsource 10.0.0.10":     "would reply to the holder",
		"listen 80\ntrack exec /a\ntrack_run_as root":      "",
		"listen 80\ntrack link a\ntrack_run_as root":       "track_run_as has no effect without track exec",
		"listen 80\nnotify_run_as root":                    "notify_run_as has no effect without notify",
	} {
		got := ""
		for _, f := range checked(t, shop+"server 0 address 10.0.1.1 port 80\n"+text+"\n") {
			if strings.Contains(f.What, "serve_standby") || strings.Contains(f.What, "run_as") || strings.Contains(f.What, "not move") || f.Severity == SeverityError {
				got += f.What
			}
		}
		if !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
