//go:build linux

package cloud

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"pen/test/lib/lab"
	"pen/test/lib/rig"
)

func TestMain(m *testing.M) { os.Exit(rig.Main(m)) }

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// A provider is what the mocks share: one address, which moves some time after the request.
type provider struct {
	*lab.Lab
	t       *testing.T
	program string

	mu      sync.Mutex // guards the rest; held while a request is served
	owner   int        // the node that has the address, from 1; 0: none
	moves   int        // accepted so far
	moving  bool
	delay   time.Duration
	budget  int            // requests that the rate limit still allows
	broken  bool           // a proxy before the API answers 502
	deliver func(node int) // changes the network; may be nil
}

const mockAt = "127.0.0.1:8169"

// newProvider installs an example program whose settings are its sample and then more, and serves
// api to it on each node.
func newProvider(t *testing.T, name, more string, api func(p *provider, node int) http.Handler) *provider {
	rig.NeedRoot(t)
	for _, tool := range []string{"curl", "jq"} {
		_, err := exec.LookPath(tool)
		rig.Need(t, err == nil, tool)
	}
	rig.ParallelUnlessLong(t)
	l, err := lab.New(lab.Config{Servers: 1})
	must(t, err)
	t.Cleanup(func() { must(t, l.Close()) })
	p := &provider{Lab: l, t: t, program: filepath.Join(l.Dir, name), delay: 300 * time.Millisecond, budget: 3600}
	t.Cleanup(func() { p.set(func() { p.deliver = nil }) })

	source, err := filepath.Abs("../../deploy/cloud/" + name)
	must(t, err)
	must(t, os.Symlink(source, p.program))
	sample, err := os.ReadFile(source + ".env")
	must(t, err)
	rig.WriteFile(t, l.Dir, name+".env", fmt.Sprintf("%s\nAPI=http://%s/api\nMETADATA=http://%[2]s/metadata\n%s\n", sample, mockAt, more))
	for i, n := range l.Nodes {
		listener, err := n.Listen(mockAt)
		must(t, err)
		handler := api(p, i+1)
		server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			p.mu.Lock()
			defer p.mu.Unlock()
			if p.broken && strings.HasPrefix(r.URL.Path, "/api") {
				http.Error(w, "<html>Bad Gateway</html>", http.StatusBadGateway)
				return
			}
			handler.ServeHTTP(w, r)
		})}
		go server.Serve(listener)
		t.Cleanup(func() { server.Close() })
	}
	return p
}

func (p *provider) set(change func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change()
}

// move begins to move the address. It is called with mu held.
func (p *provider) move(to int) {
	p.moves, p.moving = p.moves+1, true
	time.AfterFunc(p.delay, func() {
		p.set(func() {
			if p.owner, p.moving = to, false; p.deliver != nil && to != 0 {
				p.deliver(to)
			}
		})
	})
}

// limited counts a request, and reports whether the rate limit refuses it.
func (p *provider) limited() bool {
	p.budget--
	return p.budget < 0
}

// expect runs the program on a node. Its first line of output must contain says.
func (p *provider) expect(node int, args string, status int, says string) {
	p.t.Helper()
	out, err := p.Nodes[node-1].Run(p.t.Context(), append([]string{"env", "-i", "PATH=/usr/bin:/bin", p.program}, strings.Fields(args)...)...)
	got := 0
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		got = exit.ExitCode()
	} else {
		must(p.t, err)
	}
	if first, _, _ := strings.Cut(out, "\n"); got != status || !strings.Contains(first, says) || says == "" && out != "" {
		p.t.Errorf("%s on node %d: got status %d and %q, want %d and %q", args, node, got, out, status, says)
	}
}

func (p *provider) has(owner, moves int) {
	p.t.Helper()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.owner != owner || p.moves != moves || p.moving {
		p.t.Errorf("node %d has the address after %d moves (moving: %v), want node %d after %d", p.owner, p.moves, p.moving, owner, moves)
	}
}

// configure adds a line to the program's settings.
func (p *provider) configure(line string) {
	text, err := os.ReadFile(p.program + ".env")
	must(p.t, err)
	must(p.t, os.WriteFile(p.program+".env", fmt.Appendln(text, line), 0o600))
}
