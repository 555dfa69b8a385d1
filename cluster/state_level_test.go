package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"pen/cluster/internal/storage"
	"pen/cluster/internal/transport"
	"pen/state"
	"pen/test/lib/racedetector"
)

func TestLevelThatAllKnow(t *testing.T) {
	const base, newest = state.BaseLevel, state.NewestLevel
	for _, c := range []struct {
		name  string
		all   []peerVersion
		want  state.Level
		waits []string
	}{
		{"alone", nil, newest, nil},
		{"all new", []peerVersion{{name: "b", heard: true, knows: newest}, {name: "c", heard: true, knows: newest + 1}}, newest, nil},
		{"one old", []peerVersion{{name: "b", heard: true, knows: newest}, {name: "c", heard: true, knows: base}}, base, []string{fmt.Sprint("c knows up to ", base)}},
		{"one is away", []peerVersion{{name: "b", heard: false, knows: newest}}, base, []string{"b is not heard of"}},
	} {
		got, waits := commonLevel(c.all, newest)
		if got != c.want || !slices.Equal(waits, c.waits) {
			t.Errorf("%s: got %d %q, want %d %q", c.name, got, waits, c.want, c.waits)
		}
	}
}

func TestNodesOfOneNameAreDistinguished(t *testing.T) {
	at := func(s string) netip.AddrPort { return netip.MustParseAddrPort(s) }
	_, waits := commonLevel(disambiguate([]peerVersion{
		{name: "vm", heard: true, knows: 11, at: at("10.0.0.12:7951")},
		{name: "vm", heard: true, knows: 11, at: at("10.0.0.13:7951")},
		{name: "lb4", heard: true, knows: 11, at: at("10.0.0.14:7951")},
		{name: "lb1", at: at("10.0.0.15:7951")},
		{name: "10.0.0.16:7951", at: at("10.0.0.16:7951")},
		{name: "10.0.0.16:7951", at: at("10.0.0.16:7951")},
	}, "lb1"), 12)
	want := []string{
		"vm (10.0.0.12:7951) knows up to 11", "vm (10.0.0.13:7951) knows up to 11", "lb4 knows up to 11",
		"lb1 (10.0.0.15:7951) is not heard of", "10.0.0.16:7951 is not heard of", "10.0.0.16:7951 is not heard of",
	}
	if !slices.Equal(waits, want) {
		t.Errorf("got %q, want %q", waits, want)
	}
}

// proposeFirstSettings gives a cluster its first settings, at the level of the previous release.
func (c *testCluster) proposeFirstSettings(n *testNode) {
	c.t.Helper()
	seed, err := state.Command{}.Append(nil)
	if err != nil {
		c.t.Fatal(err)
	}
	r, err := n.Propose(c.t.Context(), state.Command{Ops: []state.Op{state.SetLevel{Level: state.BaseLevel}, state.SetSeed{Seed: seed}}})
	if err = errors.Join(err, r.Err); err != nil {
		c.t.Fatal(err)
	}
}

func TestLevelRisesWhenAllAreThere(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		a, b := c.start(0), c.start(1)
		<-a.Joined()
		<-b.Joined()
		c.proposeFirstSettings(a)
		time.Sleep(2 * reportInterval)
		if s := a.Status().Level; s.Now != state.BaseLevel || len(s.Waits) != 1 || !strings.Contains(s.Waits[0], "is not heard of") {
			t.Errorf("while one is away: got %+v", s)
		}
		last := c.start(2)
		await(t, "the raise", 20*time.Second, func() bool {
			to, err := a.RaiseLevel(t.Context(), "operator")
			return err == nil && to == state.NewestLevel
		})
		for i, n := range []*testNode{a, b, last} {
			await(t, "the newest level", 20*time.Second, func() bool {
				return n.Status().Level.Now == state.NewestLevel && n.mux.Hello().Level == uint32(state.NewestLevel)
			})
			if s := n.Status().Level; len(s.Waits) > 0 {
				t.Errorf("node %d: %+v", i, s)
			}
		}
		old := b.mux.Hello()
		old.StateVersion, old.Level = uint32(state.BaseLevel), uint32(state.BaseLevel)
		r := a.mux.Hello().CheckCompatible(old)
		if want := fmt.Sprintf("state level %d is in use, lb1 knows up to %d: install a newer version there", state.NewestLevel, state.BaseLevel); r == nil || r.Reason != transport.OtherVersion || r.Detail != want {
			t.Errorf("an old program: got %v, want %s", r, want)
		}
		c.kill(2)
		// This program, on the disk of a later one that has raised the level.
		name := filepath.Join(c.path(2), "cluster", storage.NodeMetaName)
		var p storage.NodeMeta
		text, err := os.ReadFile(name)
		if err == nil {
			err = json.Unmarshal(text, &p)
		}
		if err != nil || p.Level != uint32(state.NewestLevel) {
			t.Fatalf("node metadata says level %d, %v", p.Level, err)
		}
		if text, err = json.Marshal(storage.NodeMeta{Node: p.Node, Level: p.Level + 1}); err == nil {
			err = os.WriteFile(name, text, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
		_, err = Open(Config{Name: "shop", Key: c.key, Peers: c.peers, Self: c.peers[2].Addr, Dir: c.path(2), HeartbeatTimeout: c.hb, Log: slog.New(slog.DiscardHandler)})
		if want := fmt.Sprintf("the cluster uses state level %d, and this program knows up to %d: install a version that knows it", state.NewestLevel+1, state.NewestLevel); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	})
}

func TestQuery(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 2)
		c.answer = func(_ context.Context, what string) ([]byte, error) {
			if what == "nonsense" {
				return nil, errors.New("that is nonsense")
			}
			return []byte("you asked for " + what), nil
		}
		a, b := c.start(0), c.start(1)
		<-a.Joined()
		<-b.Joined()
		await(t, "both", 20*time.Second, func() bool { return len(a.Status().Members) == 2 && a.Status().LiveVoters == 2 })
		for _, node := range []string{"lb0", "lb1"} {
			if got, err := a.Query(t.Context(), node, "this"); err != nil || string(got) != "you asked for this" {
				t.Errorf("%s: got %q, %v", node, got, err)
			}
			if _, err := a.Query(t.Context(), node, "nonsense"); err == nil || !strings.Contains(err.Error(), "that is nonsense") {
				t.Errorf("%s: got %v", node, err)
			}
		}
		if _, err := a.Query(t.Context(), "lb7", "this"); err == nil || !strings.Contains(err.Error(), `no member is called "lb7"`) {
			t.Errorf("got %v", err)
		}
	})
}

func TestLevelDelayCounts(t *testing.T) {
	peers := func(heard bool, knows state.Level) []peerVersion {
		return []peerVersion{{name: "b", heard: true, knows: state.NewestLevel}, {name: "c", heard: heard, knows: knows}}
	}
	var c levelDelayClock
	now := time.Now()
	for i, step := range []struct {
		after time.Duration
		all   []peerVersion
		want  time.Duration
	}{
		{0, peers(true, state.NewestLevel), levelDelay},
		{time.Hour, peers(true, state.NewestLevel), levelDelay - time.Hour},
		{time.Hour, peers(false, 0), levelDelay - time.Hour}, // nobody knows with what it comes back
		{time.Hour, peers(false, 0), levelDelay - time.Hour},
		{time.Hour, peers(true, state.NewestLevel), levelDelay - time.Hour},
		{time.Hour, peers(true, state.NewestLevel), levelDelay - 2*time.Hour},
		{time.Hour, peers(true, state.NewestLevel-1), levelDelay}, // it went back
		{time.Hour, peers(true, state.NewestLevel), levelDelay},
		{levelDelay, peers(true, state.NewestLevel), 0},
	} {
		now = now.Add(step.after)
		c.advance(now, step.all)
		if got := c.left(); got != step.want {
			t.Errorf("step %d: %v left, want %v", i, got, step.want)
		}
	}
}

// A cluster that runs stays at its level, so that each node can go back, until somebody says
// otherwise.
func TestLevelWaitsForTheOperator(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		a, b := c.start(0), c.start(1)
		<-a.Joined()
		<-b.Joined()
		c.proposeFirstSettings(a)
		if _, err := b.RaiseLevel(t.Context(), "operator"); err == nil || !strings.Contains(err.Error(), "is not heard of") {
			t.Errorf("while one is away: got %v", err)
		}
		last := c.start(2)
		<-last.Joined()
		time.Sleep(20 * time.Second)
		for i, n := range []*testNode{a, b, last} {
			if s := n.Status().Level; s.Now != state.NewestLevel-1 || len(s.Waits) > 0 || s.Delay < 86000 || s.Delay > 86400 {
				t.Errorf("node %d: got %+v", i, s)
			}
		}
		if to, err := b.RaiseLevel(t.Context(), "operator"); err != nil || to != state.NewestLevel {
			t.Errorf("got level %d, %v", to, err)
		}
		for _, n := range []*testNode{a, b, last} {
			await(t, "the newest level", 5*time.Second, func() bool { return n.Status().Level.Now == state.NewestLevel })
		}
	})
}

// Only the migration raises such a state to the level of the previous release.
func TestFirstCommandRaisesAnOldState(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		n := c.nodes[c.form()]
		must(t, n.store.Meta.Update(func(m *storage.NodeMeta) { m.LevelKnown = levelDelay })) // counted for an earlier level
		for i, want := range [][]state.Op{{state.SetLevel{Level: state.ReplayLevel}, permit(0).Ops[0]}, {permit(1).Ops[0]}} {
			r, err := n.Propose(t.Context(), state.Command{Ops: append(permit(i).Ops, state.Timestamp{Wall: 1})})
			must(t, errors.Join(err, r.Err))
			if got := n.View().Changes()[i].Ops(); fmt.Sprint(got) != fmt.Sprint(want) {
				t.Errorf("command %d: got %v, want %v", i, got, want)
			}
		}
		if level, err := n.RaiseLevel(t.Context(), "operator"); level != state.ReplayLevel || err == nil {
			t.Errorf("before the migration: got level %d and %v, want a refusal", level, err)
		}
		c.proposeFirstSettings(n)
		time.Sleep(5 * time.Second)
		if s := n.Status().Level; s.Now != state.BaseLevel || s.Delay < 86000 {
			t.Errorf("got %+v, want level %d for another day", s, state.BaseLevel)
		}
		if got := n.level.persisted(); got != state.BaseLevel {
			t.Errorf("the metadata has level %d, want %d", got, state.BaseLevel)
		}
	})
}

func TestFailedRaiseIsRetriedAndLoggedOnce(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		var log testLog
		var calls atomic.Int32
		c.log = slog.New(slog.NewTextHandler(&log, nil))
		c.opened = func(_ int, n *Node) {
			must(t, n.store.Meta.Update(func(m *storage.NodeMeta) {
				m.Level = uint32(state.BaseLevel)
				m.LevelKnown = levelDelay
			}))
			n.level.propose = func(ctx context.Context, c state.Command) (state.Result, error) {
				if calls.Add(1) < 3 {
					return state.Result{}, errors.New("the disk is full")
				}
				return n.Propose(ctx, c)
			}
		}
		n := c.nodes[c.form()]
		c.proposeFirstSettings(n)
		time.Sleep(raiseRetry * 3 / 2)
		if got := strings.Count(log.String(), "the disk is full"); got != 1 || calls.Load() != 2 {
			t.Errorf("got %d warnings for %d attempts, want 1 for 2", got, calls.Load())
		}
		time.Sleep(3 * raiseRetry)
		if got := n.View().Level(); got != state.NewestLevel || calls.Load() != 3 {
			t.Errorf("got level %d after %d attempts, want %d after 3", got, calls.Load(), state.NewestLevel)
		}
	})
}
