//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"pen/internal/base/wait"
	"pen/test/lib/lab"
	"pen/test/lib/rig"
	"pen/test/lib/streams"
)

// backVIP is the virtual address towards the servers, which `survive` needs.
const backVIP = "10.0.1.10/24"

// keepers are the contenders of -connections, for one scenario.
func keepers(bin string, c scenario) (all []contender) {
	for _, k := range contenders(bin) {
		switch k.Name {
		case ours:
			k.recovery = 0 // a cluster tells when it is ready
			k.build = func(l *lab.Lab) (programs, error) { return newPens(l, bin, c.penConfig(l)...) }
		case "keepalived 0.1s + haproxy":
			k.build = c.newPair
		default:
			continue
		}
		all = append(all, k)
	}
	return all
}

func (c scenario) penConfig(l *lab.Lab) []string {
	lines := []string{"drain_timeout 30"}
	if c.survive {
		lines = append(lines, "vip "+backVIP)
	}
	for _, s := range c.services {
		lines = append(lines, "service "+s.name, fmt.Sprint("listen ", s.port), fmt.Sprint("conn_max ", s.connMax))
		if s.tls {
			lines = append(lines, "ssl_certificate "+certificateIn(l))
		}
		if s.parse {
			lines = append(lines, "http")
		}
		if c.survive {
			lines = append(lines, "survive")
		}
		for i, server := range l.Servers {
			lines = append(lines, fmt.Sprintf("server %d address %s port %d", i, server.Addr, s.to))
		}
	}
	return lines
}

// newPair gives haproxy the same services. Preemption is off, as it is in pen.
func (c scenario) newPair(l *lab.Lab) (programs, error) {
	var b strings.Builder
	for _, s := range c.services {
		fmt.Fprintf(&b, "listen %s_\n\tbind *:%d", s.name, s.port)
		if s.tls {
			fmt.Fprintf(&b, " ssl crt %s", certificateIn(l))
		}
		if s.parse {
			b.WriteString("\n\tmode http")
		}
		b.WriteString("\n\tbalance source\n")
		for _, server := range l.Servers {
			fmt.Fprintf(&b, "\tserver %s %s:%d\n", server.Name, server.Addr, s.to)
		}
	}
	p, err := newPair(l)
	for _, n := range l.Nodes {
		file := filepath.Join(n.Dir, "haproxy.cfg")
		err = errors.Join(err, edit(file, "listen web\n", b.String()+"listen web\n"),
			edit(file, "maxconn 4000", "maxconn 9600"),
			edit(filepath.Join(n.Dir, "keepalived.conf"), "state BACKUP", "state BACKUP\n\tnopreempt"))
	}
	return p, err
}

func certificateIn(l *lab.Lab) string { return filepath.Join(l.Dir, "certificate.pem") }

// stage is a contender that runs in a lab of its own, with servers and observers.
type stage struct {
	scenario
	contender contender
	lab       *lab.Lab
	programs  programs
	server    *streams.Server
	watch     *lab.Watch
}

// onStage sets a scenario up for a contender, calls f, and removes everything.
func onStage(ctx context.Context, c scenario, k contender, f func(*stage) error) (err error) {
	s := &stage{scenario: c, contender: k}
	if s.lab, err = lab.New(lab.Config{}); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.lab.Close()) }()
	if s.server, err = streams.InLab(s.lab); err != nil {
		return err
	}
	defer s.server.Close()
	if c.loss > 0 {
		if err := s.lab.Lose(c.loss); err != nil {
			return err
		}
	}
	if c.delay > 0 {
		end, err := s.lab.Delay(c.delay)
		if err != nil {
			return err
		}
		defer end()
	}
	certificate, err := rig.NewCertificate()
	if err != nil {
		return err
	}
	if err := os.WriteFile(certificateIn(s.lab), []byte(certificate), 0o600); err != nil {
		return err
	}
	if s.programs, err = k.build(s.lab); err != nil {
		return err
	}
	if err = s.restore(ctx); err == nil {
		if s.watch, err = s.lab.Watch(clients); err == nil {
			err = f(s)
		}
	}
	if err != nil {
		err = fmt.Errorf("%w\n%s", err, s.logs())
	}
	return err
}

// restore starts what does not run, and waits until all nodes could take the address.
func (s *stage) restore(ctx context.Context) error {
	for _, n := range s.lab.Nodes {
		if err := s.programs.start(n); err != nil {
			return err
		}
	}
	if !wait.Sleep(ctx, s.contender.recovery) {
		return ctx.Err()
	}
	if err := s.programs.rest(ctx); err != nil {
		return err
	}
	_, err := ready(ctx, s.lab, s.programs)
	return err
}

// logs returns the last lines that each node's proxy has written.
func (s *stage) logs() string {
	const most = 20
	var b strings.Builder
	for _, n := range s.lab.Nodes {
		if p := s.programs.proxy(n); p != nil {
			lines := strings.SplitAfter(p.Log(), "\n")
			fmt.Fprintf(&b, "%s:\n%s", n.Name, strings.Join(lines[max(0, len(lines)-most):], ""))
		}
	}
	return b.String()
}
