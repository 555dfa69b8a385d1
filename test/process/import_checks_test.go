//go:build linux

package process

import (
	"crypto/tls"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// checkedPort is where the machines of the servers {a} and {b} are checked.
const checkedPort = 9500

// importCase is a section of haproxy, and what its clients see once the checks have settled.
type importCase struct {
	name, defaults, section string
	prepare                 func(d *daemon)
	observe                 func(d *daemon) string
	want                    string
}

// TestImportedSectionsBehaveAsInHaproxy asks haproxy, then pen with the imported file.
func TestImportedSectionsBehaveAsInHaproxy(t *testing.T) {
	haproxy, err := exec.LookPath("haproxy")
	rig.Need(t, err == nil, "haproxy")
	const checked = "server a {a} check port 9500; server b {b} check port 9500; "
	for _, c := range []importCase{
		{
			name: "no primary", section: checked + "option httpchk GET /primary", observe: (*daemon).serversMet, want: "closed",
			prepare: func(d *daemon) { d.checkPage(0, "nobody"); d.checkPage(1, "nobody") },
		},
		{
			name: "the last check option counts", section: checked + "server sorry {c} backup; option httpchk GET /; option ssl-hello-chk",
			prepare: func(d *daemon) { d.checkTLS(0) }, observe: (*daemon).serversMet, want: "a",
		},
		{
			name: "the section's check option counts", defaults: "option httpchk GET /", section: checked + "option tcp-check",
			prepare: func(d *daemon) { d.checkPage(0, "nobody") }, observe: (*daemon).serversMet, want: "a",
		},
		{
			name: "the section's request drops inherited rules", defaults: "option httpchk GET /; http-check expect status 204",
			section: checked + "option httpchk; http-check send meth GET uri /up ver HTTP/1.1 hdr Host localhost",
			prepare: func(d *daemon) { d.checkPage(0, "localhost"); d.checkPage(1, "nobody") }, observe: (*daemon).serversMet, want: "a",
		},
		{
			name: "Redis primary",
			section: checked + `option tcp-check; tcp-check send AUTH\ sesame\r\n; tcp-check expect string +OK; tcp-check send PING\r\n; ` +
				`tcp-check expect string +PONG; tcp-check send info\ replication\r\n; tcp-check expect string role:master`,
			prepare: (*daemon).redisPair, observe: (*daemon).serversMet, want: "a",
		},
		{
			name: "one stick table for two ports", section: "bind {second}; stick-table type ip size 1k; stick on src; server a {a}; server b {b}",
			observe: (*daemon).splitClients, want: "0 of 8 have two servers",
		},
		{
			name: "a made-up address is replaced", section: "mode http; option forwardfor; http-request set-header X-Forwarded-For %[src]; server d {d}",
			prepare: (*daemon).echoForwarded, observe: (*daemon).claimAddress, want: "127.0.0.1",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			c.run(place(t), haproxy)
		})
	}
}

func (c importCase) run(d *daemon, haproxy string) {
	for i := range 3 {
		d.backend(i)
	}
	if c.prepare != nil {
		c.prepare(d)
	}
	text := "global; maxconn 100; defaults; mode tcp; timeout connect 5s; timeout client 10s; timeout server 10s; timeout check 5s; " +
		"default-server inter 100; " + c.defaults + "; listen l; bind {listen}; " + c.section + "; "
	text = strings.NewReplacer("; ", "\n", "{second}", d.secondPort()).Replace(text)
	file := rig.WriteFile(d.t, d.dir, "haproxy.cfg", d.expand([]string{text})[0])
	settles := func(who, about string) {
		var got string
		poll.Until(d.t, rig.Patience, func() bool { got = c.observe(d); return got == c.want }, func() string {
			return fmt.Sprintf("%s: got %q, want %q\n%s", who, got, c.want, about)
		})
	}
	old := rig.Start(d.t, d.dir, haproxy, "-db", "-f", file)
	settles("haproxy", text)
	old.Kill()

	imported := rig.Start(d.t, d.dir, rig.Pen(d.t), "--import", file)
	imported.Wait(rig.Patience)
	d.start("-F", rig.WriteFile(d.t, d.dir, "pen.conf", imported.Stdout()))
	settles("pen", imported.Stdout()+imported.Stderr())
}

func (d *daemon) secondPort() string { return d.block.Addr(1, 8101) }

// serversMet names those that six clients get.
func (d *daemon) serversMet() string {
	met := map[string]bool{}
	for range 6 {
		name, err := rig.Fetch("", d.block.Listen())
		if err != nil && strings.Contains(err.Error(), "refused") {
			return "nobody listens"
		}
		if err != nil || name == "" {
			name = "closed"
		}
		met[name] = true
	}
	return strings.Join(slices.Sorted(maps.Keys(met)), " ")
}

// splitClients counts clients that get different servers at the two ports. One more client comes to
// the first port alone, so that two rotations would be out of step.
func (d *daemon) splitClients() string {
	if _, err := rig.Fetch(d.block.Addr(100, 0), d.block.Listen()); err != nil {
		return err.Error()
	}
	split := 0
	for i := range 8 {
		first, _ := rig.Fetch(d.block.Addr(101+i, 0), d.block.Listen())
		if second, err := rig.Fetch(d.block.Addr(101+i, 0), d.secondPort()); err != nil || second != first {
			split++
		}
	}
	return fmt.Sprint(split, " of 8 have two servers")
}

// claimAddress returns the addresses that the server hears of a client that makes one up.
func (d *daemon) claimAddress() string {
	c, err := rig.Dial(client(1), d.block.Listen())
	if err != nil {
		return err.Error()
	}
	defer c.Close()
	fmt.Fprint(c, "GET / HTTP/1.1\r\nHost: a\r\nX-Forwarded-For: 192.0.2.9\r\nConnection: close\r\n\r\n")
	answer, _ := c.Rest()
	_, body, _ := strings.Cut(answer, "\r\n\r\n")
	return body
}

func (d *daemon) echoForwarded() {
	d.serveHTTP(d.listenAt(d.backendAddr(3)), func(w http.ResponseWriter, r *http.Request) {
		io.WriteString(w, strings.Join(slices.Compact(r.Header.Values("X-Forwarded-For")), ", "))
	})
}

// checkPage passes the checks of server i that ask for a host.
func (d *daemon) checkPage(i int, host string) {
	d.serveHTTP(d.listenAt(d.block.Addr(11+i, checkedPort)), func(w http.ResponseWriter, r *http.Request) {
		if r.Host != host {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	})
}

// checkTLS completes handshakes for server i, and answers no request.
func (d *daemon) checkTLS(i int) {
	pem := []byte(rig.Certificate(d.t))
	certificate, err := tls.X509KeyPair(pem, pem)
	if err != nil {
		d.t.Fatal(err)
	}
	ln := d.listenAt(d.block.Addr(11+i, checkedPort))
	go func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			_ = tls.Server(c, &tls.Config{Certificates: []tls.Certificate{certificate}}).Handshake()
			c.Close()
		}
	}()
}

// redisPair runs a primary on the machine of {a} and a replica on that of {b}.
func (d *daemon) redisPair() {
	redis, err := exec.LookPath("redis-server")
	rig.Need(d.t, err == nil, "redis-server")
	rig.WriteFile(d.t, d.dir, "health.password", "sesame\n")
	if err := os.Chmod(filepath.Join(d.dir, "health.password"), 0o600); err != nil {
		d.t.Fatal(err)
	}
	port := fmt.Sprint(checkedPort)
	common := []string{"--port", port, "--save", "", "--requirepass", "sesame", "--masterauth", "sesame", "--bind"}
	rig.Start(d.t, d.dir, redis, slices.Concat(common, []string{d.block.Host(11)})...)
	rig.Start(d.t, d.dir, redis, slices.Concat(common, []string{d.block.Host(12), "--replicaof", d.block.Host(11), port})...)
}

func (d *daemon) listenAt(addr string) net.Listener {
	ln, err := net.Listen("tcp", addr)
	if err != nil {
		d.t.Fatal(err)
	}
	d.t.Cleanup(func() { ln.Close() })
	return ln
}

func (d *daemon) serveHTTP(ln net.Listener, handle http.HandlerFunc) {
	server := http.Server{Handler: handle}
	go server.Serve(ln)
	d.t.Cleanup(func() { server.Close() })
}
