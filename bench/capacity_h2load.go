//go:build linux

package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"pen/bench/internal/load"
	"pen/bench/internal/report"
)

// h2loadArgs returns the arguments for one turn of a proxy.
func (in *instance) h2loadArgs() []string {
	args := []string{"--tls13-ciphers=TLS_AES_128_GCM_SHA256", fmt.Sprint("--clients=", in.Workers)}
	if in.Protocol == load.HTTP2 {
		args = append(args, fmt.Sprint("--max-concurrent-streams=", in.Streams))
	} else {
		args = append(args, "--h1")
	}
	if in.Requests > 0 {
		args = append(args, "--header=Connection: close", fmt.Sprint("--requests=", in.Requests))
	} else {
		args = append(args,
			fmt.Sprintf("--warm-up-time=%dms", (in.Ramp+in.WarmUp).Milliseconds()),
			fmt.Sprintf("--duration=%dms", max(1, in.Time.Milliseconds())))
	}
	scheme := "http"
	if in.TLS {
		scheme = "https"
	}
	return append(args, fmt.Sprintf("%s://%s/%d", scheme, in.Listen, in.Down))
}

// An h2load is a running process of that program.
type h2load struct {
	*exec.Cmd
	pipe  *os.File // its output
	lines *bufio.Reader
	text  strings.Builder // what has been read so far
}

func startH2load(args []string) (*h2load, error) {
	pipe, writeEnd, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer writeEnd.Close()
	h := &h2load{Cmd: exec.Command("h2load", args...), pipe: pipe}
	h.lines = bufio.NewReader(io.TeeReader(pipe, &h.text))
	h.Stdout = writeEnd
	h.Stderr = writeEnd
	if err := h.Start(); err != nil {
		pipe.Close()
		return nil, fmt.Errorf("%w; make bench provides all programs", err)
	}
	return h, nil
}

// finish waits for the end of the process, and returns its report.
func (h *h2load) finish() (h2loadCounts, error) {
	defer h.pipe.Close()
	_, err := io.Copy(io.Discard, h.lines)
	if err := errors.Join(err, h.Wait()); err != nil {
		return h2loadCounts{}, fmt.Errorf("%s: %w:\n%s", h, err, &h.text)
	}
	return parseH2load(h.text.String())
}

func (h *h2load) skipPast(prefix string) error {
	for {
		line, err := h.lines.ReadString('\n')
		if strings.HasPrefix(line, prefix) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("wait for h2load's line %q: %w", prefix, err)
		}
	}
}

// connections returns the number of open connections. It reports false if h2load has printed a
// further line, with which it begins to close them.
func (h *h2load) connections() (n int, ok bool) {
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", h.Process.Pid)) // the pattern is valid
	for _, file := range files {
		if target, _ := os.Readlink(file); strings.HasPrefix(target, "socket:") {
			n++
		}
	}
	unread, err := unix.IoctlGetInt(int(h.pipe.Fd()), unix.TIOCINQ)
	return n, err == nil && unread+h.lines.Buffered() == 0
}

// h2loadTurn runs h2load against a proxy.
func (j job) h2loadTurn(p limited) (t report.Turn, err error) {
	h, err := startH2load(p.h2loadArgs())
	if err != nil {
		return t, err
	}
	follow := j.followKeptConnections
	if j.Case.Requests > 0 {
		follow = j.followNewConnections
	}
	t, followErr := follow(p, h)
	liftErr := p.quota.limit(100)
	counts, err := h.finish()
	if err := errors.Join(followErr, liftErr, err); err != nil {
		return t, err
	}
	if want := j.Case.wantedProtocol(); j.Case.TLS && counts.protocol != want {
		return t, fmt.Errorf("%s speaks %q instead of %s", p.ID, counts.protocol, want)
	}
	t.Answered = counts.answered
	t.Failed += counts.failed
	t.Late = t.Late || (counts.connected && j.Case.Requests == 0)
	return t, nil
}

func (b benchmark) wantedProtocol() string {
	if b.Protocol == load.HTTP2 {
		return "h2"
	}
	return "http/1.1"
}

// followNewConnections observes a fixed number of requests from the first to the last.
func (j job) followNewConnections(p limited, h *h2load) (t report.Turn, err error) {
	began, err := j.beginTurn(p, h, "spawning thread")
	if err != nil {
		return t, err
	}
	if err := h.skipPast("finished in"); err != nil {
		return t, err
	}
	return j.turnSince(began, p)
}

// followKeptConnections observes the period after the warm-up. In this mode, h2load reports no
// failure when a connection breaks, so its connections are counted shortly before the end.
func (j job) followKeptConnections(p limited, h *h2load) (t report.Turn, err error) {
	const countingTime = 100 * time.Millisecond
	if err := h.skipPast("Warm-up started"); err != nil {
		return t, err
	}
	time.Sleep(j.Case.Ramp)
	began, err := j.beginTurn(p, h, "Main benchmark duration is started")
	if err != nil {
		return t, err
	}
	time.Sleep(j.Case.Time - countingTime)
	open, counted := h.connections()
	if err := h.skipPast("Main benchmark duration is over"); err != nil {
		return t, err
	}
	t, err = j.turnSince(began, p)
	t.Late = !counted
	if counted {
		t.Failed = max(0, j.Case.Workers-open)
	}
	return t, err
}

// beginTurn holds the proxy to its share, and reads the clocks once h2load has printed a line.
func (j job) beginTurn(p limited, h *h2load, line string) (reading, error) {
	if err := p.quota.limit(j.Case.Share); err != nil {
		return reading{}, err
	}
	if err := h.skipPast(line); err != nil {
		return reading{}, err
	}
	return j.read(p)
}

// h2loadCounts are from h2load's report, which leaves out the warm-up.
type h2loadCounts struct {
	answered  int    // with a status of 2xx
	failed    int    // with any other status, or with none
	connected bool   // some client has completed a connect or a handshake
	protocol  string // as negotiated
}

var (
	h2loadRequests = regexp.MustCompile(`(?m)^requests: .* (\d+) succeeded, (\d+) failed, `)
	h2loadStatuses = regexp.MustCompile(`(?m)^status codes: \d+ 2xx, (\d+) 3xx, `)
	h2loadConnects = regexp.MustCompile(`(?m)^time for connect: +\S+ +(\S+) `)
	h2loadProtocol = regexp.MustCompile(`(?m)^Application protocol: (\S+)`)
)

func parseH2load(text string) (c h2loadCounts, err error) {
	requests := h2loadRequests.FindStringSubmatch(text)
	statuses := h2loadStatuses.FindStringSubmatch(text)
	connects := h2loadConnects.FindStringSubmatch(text)
	if requests == nil || statuses == nil || connects == nil {
		return c, fmt.Errorf("h2load's report lacks its requests, status codes or connect times:\n%s", text)
	}
	number := func(digits string) int {
		n, _ := strconv.Atoi(digits) // the patterns admit nothing else
		return n
	}
	redirected := number(statuses[1]) // which h2load counts as a success
	c.answered = number(requests[1]) - redirected
	c.failed = number(requests[2]) + redirected
	c.connected = connects[1] != "0us"
	if m := h2loadProtocol.FindStringSubmatch(text); m != nil {
		c.protocol = m[1]
	}
	return c, nil
}
