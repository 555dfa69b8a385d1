//go:build linux

package main

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"

	"pen/bench/internal/report"
)

// The kinds of program.
const (
	pen     = "pen"
	haproxy = "haproxy"
	nginx   = "nginx"
	dnsdist = "dnsdist"
)

// A contender is a program to measure.
type contender struct {
	report.Contender
	Path string
}

// contenders returns the programs of a case, with the pen under test first. A missing peer is an
// error, since it might have been the cheapest.
func (o options) contenders(b benchmark) (all []contender, err error) {
	add := func(kind string, role report.Role, path string) {
		all = append(all, contender{report.Contender{Kind: kind, Role: role}, path})
	}
	add(pen, report.Subject, filepath.Join(o.bin, pen))
	if b.Share == 0 { // a turn at the capacity takes too long, and has a proof of its own
		add(pen, report.Control, filepath.Join(o.bin, pen))
	}
	if o.baseline != "" && b.hasBaseline() {
		add(pen, report.Baseline, filepath.Join(o.baseline, pen))
	}
	if b.isOwnPeer() { // see ChecksPasswords, HashesKey and Diverts
		add(pen, report.Peer, filepath.Join(o.bin, pen))
	}
	for _, kind := range b.Peers {
		if o.peers == "" || b.Idlers == 0 { // a crowd takes too long to connect to both releases
			add(kind, report.Peer, kind)
		}
		if o.peers != "" {
			add(kind, report.Peer, filepath.Join(o.peers, kind))
		}
	}
	for i := range all {
		if err := all[i].identify(); err != nil {
			return nil, err
		}
	}
	return all, nil
}

var versionPattern = regexp.MustCompile(`\d+\.\d+\.\d+(\+\w+)?`)

// identify makes the path absolute, and asks the program for its version.
func (c *contender) identify() error {
	path, err := exec.LookPath(c.Path)
	if err != nil {
		return fmt.Errorf("%w; make bench provides all programs", err)
	}
	if c.Path, err = filepath.Abs(path); err != nil {
		return err
	}
	flag := "--version"
	if c.Kind == haproxy || c.Kind == nginx {
		flag = "-v"
	}
	text, err := output(c.Path, flag)
	c.Version = cmp.Or(versionPattern.FindString(text), "unknown")
	return err
}

// command returns the command line that runs the program in the foreground.
func (c contender) command(config string) []string {
	switch c.Kind {
	case haproxy:
		return []string{c.Path, "-db", "-f", config}
	case nginx:
		return []string{c.Path, "-e", "stderr", "-p", filepath.Dir(config), "-c", config}
	case dnsdist:
		return []string{c.Path, "--supervised", "--disable-syslog", "-C", config}
	default:
		return []string{c.Path, "-f", "-u", "nobody", "-F", config}
	}
}

// StreamModule returns the file that nginx needs for TCP and UDP; none if the module is built in.
func (c contender) StreamModule() string {
	for _, dir := range []string{".", "../lib/nginx/modules"} {
		file := filepath.Join(filepath.Dir(c.Path), dir, "ngx_stream_module.so")
		if _, err := os.Stat(file); err == nil {
			return file
		}
	}
	return ""
}
