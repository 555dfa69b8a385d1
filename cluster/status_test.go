package cluster

import (
	"encoding"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/netip"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	"pen/cluster/internal/transport"
	"pen/test/lib/racedetector"
)

// TestStatusDocument: what programs read has one style, whatever is added to it.
func TestStatusDocument(t *testing.T) {
	snake := regexp.MustCompile("^[a-z][a-z0-9_]*$")
	text := reflect.TypeFor[encoding.TextMarshaler]()
	var look func(reflect.Type, string)
	look = func(ty reflect.Type, path string) {
		switch {
		case ty == reflect.TypeFor[time.Duration]() && !strings.HasSuffix(path, "_ns"):
			t.Errorf("%s: a duration that does not tell its unit", path)
		case ty.Implements(text):
		case ty.Kind() == reflect.Slice:
			look(ty.Elem(), path)
		case ty.Kind() == reflect.Struct:
			for field := range ty.Fields() {
				name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
				if name == "-" {
					continue
				}
				if field.IsExported() && !snake.MatchString(name) {
					t.Errorf("%s: field %s of %v is called %q", path, field.Name, ty, name)
				}
				look(field.Type, path+"."+name)
			}
		}
	}
	look(reflect.TypeFor[NodeStatus](), "status")
	b, err := json.Marshal(NodeStatus{Refused: []transport.Refusal{{Peer: netip.MustParseAddr("10.0.0.9"), Reason: transport.WrongKey}}})
	if err != nil || !strings.Contains(string(b), `"reason":"wrong key"`) || !strings.Contains(string(b), `"peer":"10.0.0.9"`) {
		t.Errorf("%s, %v", b, err)
	}
}

// TestHealthyIsQuiet: nodes that start, work, transfer and stop have nothing to
// warn of, but for what raft says of elections and of peers that are not there.
func TestHealthyIsQuiet(t *testing.T) { racedetector.BubbleOrSkip(t, healthyIsQuiet) }

func healthyIsQuiet(t *testing.T) {
	l := &testLog{}
	c := newTestCluster(t, 3)
	c.log = slog.New(slog.NewTextHandler(l, nil))
	read := 0
	judge := func() {
		said := l.String()
		for s := range strings.Lines(said[read:]) {
			judgeLine(t, s)
		}
		read = len(said)
	}
	for round := range 2 {
		h := c.form()
		for i := range 3 {
			c.propose(i, i)
		}
		to := (h + 1) % 3
		await(t, "a successor", 5*time.Second, func() bool {
			o, _ := c.nodes[h].Transfers.situation(c.nodes[h].core.Load()).CapacityOf(c.nodes[to].ID())
			return !o.IsZero()
		})
		if err := c.nodes[h].Transfer(t.Context(), fmt.Sprint("lb", to)); err != nil {
			t.Fatal(err)
		}
		judge()
		c.kill(0)
		if round == 1 {
			await(t, "the others to hear a good-bye", 10*time.Second, func() bool { return strings.Contains(l.String(), `msg="member left"`) })
		}
		c.kill(1)
		c.kill(2)
		judge()
	}
}

// judgeLine finds fault with a line that a healthy cluster does not write. While the
// nodes start or stop one after another some miss the others, and it depends on how
// busy the machine is whether they have time to say so.
func judgeLine(t *testing.T, s string) {
	t.Helper()
	loud := strings.Contains(s, "level=WARN") || strings.Contains(s, "level=ERROR")
	missing := []string{
		"failed to appendEntries to", "failed to pipeline appendEntries", "failed to heartbeat to", "failed to make requestVote RPC", "failed to contact", "connection refused",
		// A busy machine may take longer than raft's timers between the first node and the last.
		"starting election", "restarting election", "rejecting pre-vote request",
	}
	for _, m := range missing {
		if strings.Contains(s, m) && !strings.Contains(s, "closed network") {
			loud = false
		}
	}
	if loud || strings.Contains(s, "closed network") {
		t.Errorf("%s", strings.TrimSpace(s))
	}
}

func TestDigestsAreComparedOnlyWithinAVersion(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.opened = func(i int, n *Node) { n.SetDigest(uint64(i + 1)) }
		for i, version := range []string{"2.0.0", "2.0.0", "1.9.0"} {
			c.version = version
			c.start(i)
		}
		await(t, "three voters", 10*time.Second, c.members(3))
		time.Sleep(10 * time.Second) // for gossip
		for name, want := range map[string]uint64{"lb0": 1, "lb1": 2, "lb2": 0} {
			m, err := c.nodes[0].Status().Find(name)
			if err != nil || m.Version == "" || m.Digest != want {
				t.Errorf("%s: got digest %d of version %q, %v, want %d", name, m.Digest, m.Version, err, want)
			}
		}
	})
}
