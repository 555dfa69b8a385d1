//go:build linux

package http1

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"pen/state"
	"pen/test/lib/tier"
)

// judge is a server that reads what goes on, and has a program behind it that tells what came of
// it.
type judge struct{ name, socket string }

// judges starts package net/http, haproxy and nginx.
func judges(t *testing.T) []judge {
	t.Helper()
	dir, err := os.MkdirTemp("", "judges") // the path of a socket is short
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	at := func(name string) string { return filepath.Join(dir, name) }
	ln, err := net.Listen("unix", at("http"))
	if err != nil {
		t.Fatal(err)
	}
	srv := &http.Server{Handler: http.HandlerFunc(echoRequest), ReadHeaderTimeout: time.Minute}
	var wg sync.WaitGroup
	wg.Go(func() { srv.Serve(ln) })
	t.Cleanup(func() { srv.Close(); wg.Wait() })

	all := []judge{{"net/http", at("http")}}
	start := func(name, config string, args ...string) {
		tier.NotQuick(t, "needs "+name)
		program, err := exec.LookPath(name)
		if err != nil {
			if program, err = exec.LookPath("/usr/sbin/" + name); err != nil {
				t.Skipf("%s is not installed", name)
			}
		}
		if err := os.WriteFile(at(name+".conf"), []byte(config), 0o600); err != nil {
			t.Fatal(err)
		}
		cmd := exec.CommandContext(t.Context(), program, args...)
		cmd.Dir, cmd.Stderr = dir, t.Output()
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { cmd.Process.Kill(); cmd.Wait() })
		all = append(all, judge{name, at(name)})
		for range 1000 {
			if c, err := net.Dial("unix", at(name)); err == nil {
				c.Close()
				return
			}
			time.Sleep(10 * time.Millisecond)
		}
		t.Fatalf("%s does not listen", name)
	}
	start("haproxy", fmt.Sprintf(`defaults
    mode http
    timeout connect 1m
    timeout client 1m
    timeout server 1m
listen all
    bind unix@%s
    server next unix@%s
`, at("haproxy"), at("http")), "-db", "-f", at("haproxy.conf"))
	start("nginx", fmt.Sprintf(`daemon off;
master_process off;
pid %[1]s/pid;
error_log stderr crit;
events {}
http {
    access_log off;
    client_body_temp_path %[1]s/body;
    proxy_temp_path %[1]s/proxy;
    fastcgi_temp_path %[1]s/fastcgi;
    uwsgi_temp_path %[1]s/uwsgi;
    scgi_temp_path %[1]s/scgi;
    server {
        listen unix:%[2]s;
        location / {
            proxy_http_version 1.1;
            proxy_set_header Host $http_host;
            proxy_pass http://unix:%[3]s;
        }
    }
}
`, dir, at("nginx"), at("http")), "-p", dir, "-e", "stderr", "-c", at("nginx.conf"))
	return all
}

// echoRequest answers with what it has heard.
func echoRequest(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	text := fmt.Sprintf("%s %s %s %q %q %q %v", r.Method, strings.TrimSuffix(r.Host, ":80"), r.URL.RequestURI(), body, r.Header["X-Forwarded-For"], r.Header["X-Forwarded-Proto"], err)
	w.Header().Set("Told", "yes")
	w.Header().Set("Content-Length", fmt.Sprint(len(text)))
	io.WriteString(w, text)
}

// hears returns what a judge makes of a stream, up to where it refuses to go on or has closed.
func (j judge) hears(stream string) (all []string, err error) {
	c, err := net.Dial("unix", j.socket)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(20 * time.Second))
	var wg sync.WaitGroup
	wg.Go(func() { io.WriteString(c, stream) }) // who refuses a request may not read the rest
	defer wg.Wait()
	defer c.Close()
	for in := bufio.NewReader(c); ; {
		answer, err := http.ReadResponse(in, nil)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return all, err
		}
		if err != nil || answer.Header.Get("Told") == "" {
			return all, nil
		}
		text, err := io.ReadAll(answer.Body)
		answer.Body.Close()
		if err != nil {
			return all, err
		}
		all = append(all, string(text))
	}
}

// complete adds what lacks of the last request, and one that ends the connection. False: that can
// not be done.
func complete(sent string) (string, bool) {
	p := RequestParser{}
	rest, methods := []byte(sent), []string{}
	for range 1000 {
		before := rest
		_, n, ev, f := p.Next(nil, rest)
		if f != FaultNone {
			return "", false
		}
		switch rest = rest[n:]; {
		case ev == HeadRead:
			method, _, _ := strings.Cut(strings.TrimLeft(string(before), "\r\n"), " ")
			methods = append(methods, method)
		case ev == BodyFollows && p.BodyLeft() < 1<<20:
			more := strings.Repeat("z", int(p.BodyLeft()))
			rest, sent = append(rest, more...), sent+more
		case ev == NeedsMore && p.stage == atRequest && len(rest) == 0:
			// An answer to HEAD has a length and no body, which is known only to who has asked.
			return sent + "GET /last HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n", !slices.Contains(methods, "HEAD")
		case ev == NeedsMore && p.stage == afterRequestChunk && len(rest) == 0:
			rest, sent = append(rest, "\r\n0\r\n\r\n"...), sent+"\r\n0\r\n\r\n"
		case ev != RequestEnd:
			return "", false
		}
	}
	return "", false
}

// TestJudgesReadTheSame: what goes on means the same to package net/http, haproxy and nginx, or is
// refused.
func TestJudgesReadTheSame(t *testing.T) {
	all := judges(t)
	asked, refused := 0, 0
	for seed := range uint64(3000) {
		r := fuzzed{rand.New(rand.NewPCG(seed, 5))}
		sent := ""
		for range 1 + r.IntN(3) {
			sent += r.request()
		}
		if seed%8 != 0 {
			sent = r.spoil(sent)
		}
		sent, ok := complete(sent)
		if !ok {
			continue
		}
		passed, f := outcome(state.ForwardedRemove, sent, 1<<16)
		if f != FaultNone {
			t.Fatalf("%v: %q", f, sent)
		}
		asked++
		var first []string
		for _, j := range all {
			got, err := j.hears(passed)
			if err != nil {
				t.Errorf("seed %d: %s waits for more: %v\n%q\nheard %q", seed, j.name, err, passed, got)
			}
			if len(got) > len(first) {
				first, got = got, first
			}
			if !slices.Equal(got, first[:len(got)]) {
				t.Errorf("seed %d: %s and others read two things\n%.2000q\n%.2000q\n%.2000q", seed, j.name, passed, got, first)
			}
			if len(got) < len(first) {
				refused++
			}
		}
	}
	t.Logf("%d streams, %d times a server has closed earlier", asked, refused)
	if asked < 1000 {
		t.Errorf("%d streams were read: that proves little", asked)
	}
}
