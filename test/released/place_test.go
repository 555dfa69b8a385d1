//go:build linux

package released

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

func TestMain(m *testing.M) { os.Exit(rig.Main(m)) }

// side is one of the two programs, at a place where the other has been or will be:
// the same addresses, the same paths.
type side struct {
	*rig.Process
	t     testing.TB
	bin   string
	dir   string
	block rig.Block
}

// both runs f with the last release and with ours, each in a new directory of
// the same name.
func both(t *testing.T, f func(s *side) map[string]string) (released, ours map[string]string) {
	t.Helper()
	rig.Slow(t)
	old, now := rig.LastRelease.Bin(t), rig.Bin(t)
	block, parent := rig.NewBlock(t), rig.Dir(t)
	run := func(bin string) map[string]string {
		s := &side{t: t, bin: bin, dir: filepath.Join(parent, "place"), block: block}
		if err := os.Mkdir(s.dir, 0o755); err != nil {
			t.Fatal(err)
		}
		defer os.RemoveAll(s.dir)
		defer func() {
			if s.Process != nil {
				s.Kill()
			}
		}()
		return f(s)
	}
	return run(old), run(now)
}

func lastReleaseBin(t testing.TB) string { return rig.LastRelease.Bin(t) }

// expand puts this place into a text.
func (s *side) expand(text string) string {
	return strings.NewReplacer("{dir}", s.dir, "{listen}", s.block.Listen(), "{control}", s.control(),
		"{a}", s.server(0), "{b}", s.server(1), "{c}", s.server(2), "{host}", s.block.Host(1)).Replace(text)
}

func (s *side) expandAll(args []string) []string {
	all := make([]string, len(args))
	for i, a := range args {
		all[i] = s.expand(a)
	}
	return all
}

func (s *side) control() string { return filepath.Join(s.dir, "control") }

func (s *side) server(i int) string { return s.block.Addr(11+i, 9001+i) }

// start runs pen in the foreground and waits for its control port.
func (s *side) start(args ...string) {
	s.t.Helper()
	args = append([]string{"-f", "-u", "root", "-C", s.control()}, s.expandAll(args)...)
	s.Process = rig.Start(s.t, s.dir, filepath.Join(s.bin, "pen"), args...)
	if !poll.Holds(rig.Patience, func() bool { _, err := rig.Ask(s.control(), "pid"); return err == nil || s.Exited() }) || s.Exited() {
		s.t.Fatalf("%s does not answer: %s", s.bin, s.Stderr())
	}
}

func (s *side) ask(command string) string {
	s.t.Helper()
	reply, err := rig.Ask(s.control(), s.expand(command))
	if err != nil {
		s.t.Fatalf("%s: %q: %v", s.bin, command, err)
	}
	return reply
}

// run runs one of the two commands to its end. The status comes first in the result.
func (s *side) run(name string, args ...string) (status int, stdout, stderr string) {
	s.t.Helper()
	p := rig.Start(s.t, s.dir, filepath.Join(s.bin, name), s.expandAll(args)...)
	status, ended := p.Wait(rig.Patience)
	if !ended {
		s.t.Fatalf("%s %q does not end", name, args)
	}
	return status, p.Stdout(), p.Stderr()
}

// prepare writes the files that the examples name.
func prepare(s *side) {
	s.t.Helper()
	_, key, _ := s.run("pen", "--genkey")
	for name, text := range map[string]string{
		"cert.pem": certificate(s.t), "empty": "", "authorities/ca.pem": certificate(s.t), "names/localhost.crt": certificate(s.t),
		"names/localhost.key": certificate(s.t), "cluster.key": key, "notify": "#!/bin/sh\n", "password": "secret\n", "users": users,
		"tsig": "hmac-sha256:pen:c2VjcmV0\n", "eab": "id c2VjcmV0\n", "revoked.pem": rig.RevocationList(s.t, certificate(s.t)),
		"tokens":    "monitor read 0123456789abcdef0123456789abcdef\n",
		"countries": string(rig.Countries(time.Now(), map[netip.Prefix]string{netip.MustParsePrefix("127.0.0.0/8"): "SE"})),
	} {
		if err := os.MkdirAll(filepath.Dir(filepath.Join(s.dir, name)), 0o755); err != nil {
			s.t.Fatal(err)
		}
		rig.WriteFile(s.t, s.dir, name, text)
	}
	for name, mode := range map[string]os.FileMode{"notify": 0o755, "cluster.key": 0o600, "tokens": 0o600, "password": 0o600, "tsig": 0o600, "eab": 0o600, "users": 0o600} {
		if err := os.Chmod(filepath.Join(s.dir, name), mode); err != nil {
			s.t.Fatal(err)
		}
	}
}

// certificate is the same one in both places.
var certificate = func() func(testing.TB) string {
	var once sync.Once
	var text string
	return func(t testing.TB) string {
		once.Do(func() { text = rig.Certificate(t) })
		return text
	}
}()
