//go:build linux

package released

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"pen/test/lib/lab"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// TestClusterReplies plays transcripts of `cluster ...` to a cluster of the last
// release and to one of ours. Both must say what stands there, or more.
//
// The replies are written down, and not taken from the released cluster as it runs: a
// passing remark of that one, after an election on a busy machine, would be demanded of ours.
func TestClusterReplies(t *testing.T) {
	rig.Slow(t)
	rig.NeedRoot(t)
	bins := map[string]func(testing.TB) string{
		"ours":                  rig.Bin,
		rig.LastRelease.Version: lastReleaseBin,
	}
	for version, build := range bins {
		t.Run(version, func(t *testing.T) {
			bin := build(t)
			t.Parallel()
			for file, nodes := range map[string]int{"three_nodes.txt": 3, "two_nodes.txt": 2} {
				t.Run(file, func(t *testing.T) {
					p := newPlayer(t, bin, nodes)
					for _, s := range readTranscript(t, filepath.Join("testdata", "transcripts", file)) {
						p.play(t, s)
					}
				})
			}
		})
	}
}

// step is a line "NODE$ WORDS" of a transcript, and the lines up to the next one. The
// words are for penctl, except for "SIGTERM", which ends pen there. Lines with # are comments.
type step struct {
	node  string
	words []string
	reply string // masked; its last line is penctl's exit status
}

func readTranscript(t *testing.T, path string) (steps []step) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		switch node, command, ok := strings.Cut(line, "$ "); {
		case strings.HasPrefix(line, "#"), line == "\n":
		case ok:
			steps = append(steps, step{node: node, words: strings.Fields(command)})
		default:
			steps[len(steps)-1].reply += line
		}
	}
	return steps
}

// player is a cluster that a transcript is played to.
type player struct {
	*lab.Cluster
	nodes []*lab.Node
	bin   string
}

func newPlayer(t *testing.T, bin string, nodes int) *player {
	t.Helper()
	l, err := lab.New(lab.Config{Nodes: nodes})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	})
	c, err := l.NewCluster(bin, "timing vm", "gateway 10.0.0.100") // the clients' router
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Start(l.Nodes...); err != nil {
		t.Fatal(err)
	}
	p := &player{c, l.Nodes, bin}
	var table string
	poll.Until(t, 3*rig.Patience, func() bool {
		table = p.ask(t, l.Nodes[0], "cluster")
		// The version comes by gossip, later than the rest.
		return strings.Count(table, " yes ~ same") == nodes && strings.Count(table, " voter ") == nodes && strings.Contains(table, "HOLDER(quorum)")
	}, func() string { return fmt.Sprintf("no cluster of %d:\n%s\n%s", nodes, table, c.Pen(l.Nodes[0]).Log()) })
	return p
}

// play repeats a command until it gets the reply, since nodes hear of a change a little later.
func (p *player) play(t *testing.T, s step) {
	t.Helper()
	n := p.nodes[slices.IndexFunc(p.nodes, func(n *lab.Node) bool { return n.Name == s.node })]
	if s.words[0] == "SIGTERM" {
		p.Pen(n).Signal(syscall.SIGTERM)
		if _, ended := p.Pen(n).Wait(rig.Patience); !ended {
			t.Fatalf("%s does not end:\n%s", n.Name, p.Pen(n).Log())
		}
		return
	}
	var replies []string
	poll.Until(t, 2*rig.Patience, func() bool {
		p.moveAddressToFirst(t)
		reply := p.ask(t, n, s.words...)
		replies = append(replies, reply)
		return len(missing(strings.TrimSpace(s.reply), reply)) == 0
	}, func() string {
		return fmt.Sprintf("%s$ %s\nwant:\n%s\ngot first:\n%s\nand last:\n%s", s.node, strings.Join(s.words, " "), s.reply, replies[0], replies[len(replies)-1])
	})
}

var heldByOther = regexp.MustCompile(`(?m)^holder pen[2-9] `)

// moveAddressToFirst makes the first node the holder, as the transcripts have it, whoever was
// elected.
func (p *player) moveAddressToFirst(t *testing.T) {
	if first := p.nodes[0]; heldByOther.MatchString(p.ask(t, first, "cluster")) {
		p.ask(t, first, "cluster", "transfer", first.Name)
	}
}

// ask returns the masked reply and the exit status. It waits longer than lab's Ask, for a
// rehearsal.
func (p *player) ask(t *testing.T, n *lab.Node, words ...string) string {
	ctx, cancel := context.WithTimeout(t.Context(), 2*rig.Patience)
	defer cancel()
	text, err := n.Run(ctx, append([]string{filepath.Join(p.bin, "penctl"), p.Control(n)}, words...)...)
	status := 0
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		status = exit.ExitCode()
	} else if err != nil {
		t.Fatal(err)
	}
	for _, m := range masks {
		text = m.pattern.ReplaceAllString(text, m.with)
	}
	return fmt.Sprintf("%sexit %d\n", text, status)
}

// masks put ~ for what is up to the clock and the elections, and for the level and the settings
// that a new cluster begins with.
var masks = []struct {
	pattern *regexp.Regexp
	with    string
}{
	{regexp.MustCompile(`\b(\d+m)?\d+(\.\d+)? ?(ms|µs|s)\b`), "~"},
	{regexp.MustCompile(`\b(term|moves|changes|entry|clients|state level) \d+`), "$1 ~"},
	// Whether the address has moved depends on who was elected first.
	{regexp.MustCompile(`moves ~(, the last from \S+ to \S+ ~ ago in term ~: .*| since this node started)`), "moves ~"},
	{regexp.MustCompile(`to pen\d and takes it back; pen\d`), "to ~ and takes it back; ~"},
	{regexp.MustCompile(`\d+ of \d+ connects`), "~ of ~ connects"},
	{regexp.MustCompile(`(settings|table) [0-9a-f]{16}`), "$1 ~"},
	{regexp.MustCompile(`(?m)(:7950 +\d+) +\d+ +\d+`), "$1 ~ ~"},      // APPLIED and LAG
	{regexp.MustCompile(`(HOLDER\(fallback\)): .*`), "$1: ~"},         // which sign of the other's end came first
	{regexp.MustCompile(`(:7950 .* )\S+( +(same|DIFFERS))`), "$1~$2"}, // VERSION
	{varies, "~"},
	{regexp.MustCompile(` +`), " "},
}
