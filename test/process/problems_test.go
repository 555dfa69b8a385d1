//go:build linux

package process

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"pen/internal/admin/facts"
	"pen/internal/admin/history"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

func getJSON(t *testing.T, url string, into any) {
	t.Helper()
	a, err := http.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer a.Body.Close()
	if err := json.NewDecoder(a.Body).Decode(into); err != nil {
		t.Fatal(err)
	}
}

// withServers starts a node with a server for each handler, and returns the address of its page.
func withServers(t *testing.T, settings string, handlers ...http.HandlerFunc) (d *daemon, web string) {
	t.Helper()
	d, web = place(t), "127.0.0.1:"+strconv.Itoa(rig.NewPort(t))
	args := []string{"-F", rig.WriteFile(t, d.dir, "conf", settings), "--web", web, "-r", "{listen}"}
	for i, h := range handlers {
		server := &http.Server{Addr: d.backendAddr(i), Handler: h}
		l, err := net.Listen("tcp", server.Addr)
		if err != nil {
			t.Fatal(err)
		}
		go func() { _ = server.Serve(l) }() // until Close
		t.Cleanup(func() { server.Close() })
		args = append(args, server.Addr)
	}
	d.start(args...)
	return d, web
}

// get fetches a page through the service on a new connection, and returns the status.
func (d *daemon) get() int {
	d.t.Helper()
	a, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true}}).Get("http://" + d.expand([]string{"{listen}"})[0] + "/")
	if err != nil {
		d.t.Fatal(err)
	}
	a.Body.Close()
	return a.StatusCode
}

// listedEverywhere waits for a problem in the API, and expects it in top, doctor and the metrics.
func listedEverywhere(t *testing.T, d *daemon, web string, kind facts.Kind, level facts.Level, text string) {
	t.Helper()
	var n facts.Node
	poll.Until(t, rig.Patience, func() bool {
		getJSON(t, "http://"+web+"/api/v1", &n)
		return slices.ContainsFunc(n.Problems, func(p facts.Problem) bool {
			return p.Kind == kind && p.Level() == level && strings.Contains(p.Text, text)
		})
	}, func() string { return fmt.Sprintf("no %s %s %q among %+v", level, kind, text, n.Problems) })
	top, err := exec.Command(rig.Penctl(t), d.control, "top").CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, top)
	}
	contains(t, "top", string(top), "! default: ", text)
	report, err := exec.Command(rig.Penctl(t), d.control, "doctor").CombinedOutput()
	if _, failed := errors.AsType[*exec.ExitError](err); !failed {
		t.Errorf("doctor ends with %v, want a status other than 0", err)
	}
	contains(t, "doctor", string(report), text)
	if got := value(t, scrape(t, web), "pen_problem", "kind", string(kind), "level", string(level)); got != 1 {
		t.Errorf("pen_problem is %v, want 1", got)
	}
}

func TestIgnoredChecksAreNoOutage(t *testing.T) {
	t.Parallel()
	unwell := func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/health" {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}
	d, web := withServers(t, "health http /health\nhealth_all_down serve\n", unwell, unwell)
	listedEverywhere(t, d, web, facts.ChecksIgnored, facts.Warning, "all servers fail their health checks; clients are sent to them anyway")
	if got := d.get(); got != http.StatusOK {
		t.Errorf("a client gets %d", got)
	}
	d.ask("health_all_down refuse")
	listedEverywhere(t, d, web, facts.NoServer, facts.Critical, "not served: none of 2 servers is available")
}

func TestTheStatusFollowsWhatClientsGet(t *testing.T) {
	t.Parallel()
	d, web := withServers(t, "http\n", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) })
	visit := func() {
		for range 10 {
			d.get()
		}
	}
	d.ask("respond 503")
	visit()
	listedEverywhere(t, d, web, facts.FixedResponse, facts.Critical, "not served: respond answers with 503")
	d.ask("no respond")
	d.ask("maintenance")
	visit()
	contains(t, "facts", d.ask("facts"), `"text":"in maintenance"`, `"state":"open"`, `"level":"ok"`)
	d.ask("no maintenance")
	contains(t, "facts", d.ask("facts"), `"text":"served"`)
	visit()
	listedEverywhere(t, d, web, facts.RequestsFail, facts.Critical, "not served: 100 % of the latest requests failed")
	contains(t, "client", d.ask("client 127.0.0.9"), " service_status not_served:_100_%")
}

func TestRefusingNearlyAllClientsIsAWarning(t *testing.T) {
	t.Parallel()
	d, web := withServers(t, "acl 1 permit 192.0.2.1\nclient_acl 1\n", func(http.ResponseWriter, *http.Request) {})
	for range 10 {
		_, _ = rig.Fetch("127.0.0.2:0", d.block.Listen())
	}
	listedEverywhere(t, d, web, facts.ClientsRefused, facts.Warning, "100 % of the latest clients were refused")
	for _, command := range []string{"acl 2 deny 192.0.2.1", "acl 2 permit 192.0.2.1", "client_acl 2"} {
		d.ask(command)
	}
	listedEverywhere(t, d, web, facts.AllDenied, facts.Critical, "not served: client_acl denies every client")
}

func TestASlowServerIsAProblemWithAHistory(t *testing.T) {
	t.Parallel()
	const slow = time.Second
	d, web := withServers(t, "", func(http.ResponseWriter, *http.Request) {}, func(http.ResponseWriter, *http.Request) { time.Sleep(slow) })
	var h history.History
	poll.Until(t, rig.Patience, func() bool {
		d.get()
		getJSON(t, "http://"+web+"/api/v1/history", &h)
		return len(h.Series) == 3 && h.Series[2].FirstByte[history.Length-1] >= float32(slow.Milliseconds())/2 // a busy loop starts the clock late
	}, func() string { return fmt.Sprintf("the history lacks the slow server: %v", h) })
	listedEverywhere(t, d, web, facts.ServerSlow, facts.Warning, "server 1 ("+d.backendAddr(1)+") is slow")
}

func TestAHealthyReplicaIsNoProblem(t *testing.T) {
	t.Parallel()
	d, web := place(t), "127.0.0.1:"+strconv.Itoa(rig.NewPort(t))
	redis := func(at string, more ...string) *rig.Process {
		p := rig.Start(t, rig.Dir(t), peer(t, "redis-server"), append([]string{"--bind", host(at), "--port", port(at), "--save", "", "--protected-mode", "no", "--repl-diskless-sync-delay", "0"}, more...)...)
		d.up(p, at)
		return p
	}
	primary := d.backendAddr(0)
	redis(primary)
	replica := redis(d.backendAddr(1), "--replicaof", host(primary), port(primary))
	d.start("-F", rig.WriteFile(t, d.dir, "conf", "health redis primary\n"), "--web", web, "{listen}", "{a}", "{b}")
	var n facts.Node
	poll.Until(t, rig.Patience, func() bool {
		n = facts.Node{}
		getJSON(t, "http://"+web+"/api/v1", &n)
		return n.Services[0].Servers[1].Text == "healthy replica"
	}, func() string { return fmt.Sprintf("got %+v, want a healthy replica", n.Services[0].Servers[1]) })
	if s := n.Services[0]; s.Level != facts.OK || s.Text != "served" {
		t.Errorf("the service is %s, %q, want ok, served; problems: %+v", s.Level, s.Text, n.Problems)
	}
	if err := syscall.Kill(replica.Pid(), syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	listedEverywhere(t, d, web, facts.ServerDown, facts.Warning, "server 1 ("+d.backendAddr(1)+") failed")
}
