//go:build linux

package process

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"pen/internal/admin/facts"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// startWithLines starts pen with a file of these lines, which are separated by "; ".
func (d *daemon) startWithLines(lines string) {
	d.t.Helper()
	d.start("-F", rig.WriteFile(d.t, d.dir, "conf", strings.Join(d.expand(strings.Split(lines, "; ")), "\n")+"\n"))
}

// awaitReply waits until the reply to a command has all of the words.
func (d *daemon) awaitReply(command string, words ...string) {
	d.t.Helper()
	var reply string
	poll.Expect(d.t, rig.Patience, func() bool {
		reply = d.ask(command)
		return !slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(reply, w) })
	}, func() string { return fmt.Sprintf("%s: not all of %q in:\n%s", command, words, reply) })
}

// awaitProblems waits until the services have exactly these problems, each as "SERVICE KIND SERVER".
func (d *daemon) awaitProblems(want ...string) {
	d.t.Helper()
	var got []string
	poll.Until(d.t, rig.Patience, func() bool {
		var n facts.Node
		err := json.Unmarshal([]byte(d.ask("facts")), &n)
		got = nil
		for _, p := range n.Problems {
			if p.Service != "" {
				got = append(got, strings.TrimSpace(p.Service+" "+string(p.Kind)+" "+p.Server))
			}
		}
		slices.Sort(got)
		return err == nil && slices.Equal(got, want)
	}, func() string { return fmt.Sprintf("got the problems %q, want %q", got, want) })
}

func TestAPresumedReplicaIsANote(t *testing.T) {
	t.Parallel()
	d, web := place(t), strconv.Itoa(rig.NewPort(t))
	var roles [2]atomic.Value
	for i, role := range []string{"/primary", "/replica"} {
		roles[i].Store(role)
		d.backend(i)
		webServer(t, d.block.Addr(11+i, 8008), nil, func(r *http.Request) int {
			if roles[i].Load() == r.URL.Path {
				return http.StatusOK
			}
			return http.StatusServiceUnavailable
		})
	}
	const servers = "; health_port 8008; server db1 {a}; server db2 {b}; "
	d.startWithLines("web " + web + "; defaults; health_interval 0.2; health_timeout 9; " +
		"service rw; listen {listen}; single_primary; health http /primary?secret" + servers + "service ro; listen {c}; health http /replica" + servers)
	waits := func(command string, succeeds bool) {
		t.Helper()
		if out, ok := d.penctl(command); ok != succeeds {
			t.Errorf("%s: success is %t, want %t: %s", command, ok, succeeds, out)
		}
	}
	d.awaitReply("facts", `"passes_in":"rw"`, `"passes_in":"ro"`, `"check":"http /primary","check_port":8008`)
	d.awaitProblems()
	d.awaitReply("service rw server db2", "state failed")
	waits("machine db1 state ready wait 20", true)
	waits("machine db2 state ready wait 20", true)
	waits("service rw server db2 state ready wait 20", true)
	t.Run("browser", func(t *testing.T) {
		page, text := newBrowser(t), ""
		page.do("POST", "/url", map[string]string{"url": "http://127.0.0.1:" + web + "/"}, nil)
		poll.Until(t, rig.Patience, func() bool {
			page.look(`return [...document.querySelectorAll("article tr.sound")].map((r) => r.innerText).join()`, &text)
			return text != ""
		}, "the page has no green row")
		contains(t, "the green rows", text, "replica, up in ro", "primary, up in rw")
		page.look(`return $("service-ro").querySelector(".setup").innerText`, &text)
		contains(t, "the service's check", text, "http /replica on port 8008")
	})

	roles[1].Store("dead")
	d.awaitProblems("ro no_server", "ro server_down 1", "rw server_down 1")

	d.ask("service ro no health") // now nothing tells the dead database from a replica
	d.awaitProblems()
	d.awaitReply("doctor", "note: rw: server 1 (db2, ", "a dead database may answer the same")
	waits("machine db2 state ready wait 1", false)
}

func TestAPrimaryHidesNoOtherProgramOnItsMachine(t *testing.T) {
	t.Parallel()
	d := place(t)
	webServer(t, d.backendAddr(0), nil, nil)
	webServer(t, d.block.Addr(11, 8008), nil, func(*http.Request) int { return http.StatusServiceUnavailable })
	d.startWithLines("service db; listen {listen}; health http /primary; server m {a}; service web; listen {c}; health http /; server m " + d.block.Addr(11, 8008))
	d.awaitProblems("web no_server", "web server_down 0")
}

func TestCertificatesThatChecksSee(t *testing.T) {
	t.Parallel()
	d := place(t)
	for i, left := range []time.Duration{-time.Hour, -time.Hour, time.Hour, oneYear} {
		webServer(t, d.backendAddr(i), issue(t, nil, siteName, left).listener, nil)
	}
	d.startWithLines("listen {listen}; health https /; server own " + d.block.Addr(11, 5432) + " health_port 9001; " +
		"server expired {b} health_port 9002; server soon {c}; server valid {d}")
	d.awaitProblems("default server_certificate 0", "default server_certificate 2", "default server_down 1")
	d.awaitReply("doctor", "on port 9001 expired 60 min ago", "expires in 59 min", "its certificate expired on")
	d.ask("health tcp")
	d.awaitProblems()
}

func TestAFailedCheckNamesItsHealthPort(t *testing.T) {
	t.Parallel()
	d := place(t)
	webServer(t, d.backendAddr(0), nil, nil)
	d.startWithLines("listen {listen}; health http /; health_interval 0.2; health_port 9000; server web1 {a}")
	d.awaitReply("doctor", "ago: connection refused\n", "the check goes to health_port 9000", "mend: check that the server listens on port 9000")
}

func TestServersThatNeverAnswerAreANote(t *testing.T) {
	t.Parallel()
	d := place(t)
	webServer(t, d.backendAddr(0), func(l net.Listener) net.Listener { return headerListener{l} }, nil)
	d.startWithLines("listen {listen}; server web1 {a}")
	for range 10 {
		if response, err := http.Get("http://" + d.expand([]string{"{listen}"})[0]); err == nil {
			response.Body.Close()
		}
	}
	d.awaitReply("doctor", "note: default: the servers have sent nothing in 10 connections")
	d.ask("proxy_out v1")
	d.get()
	poll.Expect(t, rig.Patience, func() bool { return !strings.Contains(d.ask("doctor"), "sent nothing") }, func() string {
		return fmt.Sprintf("the note outlasts an answer:\n%s", d.ask("doctor"))
	})
}

func TestClientErrorsAreANote(t *testing.T) {
	t.Parallel()
	d, _ := withServers(t, "http\n", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadRequest) })
	for range 10 {
		d.get()
	}
	d.awaitReply("doctor", "note: default: the servers answered 100 % of 10 requests")
	if report := d.ask("doctor"); strings.Contains("\n"+report, "\ndefault: ") {
		t.Errorf("the service has a problem:\n%s", report)
	}
	top, _ := d.penctl("top")
	contains(t, "top", top, "100 % of the responses were 4xx")
}

func TestRedirectsAreANoteWhereServersShouldAnswer(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		lines  string
		status int
		noted  bool
	}{
		{"server web1 {a}", http.StatusMovedPermanently, true},
		{"server web1 {a}; redirect https", http.StatusOK, true},
		{"server web1 {a}", http.StatusOK, false},
		{"redirect https", http.StatusOK, false},
	} {
		d := place(t)
		webServer(t, d.backendAddr(0), nil, func(*http.Request) int { return c.status })
		d.startWithLines("listen {listen}; http; " + c.lines)
		for range 10 {
			request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, d.expand([]string{"http://{listen}"})[0], nil) // the URL is valid
			response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
			if err != nil {
				t.Fatal(err)
			}
			response.Body.Close()
		}
		d.awaitReply("facts", `"recent":10`)
		if report := d.ask("doctor"); strings.Contains(report, "note: default: 100 % of 10 requests in the last minute got 3xx") != c.noted {
			t.Errorf("%s, status %d: want a note: %t, got\n%s", c.lines, c.status, c.noted, report)
		}
		d.awaitProblems()
	}
}

func TestAPlainCheckOfServersWithTLSIsANote(t *testing.T) {
	t.Parallel()
	const note = "if that port expects TLS, use `health https`"
	d := place(t)
	host, _, _ := net.SplitHostPort(d.backendAddr(0))
	webServer(t, host+":9000", nil, func(*http.Request) int { return http.StatusBadRequest }) // as nginx does at a port for TLS
	d.startWithLines("listen {listen}; health http /; health_interval 0.2; health_port 9000; server web1 {a}")
	if d.awaitReply("doctor", "HTTP 400"); strings.Contains(d.ask("doctor"), note) {
		t.Errorf("a service without ssl_servers has the note:\n%s", d.ask("doctor"))
	}
	d.ask("ssl_servers insecure")
	d.awaitReply("doctor", note)
}

func TestAnUnrecognizedNamePointsToHealthHost(t *testing.T) {
	t.Parallel()
	d := place(t)
	webServer(t, d.backendAddr(0), func(l net.Listener) net.Listener { return tls.NewListener(l, &tls.Config{}) }, nil) // no name has a certificate
	d.startWithLines("listen {listen}; health https /; health_interval 0.2; server web1 {a}")
	d.awaitReply("doctor", "unrecognized name", "mend: set `health_host NAME`")
}

func TestCheckWarnsOfTLSThatOnlyTheCheckHas(t *testing.T) {
	t.Parallel()
	for lines, want := range map[string]bool{
		"http": true, "http; route * b; service b": true, "http; health_port 9443": true,
		"": false, "http; health_port 8008": false, "http; ssl_servers insecure": false,
	} {
		file := rig.WriteFile(t, rig.Dir(t), "conf", strings.ReplaceAll("listen 80; "+lines+"; health https /; server a 127.0.0.1:9443; ", "; ", "\n"))
		out, err := exec.Command(rig.Pen(t), "--check", "--offline", "-F", file).CombinedOutput()
		if err != nil || strings.Contains(string(out), "add `ssl_servers verify`") != want {
			t.Errorf("%q: got %q, %v; want the warning: %t", lines, out, err, want)
		}
	}
}
