//go:build linux

package imported

import (
	"fmt"
	"net"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"pen/test/lib/rig"
	"pen/test/lib/tier"
)

const (
	guardedPort = 8080

	// annsHash is that of the password "secret".
	annsHash = "$5$abcdefgh$gruCpC7VkOTspMQTTSAR8mtlO9Upms.fwqE5y16JVM."

	guardedFile = `userlist staff
user ann password ` + annsHash + `
listen web
mode http
timeout connect 5s
timeout client 40s
timeout server 40s
bind %s
server a %s
%s
`
)

// A guardedRequest has all that the rules of TestHaproxyRefusesTheSameRequests test.
type guardedRequest struct{ source, method, path, agent, password string }

func guardedRequests() (all []guardedRequest) {
	for _, source := range []string{"127.0.0.7", "127.0.0.8"} {
		for _, method := range []string{"GET", "HEAD", "POST", "PUT", "PROPFIND"} {
			for _, path := range []string{"/", "/api/a"} {
				all = append(all,
					guardedRequest{source, method, path, "curl/8", ""},
					guardedRequest{source, method, path, "a (ccbot/2)", "secret"},
					guardedRequest{source, method, path, "a, GPTBot", "wrong"})
			}
		}
	}
	return all
}

// status returns 0 if there is no response.
func (r guardedRequest) status(front string) int {
	request := must(http.NewRequest(r.method, "http://"+front+r.path, nil))
	request.Header.Set("User-Agent", r.agent)
	if r.password != "" {
		request.SetBasicAuth("ann", r.password)
	}
	dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(r.source)}, Control: rig.NoPort}
	client := &http.Client{Timeout: patience, Transport: &http.Transport{DialContext: dialer.DialContext, DisableKeepAlives: true}}
	response, err := client.Do(request)
	if err != nil {
		return 0
	}
	response.Body.Close()
	return response.StatusCode
}

func TestHaproxyRefusesTheSameRequests(t *testing.T) {
	haproxy := tier.NeedProgram(t, "haproxy")
	for name, rules := range map[string]string{
		"a read-only path":       "http-request deny if { path_beg /api } !METH_GET",
		"writes from the office": "http-request deny if { method PUT POST } !{ src 127.0.0.7 }",
		"crawlers":               "http-request allow if { path / }; http-request deny if { hdr_sub(user-agent) -i -f crawlers }",
		"the office":             "http-request auth unless { src 127.0.0.7 } or { http_auth(staff) }",
		"guests":                 "http-request auth if { src 127.0.0.7 } !{ http_auth(staff) }",
		"users write":            "acl reads method GET HEAD PROPFIND; http-request auth unless reads or { http_auth(staff) }",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir, block := rig.Dir(t), rig.NewBlock(t)
			old, now, backend := block.Addr(1, guardedPort), block.Addr(2, guardedPort), block.Addr(11, guardedPort)
			server := &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})}
			go server.Serve(must(net.Listen("tcp", backend)))
			t.Cleanup(func() { server.Close() })

			file := func(front string) string {
				return fmt.Sprintf(guardedFile, front, backend, strings.ReplaceAll(rules, "; ", "\n"))
			}
			rig.WriteFile(t, dir, "crawlers", "# names\nGPTBot\nCCBot\n")
			rig.WriteFile(t, dir, "staff.htpasswd", "ann:"+annsHash+"\n")
			rig.WriteFile(t, dir, "haproxy.cfg", "global\nnbthread 1\nmaxconn 200\n"+file(old))
			rig.WriteFile(t, dir, "old.cfg", file(now))
			imported, _ := runPen(t, dir, 1, "--import", "old.cfg")
			if strings.Contains(imported, "\nUNRESOLVED (access)") {
				t.Errorf("the import has lost a rule:\n%s", imported)
			}
			rig.WriteFile(t, dir, "pen.conf", regexp.MustCompile(`(?m)^UNRESOLVED.*`).ReplaceAllString(imported, ""))
			rig.Start(t, dir, haproxy, "-db", "-f", "haproxy.cfg")
			running := rig.Start(t, dir, pen(t), rig.AsRoot("-f", "-F", "pen.conf")...)

			requests, statuses := guardedRequests(), map[int]bool{}
			if !eventually(func() bool { return requests[0].status(old) != 0 && requests[0].status(now) != 0 }) {
				t.Fatalf("haproxy or pen does not answer:\n%s\n%s", imported, running.Stderr())
			}
			for _, r := range requests {
				got, want := r.status(now), r.status(old)
				statuses[want] = true
				if got != want {
					t.Errorf("%+v: got status %d, and from haproxy %d", r, got, want)
				}
			}
			if len(statuses) != 2 {
				t.Errorf("haproxy gives the statuses %v, want 200 and one refusal", statuses)
			}
		})
	}
}
