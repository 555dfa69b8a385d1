//go:build linux

package process

import (
	"archive/tar"
	"compress/gzip"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// markedLines have a mark in each word that is not public. The patterns of bugreport do not know it.
const markedLines = `service site auth bearer {keys} unless method OPTIONS except /hook/zq@
service site path /hooks deny except /hooks/zq@
service site path /app auth forward sso /check?k=zq@
service site path /upload deny if header Via zq@ zq@
service site header request set X-Origin zq@ zq@
service site header response set X-Build zq@
service site divert header X-Canary zq@ sso
service site health http /up?k=zq@ 200 body zq@
service site health_header X-Probe zq@
service sso health tcp zq@\r\n zq@
service db health_user zq@
service ping respond 200 zq@ zq@
service old redirect to https://new.test/?k=zq@ 302
service site route */ping respond 200 zq@ zq@
service site route */old nocase redirect to https://new.test/?k=zq@ 301
`

// markedMistakes are refused, or are faults.
const markedMistakes = `service site path /a deny except zq@
service site path /a deny except /b/zq@
service site header request X-Origin zq@
service site health http /up?k=zq@ body zq@ zq@
service site no path /upload deny if header Via zq@
service ping divert header X-Canary zq@ sso
service sso path / deny if header Via zq@
`

var secretMark = regexp.MustCompile(`(?i).{0,80}zq\d.{0,40}`)

func TestNothingThatAnybodyMayReadHasASecret(t *testing.T) {
	t.Parallel()
	d, port := place(t), strconv.Itoa(rig.NewPort(t))
	webServer(t, d.backendAddr(0), nil, nil)
	keys := rig.WriteFile(t, d.dir, "keys", "anna 0123456789abcdef0123456789\n")
	marked := func(lines string, round int) string {
		return strings.NewReplacer("{keys}", keys, "@", strconv.Itoa(round)).Replace(lines)
	}
	site := d.expand([]string{`service site
listen {listen}
http
server a {a}
route ping.test ping
route old.test old
service sso
server a {a}
service db
listen ` + d.block.Addr(1, 5432) + `
server a {b}
health postgres
service ping
service old
`})[0]
	file := rig.WriteFile(t, d.dir, "pen.conf", site+marked(markedLines, 1))
	d.start("--web", port, "--data-dir", filepath.Join(d.dir, "data"), "-dd", "-F", file)

	for line := range strings.Lines(marked(markedLines, 2)) {
		if reply := d.ask(strings.TrimSpace(line)); strings.HasPrefix(reply, "error") {
			t.Errorf("%s: %s", line, reply)
		}
	}
	reloads := 0
	reload := func(text string) {
		rig.WriteFile(t, d.dir, "pen.conf", site+text)
		d.Signal(syscall.SIGHUP)
		reloads++
		poll.Until(t, rig.Patience, func() bool { return strings.Count(d.Stderr(), "read again") >= reloads }, d.Stderr)
	}
	reload(marked(markedLines, 3))
	for line := range strings.Lines(marked(markedMistakes, 4)) {
		d.ask(strings.TrimSpace(line))
		reload(marked(markedLines, 3) + line)
	}
	reload(marked(markedLines, 3))
	d.ask("service site header response set X-Build zq5") // so that `diff` has a line
	d.ask("service site health_interval 0.1")
	poll.Until(t, rig.Patience, func() bool { return strings.Contains(d.ask("events 500"), "lacks the expected text") }, func() string { return d.ask("events 500") })

	places := map[string]string{"events": d.ask("events 500"), "doctor": d.ask("doctor"), "log": d.Stderr()}
	for _, path := range []string{"api/v1", "api/v1/events", "api/v1/client/127.0.0.1", "metrics"} {
		a, err := http.Get("http://127.0.0.1:" + port + "/" + path)
		must(t, err)
		text, err := io.ReadAll(a.Body)
		a.Body.Close()
		must(t, err)
		places[path] = string(text)
	}
	formerLog := rig.WriteFile(t, d.dir, "former.log", marked(`msg="settings changed" change="path /a deny except /a/zq@"`, 6))
	places["bugreport"] = bugReportText(t, d, file, formerLog)
	for name, text := range places {
		for _, leak := range secretMark.FindAllString(text, 5) {
			t.Errorf("%s: %s", name, leak)
		}
	}
	for _, name := range []string{"events", "log", "bugreport"} {
		contains(t, name, places[name], "unless method OPTIONS except (hidden)", "auth forward sso /check?(hidden)", "header request set X-Origin (hidden)")
	}
	contains(t, "the settings for their owner", d.ask("config"), "except /hook/zq3")
}

// bugReportText returns the contents of a bug report that includes these files.
func bugReportText(t *testing.T, d *daemon, files ...string) string {
	t.Helper()
	name := filepath.Join(d.dir, "report.tar.gz")
	if out, err := exec.Command(rig.Penctl(t), append([]string{d.control, "bugreport", name}, files...)...).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	f, err := os.Open(name)
	must(t, err)
	defer f.Close()
	unpacked, err := gzip.NewReader(f)
	must(t, err)
	var all strings.Builder
	archive := tar.NewReader(unpacked)
	for head, err := archive.Next(); err == nil; head, err = archive.Next() {
		fmt.Fprintln(&all, head.Name)
		io.Copy(&all, archive)
	}
	return all.String()
}
