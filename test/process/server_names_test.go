//go:build linux

package process

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"testing"

	"pen/test/lib/rig"
)

// configure writes the file, with semicolons for line ends, and returns its name.
func (d *daemon) configure(text string) string {
	return rig.WriteFile(d.t, d.dir, "conf", d.expand([]string{strings.ReplaceAll(text, "; ", "\n") + "\n"})[0])
}

// serversOfClients returns the servers that the first twelve clients get, a letter each.
func (d *daemon) serversOfClients() (all string) {
	for n := range 12 {
		all += d.fetch(10 + n)
	}
	return all
}

func TestRenumberedServers(t *testing.T) {
	t.Parallel()
	d := place(t)
	for i := range 3 {
		d.backend(i)
	}
	d.start("-F", d.configure("server 0 {a}; server 1 {b}; server 2 {c}"), "{listen}")
	before := d.serversOfClients()
	ofC := 10 + strings.Index(before, "c")
	held := d.hold(ofC)
	d.ask("server 2 state drain")
	for _, text := range []string{"server 0 {c}; server 1 {a}; server 2 {b}", "server b {b}; server a {a}; server c {c}"} {
		d.configure(text)
		contains(t, "reload", d.ask("reload"), "+ server 0")
		if got := d.serversOfClients(); got != before {
			t.Errorf("%s: the clients get %s, want %s", text, got, before)
		}
		contains(t, "server 0", d.ask("server 0"), "0 addr "+d.block.Host(13), "state drain")
		contains(t, "connections", d.ask("connections server 0"), fmt.Sprintf("client 127.0.0.%d server 0", ofC))
		contains(t, "client", d.ask(fmt.Sprint("client 127.0.0.", ofC)), "known yes server 0", "next 0")
	}
	if _, err := held.Say("hello"); err != nil {
		t.Errorf("the connection has ended: %v", err)
	}
	d.ask("server 0 state ready")
	d.wantReply("diff", "no difference\n")
	d.ask("balance prio")
	if got := d.fetch(99); got != "c" {
		t.Errorf("of equal prio, server %s is chosen, want that with the lowest number", got)
	}
	d.ask("server 0 close")
	if _, err := held.Say("hello"); err == nil {
		t.Error("server 0 close has left the connection open")
	}
}

func TestCookiesOfRenumberedServers(t *testing.T) {
	t.Parallel()
	d := place(t)
	for i := range 2 {
		l, err := net.Listen("tcp", d.backendAddr(i))
		if err != nil {
			t.Fatal(err)
		}
		s := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, d.backendAddr(i)) })}
		go s.Serve(l)
		defer s.Close()
	}
	visit := func(cookie string) (newCookie, server string) {
		reply, err := rig.Send(d.block.Listen(), "GET / HTTP/1.0\r\nHost: a\r\nCookie: "+cookie+"\r\n\r\n")
		if err != nil {
			t.Fatal(err)
		}
		head, body, _ := strings.Cut(reply, "\r\n\r\n")
		return regexp.MustCompile(`pin=\w+`).FindString(head), body
	}
	d.start("-F", d.configure("http; sticky cookie pin; server 0 {a}; server 1 {b}"), "{listen}")
	cookie, want := visit("a=b")
	if cookie == "" {
		t.Fatal("no cookie")
	}
	for _, text := range []string{"server 1 {a}; server 0 {b}", "server b {b}; server 7 {a} name a"} {
		d.configure("http; sticky cookie pin; " + text)
		contains(t, "reload", d.ask("reload"), "+ server")
		if replaced, got := visit(cookie); got != want || replaced != "" {
			t.Errorf("%s: got %s and the cookie %q, want %s and none", text, got, replaced, want)
		}
	}
}

func TestMachineAndRebalance(t *testing.T) {
	t.Parallel()
	d := place(t)
	d.backend(0)
	d.backend(1)
	d.start("-F", d.configure("service other; server a {c}; service site; listen {listen}; server a {a}"))
	penctl := func(command string, status int, want ...string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), rig.Penctl(t), append([]string{d.control}, strings.Fields(command)...)...)
		out, err := cmd.CombinedOutput()
		if contains(t, command, string(out), want...); cmd.ProcessState.ExitCode() != status {
			t.Errorf("%s: %v, want status %d: %s", command, err, status, out)
		}
	}
	held := d.hold(10)
	d.wantReply("service site server b "+d.backendAddr(1), "")
	contains(t, "a name in two services", d.ask("server a state maint"), "error: ", "machine a state maint")
	contains(t, "an unknown machine", d.ask("machine z state maint"), "error: no server")
	penctl("machine a state maint wait 1", 3, "service other", "service site", "1 connections left")
	if got := d.ask("servers"); strings.Count(got, "state maint") != 2 || strings.Contains(d.serversOfClients(), "a") {
		t.Errorf("a is not out of both services: %s", got)
	}
	held.Close()
	penctl("machine a wait 30", 0, "0 connections left")
	penctl("machine a state ready wait 30", 0)
	d.wantReply("service site rebalance", "moved 6 of 12 clients\n")
	if got := d.serversOfClients(); strings.Count(got, "a") != 6 {
		t.Errorf("the clients get %s, want a for half of them", got)
	}
	d.ask("service site sticky off")
	contains(t, "without stickiness", d.ask("service site rebalance"), "error: ", "sticky address")
}

func TestServersThatAreAddedAtOnce(t *testing.T) {
	t.Parallel()
	d := serve(t, "--data-dir", "{dir}/data", "{listen}", "{a}")
	var all sync.WaitGroup
	for i := range 8 {
		all.Go(func() {
			if reply, err := rig.Ask(d.control, fmt.Sprintf("server web%d %s", i, d.backendAddr(i+1))); reply != "" || err != nil {
				t.Errorf("got %q, %v", reply, err)
			}
		})
	}
	all.Wait()
	if got := d.ask("servers"); strings.Count(got, " name web") != 8 {
		t.Errorf("want eight new servers, got\n%s", got)
	}
	for i := range 8 {
		d.wantReply(fmt.Sprint("no server web", i), "")
	}
	d.wantReply("diff", "no difference\n")
}
