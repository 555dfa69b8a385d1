//go:build linux

package deploy

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"pen/test/lib/rig"
)

// TestGuideToClientsBehindACDN applies the examples of client_from and request_rate. nginx is the CDN,
// and its visitors come from the loopback addresses of its machine.
func TestGuideToClientsBehindACDN(t *testing.T) {
	rig.Slow(t)
	needPrograms(t, "nginx")
	o := gettingStarted(t)
	rig.Start(t, o.Dir, "ip", "netns", "exec", o.ClientNamespace(), "nginx", "-p", o.Dir, "-e", "stderr", "-c", rig.WriteFile(t, o.Dir, "nginx.conf", `
daemon off; master_process off; pid nginx.pid; events {}
http {
	access_log off;
	upstream pen { server 10.0.0.10; keepalive 1; }
	proxy_http_version 1.1;
	proxy_set_header Connection "";
	proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;
	server { listen 127.0.0.1:8080; location / { proxy_pass http://pen; } }
}`))
	curl := func(visitor, path string) []string {
		return []string{
			"curl", "-sS", "--interface", visitor, "-H", "X-Forwarded-For: 192.0.2.1", "-w", " status %{http_code} retry %header{retry-after}.",
			"http://127.0.0.1:8080" + path,
		}
	}
	serverOf := func(visitor, path string) string {
		t.Helper()
		page, err := o.RunClient(t.Context(), curl(visitor, path)...)
		must(t, err)
		return first(t, `(web\d)`, []byte(page))
	}
	example := func(heading string) string {
		return first(t, "(?ms)^## "+heading+"$.*?^```pen\n(.*?)^```$", docsPage(t, "http.md"))
	}
	apply := func(text, setting, want string) {
		t.Helper()
		must(t, os.WriteFile(o.nodes[0].at("etc/site.conf"), []byte(strings.ReplaceAll(text, "198.51.100.0/24", "10.0.0.100")), 0o644))
		out := o.nodes[0].inside("penctl apply /etc/pen/site.conf 2>&1")
		if strings.Count(out, "warning: service") > strings.Count(out, "replaces service default") {
			t.Errorf("the example has a warning:\n%s", out)
		}
		for _, m := range o.nodes {
			m.says(want, setting)
		}
	}
	const banned, guesser = "127.0.0.4", "127.0.0.5"

	cdn := example("Clients behind a CDN")
	apply(cdn, "service site client_from", "cdn")
	o.nodes[0].inside("penctl ban " + banned + " 1h")
	o.clientGets(curl(banned, "/"), "status 403")
	visitors := map[string]string{} // one for each server
	for i := 0; len(visitors) < 2; i++ {
		if i == 30 {
			t.Fatalf("all visitors get one server: %v", visitors)
		}
		visitor := fmt.Sprint("127.0.1.", 1+i)
		visitors[serverOf(visitor, "/")] = visitor
	}

	entry, _, _ := strings.Cut(cdn, "server web1")
	_, rest, _ := strings.Cut(example("Limit requests"), "\nhttp\n")
	apply(entry+rest, "service site path", "10/60")
	visit := func() {
		t.Helper()
		o.clientGets(curl(banned, "/"), "status 403")
		o.clientGets(curl(guesser, "/login?[1-11]"), "status 429 retry ")
		serverOf(guesser, "/")
		for own, visitor := range visitors {
			if login, site := serverOf(visitor, "/login"), serverOf(visitor, "/"); login != own || site != login {
				t.Errorf("%s logs in at %s and then gets %s, want %s", visitor, login, site, own)
			}
		}
	}
	visit()
	holder := o.holder(o.nodes...)
	holder.says("\nclients_recent 0\n", "service site counters")
	holder.kill()
	o.nodes = o.others(holder)
	o.holder(o.nodes...)
	visit()
}
