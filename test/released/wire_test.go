//go:build linux

package released

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

const wireSite = `service front
listen {listen}
http
ssl_certificate {dir}/cert.pem
header request set X-Real-IP $client
header request remove Forwarded
header response set Release one
header response remove X-Powered-By
route */api api
route * shop

service shop
http_reuse
cookie shop
server a {a}

service api
http_reuse
cookie api
server b {b}
`

// measuredFields are those of a log line that differ from run to run.
var measuredFields = regexp.MustCompile(`(time|connect|first|total)(=|":)[^ ,]+|(client(?:=|":")[\d.]+):\d+`)

// What pen keeps from one request to the next must follow each change, as in the last release.
func TestASiteSendsAndLogsWhatTheReleaseDoes(t *testing.T) {
	released, ours := both(t, visitChangingSite)
	if diff := cmp.Diff(released, ours); diff != "" {
		t.Errorf("(-released +ours):\n%s", diff)
	}
	for step, wants := range map[string][]string{
		"start":  {"Release: one", "X-Real-IP: 127.", "Set-Cookie: api=", "service=api", "tls_cipher=TLS_"},
		"rule":   {"Release: two", "service=api"},
		"route":  {"GET /api/cart", "service=shop"},
		"format": {`"tls_cipher":"TLS_`},
	} {
		for _, want := range wants {
			if !strings.Contains(ours[step], want) {
				t.Errorf("%s: no %q in:\n%s", step, want, ours[step])
			}
		}
	}
}

// visitChangingSite makes a request after each change, all on one connection. It returns the response,
// which contains the request as the server got it, and the line in the log.
func visitChangingSite(s *side) map[string]string {
	const local = "data_dir {dir}/data\nstored_config\naccess_log {dir}/access\n"
	prepare(s)
	defer echoHeads(s.t, s.server(0))()
	defer echoHeads(s.t, s.server(1))()
	s.start("-F", rig.WriteFile(s.t, s.dir, "pen.conf", s.expand(local)))
	site := wireSite
	apply := func(old, text string) {
		site = strings.Replace(site, old, text, 1)
		if status, stdout, stderr := s.run("penctl", "{control}", "apply", rig.WriteFile(s.t, s.dir, "site.conf", s.expand(site))); status != 0 {
			s.t.Fatalf("%s: apply: %s%s", s.bin, stdout, stderr)
		}
	}
	apply("", "")
	conn, err := tls.Dial("tcp", s.block.Listen(), &tls.Config{InsecureSkipVerify: true, ServerName: "shop.example"})
	if err != nil {
		s.t.Fatal(err)
	}
	defer conn.Close()
	seen := map[string]string{}
	visit := func(step string) { seen[step] = s.fetchRaw(conn) + s.logLine(len(seen)) }
	visit("start")
	visit("again")
	apply("Release one", "Release two")
	visit("rule")
	apply("route */api api", "route */v2 api")
	visit("route")
	rig.WriteFile(s.t, s.dir, "pen.conf", s.expand(local+"access_log_format json\n"))
	s.ask("reload")
	visit("format")
	return seen
}

// fetchRaw makes a request, and returns the bytes of its response.
func (s *side) fetchRaw(conn net.Conn) string {
	io.WriteString(conn, "GET /api/cart?id=1 HTTP/1.1\r\nHost: shop.example\r\nForwarded: for=192.0.2.1\r\n"+
		"X-Padded: \t a\tb \xc3\xa4 \r\nX-Empty:\r\nx_real_ip: 192.0.2.1\r\nCookie: session=1\r\n\r\n")
	var raw strings.Builder
	response, err := http.ReadResponse(bufio.NewReader(io.TeeReader(conn, &raw)), nil)
	if err != nil {
		s.t.Fatalf("%s: %v", s.bin, err)
	}
	defer response.Body.Close()
	io.Copy(io.Discard, response.Body)
	return raw.String()
}

// logLine waits for line i of the access log, and returns it without its measuredFields.
func (s *side) logLine(i int) string {
	var lines []string
	poll.Until(s.t, rig.Patience, func() bool {
		text, _ := os.ReadFile(filepath.Join(s.dir, "access"))
		lines = slices.Collect(strings.Lines(string(text)))
		return len(lines) > i
	}, func() string { return fmt.Sprintf("%s has logged %q, want %d lines", s.bin, lines, i+1) })
	return measuredFields.ReplaceAllString(lines[i], "$1$3")
}

// echoHeads answers each request at addr with its head.
func echoHeads(t testing.TB, addr string) (stop func()) {
	ln, err := net.Listen("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		for conn, err := ln.Accept(); err == nil; conn, err = ln.Accept() {
			go echoHeadsOf(conn)
		}
	}()
	return func() { ln.Close() }
}

func echoHeadsOf(conn net.Conn) {
	defer conn.Close()
	for r, head := bufio.NewReader(conn), ""; ; {
		line, err := r.ReadString('\n')
		if err != nil {
			return
		}
		if head += line; line == "\r\n" {
			fmt.Fprintf(conn, "HTTP/1.1 200 OK\r\nX-Powered-By: app\r\nContent-Length: %d\r\n\r\n%s", len(head), head)
			head = ""
		}
	}
}
