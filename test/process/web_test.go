//go:build linux

package process

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"pen/internal/admin/facts"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// browser is a Chromium that a test drives by WebDriver.
type browser struct {
	t       testing.TB
	session string
}

// newBrowser skips the test where there is none. PEN_CI does not ask for one: it is big, and
// TestAPIAgreesWithPenctl compares the same words without.
func newBrowser(t testing.TB, flags ...string) *browser {
	t.Helper()
	chrome, err := exec.LookPath("chromium")
	driver, err2 := exec.LookPath("chromedriver")
	if err != nil || err2 != nil {
		t.Skip("no browser here (apt-get install chromium chromium-driver), so what the page makes of the facts is not looked at; PEN_CI does not ask for it")
	}
	dir, port := rig.Dir(t), strconv.Itoa(rig.NewPort(t))
	cmd := exec.Command(driver, "--port="+port)
	cmd.Env = append(rig.Env(), "HOME="+dir, "TMPDIR="+dir) // what it writes goes with the test
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	group := rig.StartCmd(t, dir, cmd).Pid()
	t.Cleanup(func() { _ = syscall.Kill(-group, syscall.SIGKILL) }) // with a browser that did not end
	args := []string{
		"--headless", "--disable-gpu", "--disable-dev-shm-usage", "--disable-quic", "--no-first-run", "--disable-background-networking",
		"--disable-component-update", "--disable-sync", "--window-size=1280,1000", "--user-data-dir=" + dir + "/profile",
		"--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", // it asks nobody else
	}
	if os.Geteuid() == 0 {
		args = append(args, "--no-sandbox") // it does not start as root otherwise
	}
	options := map[string]any{"binary": chrome, "args": append(args, flags...)}
	b := &browser{t: t, session: "http://127.0.0.1:" + port + "/session"}
	poll.Until(t, rig.Patience, func() bool {
		r, err := http.Get("http://127.0.0.1:" + port + "/status")
		if err == nil {
			r.Body.Close()
		}
		return err == nil
	}, "chromedriver does not answer")
	var made struct{ SessionID string }
	b.do("POST", "", map[string]any{"capabilities": map[string]any{"alwaysMatch": map[string]any{"goog:chromeOptions": options, "acceptInsecureCerts": true}}}, &made)
	b.session += "/" + made.SessionID
	t.Cleanup(func() { b.do("DELETE", "", struct{}{}, nil) })
	return b
}

func (b *browser) do(method, path string, body, value any) {
	b.t.Helper()
	text, err := json.Marshal(body)
	if err != nil {
		b.t.Fatal(err)
	}
	r, err := http.NewRequest(method, b.session+path, bytes.NewReader(text))
	if err != nil {
		b.t.Fatal(err)
	}
	a, err := (&http.Client{Timeout: time.Minute}).Do(r)
	if err != nil {
		b.t.Fatal(err)
	}
	defer a.Body.Close()
	reply, err := io.ReadAll(a.Body)
	if err != nil || a.StatusCode != http.StatusOK {
		b.t.Fatalf("%s %s: %s, %v\n%s", method, path, a.Status, err, reply)
	}
	if err := json.Unmarshal(reply, &struct{ Value any }{value}); err != nil {
		b.t.Fatal(err)
	}
}

// look runs a script in the page.
func (b *browser) look(script string, value any) {
	b.t.Helper()
	b.do("POST", "/execute/sync", map[string]any{"script": script, "args": []any{}}, value)
}

// spans are times that pass between two looks.
var spans = regexp.MustCompile(`\d+ (s|min) ago`)

// threeServers starts a node with a page on a port, and a server that is up, one that is away and
// one that is taken out. It returns what penctl tells of them: a line for each, in cells.
func threeServers(t *testing.T, port string) (listed [][]string) {
	t.Helper()
	d := place(t)
	d.backend(0)
	d.backend(2)
	d.start("--web", port, "-r", "-b", "3600", "{listen}", "{a}", "{b}", "{c}")
	d.fetch(3)
	d.fetch(4)
	d.fetch(5) // one of them has met the server that is not there
	d.ask("server 2 state drain")
	// A client is done before pen has seen it close, and what is compared must not change between
	// two looks.
	poll.Until(t, rig.Patience, func() bool { return strings.Count(d.ask("servers"), " conn 0 ") == 3 }, func() string {
		return fmt.Sprintf("connections stay:\n%s", d.ask("servers"))
	})

	table, err := exec.Command(rig.Penctl(t), "-o", "table", d.control, "servers").CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, table)
	}
	if !strings.Contains(string(table), "connection refused") || !strings.Contains(string(table), "drain") {
		t.Fatalf("too little to compare:\n%s", table)
	}
	for _, line := range strings.Split(strings.TrimSpace(string(table)), "\n")[1:] {
		listed = append(listed, regexp.MustCompile(`  +`).Split(line, -1)) // SERVER ADDRESS STATE CONN ...
	}
	return listed
}

// compareServers compares the number, address, state and connections of each server.
func compareServers(t *testing.T, shown, listed [][]string) {
	t.Helper()
	for i, cells := range listed {
		if len(shown) != len(listed) || spans.ReplaceAllString(strings.Join(shown[i], "|"), "") != spans.ReplaceAllString(strings.Join(cells[:4], "|"), "") {
			t.Errorf("shown is %q, penctl prints %q", shown, cells)
		}
	}
}

// TestAPIAgreesWithPenctl: the same states, in the same words.
func TestAPIAgreesWithPenctl(t *testing.T) {
	t.Parallel()
	port := strconv.Itoa(rig.NewPort(t))
	listed := threeServers(t, port)
	a, err := http.Get("http://127.0.0.1:" + port + "/api/v1")
	if err != nil {
		t.Fatal(err)
	}
	defer a.Body.Close()
	var n facts.Node
	if err := json.NewDecoder(a.Body).Decode(&n); err != nil {
		t.Fatal(err)
	}
	var shown [][]string
	for _, s := range n.Services[0].Servers {
		shown = append(shown, []string{strconv.Itoa(s.Number), cmp.Or(s.Name, s.Address), s.Text, strconv.Itoa(s.Connections)})
	}
	compareServers(t, shown, listed)
}

// TestPageAgreesWithPenctl compares what a browser makes of it, which complains of nothing.
func TestPageAgreesWithPenctl(t *testing.T) {
	t.Parallel()
	page := newBrowser(t)
	port := strconv.Itoa(rig.NewPort(t))
	listed := threeServers(t, port)
	page.do("POST", "/url", map[string]string{"url": "http://127.0.0.1:" + port + "/"}, nil)
	var shown [][]string
	poll.Until(t, rig.Patience, func() bool {
		page.look(`return [...document.querySelectorAll("article tbody tr")].map((r) => {
			const [who, state, connections] = [...r.children].map((c) => c.innerText);
			const [address, number] = who.split("\nserver ");
			return [number, address, state.split("\n")[0], connections];
		})`, &shown)
		return len(shown) == len(listed)
	}, func() string { return fmt.Sprintf("the page shows %q", shown) })
	compareServers(t, shown, listed)
	var row, code string
	page.look(`return document.querySelector("article td.how").innerText`, &row)
	contains(t, "a server's state", row, "not checked")
	page.look(`return document.querySelector("article td.how .state").className`, &row)
	contains(t, "the colour of a server without a check", row, "unchecked")
	page.look(`return document.querySelector("#rows tr").innerText`, &row)
	contains(t, "the service's row", row, "served by 1 of 3 servers", ": no check", ": failed", ": drain")
	page.look(`const e = el("p", "");
		showAdvice(e, {fix: "on a: systemctl status pen; penctl cluster diff a shows it, then penctl reload on each"});
		return [...e.children].map((c) => c.textContent).join("|")`, &code)
	if want := "systemctl status pen|penctl cluster diff a|penctl reload"; code != want {
		t.Errorf("set as code: %q, want %q", code, want)
	}
	var errors []any
	page.do("POST", "/se/log", map[string]string{"type": "browser"}, &errors)
	if len(errors) > 0 {
		t.Errorf("the browser complains: %v", errors)
	}
}

func TestPageShowsWhatWasApplied(t *testing.T) {
	t.Parallel()
	d, port, name := place(t), strconv.Itoa(rig.NewPort(t)), strings.Repeat("web", 20)
	d.control = filepath.Join(d.dir, "ctl")
	d.start("--web", port, "--stored-config", "--data-dir", filepath.Join(d.dir, "data"))
	site := rig.WriteFile(t, d.dir, "site.conf", "listen "+d.block.Listen()+"\nhttp\nhealth tcp\nserver "+name+" "+d.backendAddr(0)+`
route */admin closed
route old.test moved
route */ping respond 200 ok
service closed
respond 403
service moved
redirect to https://new.test 301
`)
	if out, err := exec.Command(rig.Penctl(t), d.control, "apply", site).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	var n facts.Node
	if err := json.Unmarshal([]byte(d.ask("facts")), &n); err != nil {
		t.Fatal(err)
	}
	if got, want := n.Services[0].RouteStatuses, map[string]int{"*/admin": 403, "*/ping": 200, "old.test": 301}; !maps.Equal(got, want) {
		t.Errorf("statuses of the routes: got %v, want %v", got, want)
	}

	t.Run("browser", func(t *testing.T) {
		page := newBrowser(t)
		page.do("POST", "/url", map[string]string{"url": "http://127.0.0.1:" + port + "/"}, nil)
		var text string
		poll.Until(t, rig.Patience, func() bool {
			page.look(`return $("now").innerText + $("services").innerText`, &text)
			return strings.Contains(text, "server "+name+" (") // is down
		}, func() string { return fmt.Sprintf("no problem names the server:\n%s", text) })
		contains(t, "the page", text, "Revision 1, made by "+n.Revision.By, "closed (status 403)", "moved (status 301)", "*/ping → status 200")
		page.look(`return byName("server 0 state leave, server 0 `+name+` (a), server 0 is (b), server 0.1, server 7", "default")`, &text)
		if want := strings.ReplaceAll("server N state leave, server N (a), server N is (b), server 0.1, server 7", "N", name); text != want {
			t.Errorf("got %q, want %q", text, want)
		}
		var overflows bool
		page.look(`const e = document.querySelector("article td.who"); return e.scrollWidth > e.clientWidth`, &overflows)
		if overflows {
			t.Error("a long name runs out of its cell")
		}
	})
}

// Anybody may be able to read the page, so it must not tell how to get round a protection.
func TestPageShowsPortsAndProtectedPaths(t *testing.T) {
	t.Parallel()
	d, port, further := place(t), strconv.Itoa(rig.NewPort(t)), strconv.Itoa(rig.NewPort(t))
	d.start("--web", port, "-F", rig.WriteFile(t, d.dir, "site.conf", "listen "+d.block.Listen()+" "+further+`
http
health http /alive
server a `+d.backendAddr(0)+`
server b `+d.backendAddr(1)+`
acl secret-list permit 192.0.2.0/24
path /.git deny
path /staff client_acl secret-list
path /login request_rate 10/60
path /upload deny if header Via secret
path /upload deny if header Via in `+rig.WriteFile(t, d.dir, "secret-texts", "a")+`
path /wiki deny unless client secret-list
path /api auth bearer `+rig.WriteFile(t, d.dir, "secret-keys", "secret secret-0123456789")+` unless method OPTIONS
auth basic `+rig.WriteFile(t, d.dir, "secret-users", "")+` except /secret-hook /api
`))
	reply := d.ask("facts")
	var n facts.Node
	if err := json.Unmarshal([]byte(reply), &n); err != nil {
		t.Fatal(err)
	}
	want := []facts.ProtectedPath{
		{Path: "/", Access: facts.PathSignIn, HasExceptions: true},
		{Path: "/.git", Access: facts.PathClosed},
		{Path: "/api", Access: facts.PathKey, Condition: "unless method OPTIONS"},
		{Path: "/staff", Access: facts.PathListedClients},
		{Path: "/upload", Access: facts.PathClosed, Condition: "if header Via"},
		{Path: "/wiki", Access: facts.PathClosed, Condition: "unless client"},
	}
	if got := n.Services[0].ProtectedPaths; !slices.Equal(got, want) || strings.Contains(reply, "secret") {
		t.Errorf("got %v, want %v and no secret, in\n%s", got, want, reply)
	}

	t.Run("browser", func(t *testing.T) {
		page := newBrowser(t)
		page.do("POST", "/url", map[string]string{"url": "http://127.0.0.1:" + port + "/"}, nil)
		var text string
		poll.Until(t, rig.Patience, func() bool {
			page.look(`return $("services").innerText`, &text)
			return strings.Contains(text, "Paths")
		}, func() string { return "the page has no paths:\n" + text })
		contains(t, "the page", text, ", "+further+" http", "all paths: needs a sign-in", "/.git: closed", "/staff: listed clients only")
		contains(t, "the page", text, "/api: needs a key unless method OPTIONS", "/upload: closed depending on the header Via", "/wiki: closed unless the client is listed")
		if strings.Count(text, "http /alive") != 1 || strings.Contains(text, "not checked") {
			t.Errorf("want the check named once, and both servers checked:\n%s", text)
		}
	})
}

// TestWebAnswersPrograms asks all that is beside the page, and acts.
func TestWebAnswersPrograms(t *testing.T) {
	t.Parallel()
	d := place(t)
	d.backend(0)
	port := strconv.Itoa(rig.NewPort(t))
	const token = "0123456789abcdef0123"
	if err := os.WriteFile(d.dir+"/tokens", []byte("oncall operate "+token+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	d.start("--web", port, "--control-tokens", "{dir}/tokens", "--control-anonymous", "all", "{listen}", "{a}", "{b}")
	at := "http://127.0.0.1:" + port
	get := func(path string) string {
		t.Helper()
		r, err := http.Get(at + path)
		if err != nil {
			t.Fatal(err)
		}
		defer r.Body.Close()
		b, err := io.ReadAll(r.Body)
		if err != nil || r.StatusCode != http.StatusOK {
			t.Errorf("%s: %s, %v", path, r.Status, err)
		}
		return string(b)
	}
	contains(t, "healthz", get("/healthz"), "ok")
	contains(t, "readyz", get("/readyz"), "ready")
	contains(t, "holder", get("/holder"), "stands alone")
	contains(t, "metrics", get("/metrics"), "pen_build_info", "pen_web_answers_total")
	contains(t, "client", get("/api/v1/client/127.0.0.9"), `"client":"127.0.0.9"`, "not known", "would get server")
	act := func(path string, a facts.Action) string {
		t.Helper()
		body, _ := json.Marshal(a)
		r, err := http.NewRequest(http.MethodPost, at+path, bytes.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Authorization", "Bearer "+token)
		r.Header.Set("Content-Type", "application/json")
		a2, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer a2.Body.Close()
		b, _ := io.ReadAll(a2.Body)
		return string(b)
	}
	for _, tt := range []struct {
		do           facts.Action
		says, server string
	}{
		{facts.Action{Do: "drain", Service: "default", Server: new(1)}, "gets no new clients; known clients still get it", "state drain"},
		{facts.Action{Do: "leave", Service: "default", Server: new(0)}, "the only server of default that gets clients now", "state leave"},
		{facts.Action{Do: "ready", Service: "default", Server: new(0)}, "gets clients again", "state up"},
		{facts.Action{Do: "out", Service: "default", Server: new(0), Seconds: 3600}, "no new clients for 60 min", "state out until 20"},
		{facts.Action{Do: "ready", Service: "default", Server: new(0)}, "gets clients again", "state up"},
	} {
		before := d.ask("server " + strconv.Itoa(*tt.do.Server))
		contains(t, "preview", act("/api/v1/preview", tt.do), tt.says)
		if now := d.ask("server " + strconv.Itoa(*tt.do.Server)); now != before {
			t.Errorf("a preview of %+v did something: %s", tt.do, now)
		}
		if said := act("/api/v1/act", tt.do); strings.Contains(said, "error") {
			t.Errorf("%+v: %s", tt.do, said)
		}
		contains(t, fmt.Sprint(tt.do), d.ask("server "+strconv.Itoa(*tt.do.Server)), tt.server)
	}
	for _, a := range []facts.Action{
		{Do: "transfer"},
		{Do: "exit"},
		{Do: "drain", Service: "default", Server: new(7)},
		{Do: "drain", Service: "default server 0 state drain\n", Server: new(1)},
		{Do: "out", Service: "default", Server: new(0)},
		{Do: "maint", Service: "default"},
	} {
		contains(t, fmt.Sprintf("%+v", a), act("/api/v1/act", a), "error")
	}
	d.ask("http")
	d.ask("balance hash path")
	contains(t, "preview with a key", act("/api/v1/preview", facts.Action{Do: "drain", Service: "default", Server: new(0)}), "its keys move")
}

// TestReloadMovesWeb: the page moves with its file, new tokens count, and what can not be read
// changes nothing.
func TestReloadMovesWeb(t *testing.T) {
	t.Parallel()
	d := place(t)
	at := func(n int) string { return d.block.Addr(n, 8081) }
	tokens := d.dir + "/tokens"
	write := func(web, token string) string {
		if err := os.WriteFile(tokens, []byte("oncall operate "+token+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		return rig.WriteFile(t, d.dir, "conf", "web "+web+"\ncontrol_tokens "+tokens+"\ncontrol_anonymous all\n")
	}
	may := func(web, token string) bool {
		t.Helper()
		r, err := http.NewRequest(http.MethodPost, "http://"+web+"/api/v1/token", nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Authorization", "Bearer "+token)
		a, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		a.Body.Close()
		return a.StatusCode == http.StatusOK
	}
	const first, second = "11111111111111111111", "22222222222222222222"
	conf := write(at(1), first)
	d.Process = rig.Start(t, d.dir, rig.Pen(t), append(rig.AsRoot("-f", "-F", conf, "-C", d.control), d.expand([]string{"{listen}", "{a}"})...)...)
	d.answers()
	if !may(at(1), first) || may(at(1), second) {
		t.Error("the first token does not count, or another one does")
	}
	write(at(1), second)
	if got := d.ask("reload"); got != "" {
		t.Errorf("reload says %q", got)
	}
	if may(at(1), first) || !may(at(1), second) {
		t.Error("the second token does not count, or the first still does")
	}
	write(at(1), "short")
	contains(t, "reload", d.ask("reload"), "less than 20 characters", "the previous tokens stay in use")
	if !may(at(1), second) {
		t.Error("a mistake in the file has changed something")
	}
	write(at(2), second)
	if got := d.ask("reload"); got != "" {
		t.Errorf("reload says %q", got)
	}
	if !may(at(2), second) {
		t.Error("it has not moved")
	}
}
