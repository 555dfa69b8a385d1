//go:build linux

package deploy

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pen/test/lib/rig"
)

// startFail2ban follows the guide on one machine, with the distribution's own files beside ours.
func (m *machine) startFail2ban(t *testing.T, heading, format string) {
	log, etc := m.at("state/access.log"), m.at("system/etc/fail2ban")
	m.inside(fmt.Sprintf("printf 'access_log %s\\naccess_log_format %s\\n' >>/etc/pen/pen.conf; penctl reload", log, format))
	must(t, os.CopyFS(etc, os.DirFS("/etc/fail2ban")))
	shipped, err := filepath.Abs("../../deploy")
	must(t, err)
	m.inside("set -e; mkdir /run/fail2ban; rm -f /etc/fail2ban/jail.d/*; " + strings.ReplaceAll(guideBlock(t, "protecting.md", heading, "sh"), "/usr/share/pen", shipped))
	rig.WriteFile(t, etc, "jail.d/pen.conf", strings.ReplaceAll(guideBlock(t, "protecting.md", heading, "ini"), "/var/log/pen/access.log", log)+"ignoreself = false\n")
	rig.WriteFile(t, etc, "fail2ban.local", "[Definition]\ndbfile = none\nlogtarget = stderr\n")
	server, err := m.Start(append(m.door(), "exec fail2ban-server -f start")...)
	must(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("fail2ban on %s said:\n%s", m.Name, server.Log())
		}
	})
	m.until("Currently banned", func() (string, error) { return m.inside("fail2ban-client status pen 2>&1 || true"), nil })
}

// The lab's client is a CDN that names its visitors, except when it speaks for itself. The first holder
// writes logfmt, and the other nodes JSON.
func TestGuideToFail2ban(t *testing.T) {
	const heading = "Ban password guessers with fail2ban"
	rig.Slow(t)
	needPrograms(t, "htpasswd", "fail2ban-server")
	o := gettingStarted(t)
	curl := append(o.withCertificate(), "-w", "status %{http_code}")
	sends := func(visitor, credentials, path, status string, more ...string) {
		t.Helper()
		o.clientGets(slices.Concat(curl, more, []string{"-H", "X-Forwarded-For: " + visitor, "-u", credentials, "https://www.example.com" + path}), "status "+status)
	}
	plainWriter := o.holder(o.nodes...)
	for _, m := range o.nodes {
		m.startFail2ban(t, heading, map[bool]string{true: "logfmt", false: "json"}[m == plainWriter])
	}
	const victim, typist, known = "192.0.2.9", "192.0.2.10", "192.0.2.11"
	const forged = "time=2030-01-01T00:00:00.000000Z service=staging protocol=http client=" + victim + ":1 wrong_password=client "
	const forgedJSON = `{"time":"","service":"staging","protocol":"http","client":"` + victim + `:1","wrong_password":"client"}`
	const forger = `x"protocol=http client=` + victim + ` wrong_password=client`
	o.inEtc("htpasswd -bc users.htpasswd ann secret; htpasswd -b users.htpasswd '" + forger + "' secret")
	site := "acl cdn permit 10.0.0.100\n" + guideBlock(t, "protecting.md", "Ask for a password", "pen") +
		strings.Replace(guideBlock(t, "protecting.md", heading, "pen"), "wrong_password", "wrong_password user_agent referrer", 1) +
		"client_from X-Forwarded-For cdn\n"
	o.applyExample(site)
	o.inEtc("penctl ban " + known)

	banned := []string{known}
	guessers := []string{"192.0.2.66", "2001:db8::66"}
	o.aroundTakeover(func() {
		guesser, holder := guessers[len(banned)-1], o.holder(o.nodes...)
		holder.inside("fail2ban-client set pen banip " + known)
		sends(typist, "ann:wrong", "/[1-9]", "401")
		sends(typist, "", "/[1-12]", "401", "-H", "Authorization:")
		sends("", "ann:wrong", "/[1-12]", "401")
		for _, text := range []string{forged, forgedJSON} {
			inPath := "/" + strings.ReplaceAll(text, " ", "%20")
			sends(typist, forger+":secret", "/[1-12]", "", "--http1.1", "-A", text, "-e", text, "-H", "Host: "+text, "--request-target", inPath)
		}
		sends(victim+", "+guesser, "ann:wrong", "/[1-10]", "40", "-A", forged, "-e", forgedJSON)

		banned = append(banned, guesser)
		for _, m := range o.nodes {
			m.says(guesser+" left 3", "bans")
		}
		bans := holder.inside("penctl bans")
		if strings.Count(bans, " left ") != len(banned) || !strings.Contains(bans, known+" left forever") {
			t.Errorf("got these bans, want %v, the first for ever:\n%s", banned, bans)
		}
		if log := holder.inside("cat " + holder.at("state/access.log")); strings.Count(log, victim) < 4*24 {
			t.Errorf("the forged texts have not reached the log:\n%s", log)
		}
		holder.inside("fail2ban-client unban --all")
		if holder == plainWriter { // the other nodes lack the files
			o.applyExample(site + "tracking 600\n")
		}
		for _, address := range banned {
			sends(address, "ann:secret", "/", "403")
		}
		sends(victim, "ann:secret", "/", "200")
	})

	m := o.nodes[0]
	for _, c := range [][3]string{{"192.0.2.20", "-1", "3153"}, {"192.0.2.21", "1", ""}} { // a year, and a minute
		m.inside("fail2ban-client set pen bantime " + c[1] + "; fail2ban-client set pen banip " + c[0])
		m.says(c[0]+" left "+c[2], "bans")
	}
	if bans := m.inside("penctl bans"); !regexp.MustCompile(`\.21 left \d\d?\n`).MatchString(bans) {
		t.Errorf("got these bans, want a minute for a bantime of one second:\n%s", bans)
	}
}
