//go:build linux

package process

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// haproxyFile has what people mostly have: servers in turn, clients that come back, an access
// list, a server for emergencies, and HTTP with the client's address.
const haproxyFile = `
global
    maxconn 800
defaults
    maxconn 200
    mode tcp
    timeout connect 2s
    retries 0
    timeout client 10s
    timeout server 10s
frontend turns
    bind {turns}
    default_backend both
backend both
    balance roundrobin
    server a {a} check inter 100ms fall 1
    server b {b} check inter 100ms fall 1
    server sorry {c} backup
listen sticky
    bind {sticky}
    stick-table type ip size 1k expire 1h
    stick on src
    server a {a}
    server b {b}
listen members
    bind {members}
    acl members src {member}
    tcp-request connection reject if !members
    server a {a}
frontend web
    mode http
    option forwardfor
    bind {web}
    default_backend web
backend web
    mode http
    server d {d}
`

// TestImportedFileServesAsHaproxyDid asks haproxy, then pen with what --import has made of the
// same file.
func TestImportedFileServesAsHaproxyDid(t *testing.T) {
	haproxy, err := exec.LookPath("haproxy")
	rig.Need(t, err == nil, "haproxy")
	d := place(t)
	ports := map[string]string{}
	text := haproxyFile
	for i, name := range []string{"turns", "sticky", "members", "web"} {
		ports[name] = d.block.Addr(1, 8100+i)
		text = strings.ReplaceAll(text, "{"+name+"}", ports[name])
	}
	member := d.block.Addr(101, 0)
	host, _, _ := net.SplitHostPort(member)
	file := rig.WriteFile(t, d.dir, "haproxy.cfg", d.expand([]string{strings.ReplaceAll(text, "{member}", host)})[0])

	a, b := d.backend(0), d.backend(1)
	d.backend(2)
	page := http.Server{Addr: d.backendAddr(3), Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, r.Header.Get("X-Forwarded-For"))
	})}
	go page.ListenAndServe()
	t.Cleanup(func() { page.Close() })

	ask := func(who string) []string {
		t.Helper()
		fetch := func(from int, name string) string {
			server, err := rig.Fetch(d.block.Addr(from, 0), ports[name])
			if err != nil || server == "" {
				return "closed"
			}
			return server
		}
		poll.Until(t, rig.Patience, func() bool { return fetch(101, "members") == "a" }, func() string {
			return fmt.Sprintf("%s does not serve", who)
		})
		turns := []string{fetch(101, "turns"), fetch(101, "turns"), fetch(101, "turns"), fetch(101, "turns")}
		slices.Sort(turns)
		heard := append([]string{"turns"}, turns...)
		for client := 102; client < 106; client++ {
			first, second, third := fetch(client, "sticky"), fetch(client, "sticky"), fetch(client, "sticky")
			heard = append(heard, fmt.Sprint("comes back: ", first == second && first == third))
		}
		heard = append(heard, "member "+fetch(101, "members"), "stranger "+fetch(102, "members"), "from "+forwarded(t, ports["web"]))
		a.Stop()
		b.Stop()
		sorry := poll.Holds(rig.Patience, func() bool { return fetch(101, "turns") == "c" })
		a.Start()
		b.Start()
		return append(heard, fmt.Sprint("sorry server: ", sorry))
	}

	old := rig.Start(t, d.dir, haproxy, "-db", "-f", file)
	want := ask("haproxy")
	old.Kill()

	imported := rig.Start(t, d.dir, rig.Pen(t), "--import", file)
	if status, _ := imported.Wait(rig.Patience); status != 0 {
		t.Errorf("import: status %d\n%s", status, imported.Stderr())
	}
	conf := rig.WriteFile(t, d.dir, "pen.conf", imported.Stdout())
	check := rig.Start(t, d.dir, rig.Pen(t), "--check", "-F", conf)
	if status, _ := check.Wait(rig.Patience); status != 0 {
		t.Errorf("check: status %d\n%s\nin\n%s", status, check.Stdout(), imported.Stdout())
	}
	d.start("-F", conf)
	if got := ask("pen"); !slices.Equal(got, want) {
		t.Errorf("pen    %q\nhaproxy %q\nwith\n%s", got, want, imported.Stdout())
	}
}

// forwarded is what the server hears of the client's address.
func forwarded(t *testing.T, addr string) string {
	t.Helper()
	response, err := http.Get("http://" + addr)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body)
	return string(body)
}
