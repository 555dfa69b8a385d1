package cluster

import (
	"encoding/binary"
	"hash/crc32"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"
	"time"

	"pen/cluster/internal/election"
	"pen/cluster/internal/transport/lan"
	"pen/internal/base/durable"
	"pen/state"
	"pen/test/lib/racedetector"
)

var lastClients = visitOf(1)

func TestOnlyAnUnwatchedExitShortensTheNextWait(t *testing.T) {
	const s = time.Second
	for name, tt := range map[string]struct {
		together, alone, off time.Duration
		resumes              bool
	}{
		"alone for a while":           {15 * s, 7 * s, s, true},
		"the other was just heard":    {20 * s, 4 * s, s, false},
		"the previous exit is recent": {s, 7 * s, s, false},
		"off for long":                {15 * s, 7 * s, resumeWithin, false},
	} {
		t.Run(name, func(t *testing.T) {
			racedetector.BubbleOrSkip(t, func(t *testing.T) {
				c := newTestCluster(t, 2)
				n := c.start(0)
				c.start(1)
				c.holder()
				await(t, "two members", 10*s, c.members(2))
				time.Sleep(tt.together)
				c.kill(1)
				time.Sleep(tt.alone)
				restart := func(resumes bool, clients state.Command) {
					t.Helper()
					c.kill(0)
					time.Sleep(tt.off)
					n = c.start(0)
					time.Sleep(s)
					if got, kept := n.Fallback.PeerEvidence().Resumes, n.ConsumeSaved(0); got != resumes || !reflect.DeepEqual(kept.Ops, clients.Ops) {
						t.Errorf("resumes: %t, with %v; want %t and %v", got, kept, resumes, clients)
					}
				}
				for range 2 {
					n.Fallback.PrepareRestart(lastClients, true)
					restart(tt.resumes, lastClients)
				}
				restart(false, state.Command{}) // a note is used once
				time.Sleep(tt.together + tt.alone)
				n.Fallback.PrepareRestart(lastClients, false)
				restart(false, lastClients)
			})
		})
	}
}

func TestSavedClientsAreNoOlderThanTheLogAndNoNewerThanTheStop(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		for otherRan, want := range map[state.Time]uint32{0: 0, 30_000: 30, 3_600_000: 120} {
			var n Node
			clients := visitOf(1)
			n.saved.Store(&restartNote{at: time.Now(), clients: clients})
			time.Sleep(2 * time.Minute)
			got := n.ConsumeSaved(clients.Time + otherRan).Ops[0].(state.Visits).Clients[0].Ago
			if got != want || n.HasSaved() {
				t.Errorf("the state is %d ms ahead: seen %d s ago, want %d; still saved: %t", otherRan, got, want, n.HasSaved())
			}
		}
	})
}

// Otherwise the clients would lose against the older entries that the log has for them.
func TestSavedClientsAreDatedByTheLastCommand(t *testing.T) {
	withPair(t, func(t *testing.T, c *testCluster, _, follower int) {
		n := c.nodes[follower]
		c.propose(follower, 1)
		last := n.View().Time
		n.Fallback.PrepareRestart(visitOf(1), false)
		c.kill(follower)
		time.Sleep(5 * time.Second)
		saved := c.start(follower).ConsumeSaved(last)
		if len(saved.Ops) != 1 {
			t.Fatalf("got %v, want the saved client", saved)
		}
		if got := saved.Ops[0].(state.Visits).Clients[0].Ago; got != 0 {
			t.Errorf("the client came %d s before the last command, want 0", got)
		}
	})
}

func TestWhatAStartTakesFromARestartNote(t *testing.T) {
	noteOfAge := func(age time.Duration, clients state.Command) []byte {
		b, err := restartNote{at: time.Now().Add(-age), unwatched: true, clients: clients}.encode()
		must(t, err)
		return b
	}
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		otherFormat := noteOfAge(0, lastClients)
		otherFormat[len(restartMagic)-1]++
		otherFormat = otherFormat[:len(otherFormat)-4]
		otherFormat = binary.BigEndian.AppendUint32(otherFormat, crc32.Checksum(otherFormat, durable.Castagnoli))
		type taken struct{ resumes, clients bool }
		c := newTestCluster(t, 2)
		path := filepath.Join(c.path(0), "cluster", restartName)
		c.start(0)
		for _, tt := range []struct {
			name string
			note []byte
			want taken
		}{
			{"a fresh note", noteOfAge(0, lastClients), taken{resumes: true, clients: true}},
			{"no clients", noteOfAge(0, state.Command{}), taken{resumes: true}},
			{"the clock was set back", noteOfAge(-time.Hour, lastClients), taken{clients: true}},
			{"the servers' slots may have changed", noteOfAge(clientsWithin, lastClients), taken{}},
			{"another format", otherFormat, taken{}},
		} {
			c.kill(0)
			must(t, os.WriteFile(path, tt.note, 0o600))
			n := c.start(0)
			if got := (taken{n.Fallback.resumes, n.HasSaved()}); got != tt.want {
				t.Errorf("%s: got %+v, want %+v", tt.name, got, tt.want)
			}
		}
		c.kill(0)
		must(t, os.MkdirAll(filepath.Join(path, "obstacle"), 0o700))
		if c.start(0).Fallback.resumes {
			t.Error("a note that can be neither read nor removed shortens the wait")
		}
	})
}

// The peer sees the exit when the port closes, however long the process takes to end after that.
func TestASurvivorsSilenceCountsUntilItsPortCloses(t *testing.T) {
	withPair(t, func(t *testing.T, c *testCluster, leader, follower int) {
		n := c.nodes[leader]
		time.Sleep(time.Second)
		c.kill(follower)
		time.Sleep(7 * time.Second)
		for shutdown, want := range map[time.Duration]bool{0: true, 3 * time.Second: false} {
			n.Fallback.PrepareRestart(state.Command{}, true)
			closed := time.Now().Add(-shutdown)
			n.Fallback.leaveRestartNote(closed.Add(-time.Hour), closed)
			if got, err := n.takeRestartNote(); err != nil || got != want {
				t.Errorf("after a shutdown of %v, it resumes: got %t, %v; want %t", shutdown, got, err, want)
			}
		}
	})
}

func TestExitsThatDoNotShortenTheNextWait(t *testing.T) {
	for name, e := range map[string]PeerEvidence{
		"it has resumed, and then heard the peer": {Pair: true, Resumes: true, Path: "gossip"},
		"it is not one of a pair":                 {Silence: time.Hour},
	} {
		if e.exitsUnwatched(time.Hour) {
			t.Errorf("%s: the exit counts as unwatched", name)
		}
	}
}

// This is the other node's part: what a restart relies on.
func TestAfterASeparationOnlyAFreshRefusalReplacesTheGateway(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 2)
		n := c.start(0)
		c.start(1)
		c.holder()
		await(t, "two members", 10*time.Second, c.members(2))
		holdsWithoutGateway := func() bool {
			e := Evidence{Holds: HoldsIncumbent, Eligible: true, Carrier: true, PeerEvidence: n.Fallback.PeerEvidence()}
			return DecideFallback(e, 200*ms).Act == ActKeep
		}
		c.kill(1)
		if time.Sleep(2 * processEndValid); !holdsWithoutGateway() {
			t.Error("an exit that was watched does not count")
		}
		network, everything := c.lan.(*lan.Net), func(_, _ netip.Addr) bool { return true }
		network.Partition(everything)
		if time.Sleep(election.MaxWatchGap); !holdsWithoutGateway() {
			t.Error("an exit that was watched does not outlast the refusals")
		}
		for _, process := range []string{"the first", "a restarted"} {
			network.Partition(nil)
			if time.Sleep(processEndValid); !holdsWithoutGateway() {
				t.Errorf("%s process does not count a fresh refusal", process)
			}
			network.Partition(everything)
			if time.Sleep(FallbackHoldTime(200 * ms)); holdsWithoutGateway() {
				t.Errorf("%s process counts an old refusal", process)
			}
			c.kill(0)
			n = c.start(0)
		}
	})
}

func TestARefusalExpiresBeforeANewProcessHasProbed(t *testing.T) {
	holder := Evidence{Holds: HoldsChallenger, Refuses: true}
	starter := Evidence{Resumes: true}
	_, _, every := starter.challengeTiming(MinHeartbeat)
	if lasts := holder.holdTime(MaxHeartbeat); lasts <= 0 || lasts >= probeCount*every {
		t.Errorf("a refusal counts for %v, and the probes take %v", lasts, probeCount*every)
	}
}

func TestWhereARefusalDoesNotCount(t *testing.T) {
	for name, e := range map[string]Evidence{
		"a separate link":       {Holds: HoldsIncumbent, SeparateLink: true},
		"a takeover on silence": {Holds: HoldsNothing},
	} {
		if e.Refuses = true; e.holdTime(200*ms) > 0 {
			t.Errorf("%s: a refusal replaces the gateway", name)
		}
	}
}

func TestResumingNeedsAllOtherEvidence(t *testing.T) {
	for name, tt := range map[string]struct {
		change func(*Evidence)
		want   Action
	}{
		"after three seconds": {func(*Evidence) {}, ActAcquire},
		"before":              {func(e *Evidence) { e.Silence-- }, ActProbe},
		"not probed yet":      {func(e *Evidence) { e.Free = false }, ActProbe},
		"no note":             {func(e *Evidence) { e.Resumes = false }, ActWait},
		"claimed":             {func(e *Evidence) { e.Claimed = true }, ActWait},
		"a silent gateway":    {func(e *Evidence) { e.Answers = false }, ActWait},
		"gateway none":        {func(e *Evidence) { e.NotRequired = true }, ActWait},
		"no router":           {func(e *Evidence) { e.NoRouter = true }, ActWait},
	} {
		e := evidence()
		e.PeerEvidence = PeerEvidence{Pair: true, Resumes: true, Outranks: true, Silence: 3 * time.Second}
		tt.change(&e)
		if got := DecideFallback(e, 200*ms); got.Act != tt.want {
			t.Errorf("%s: got %+v, want %v", name, got, tt.want)
		}
	}
}

func FuzzRestartNote(f *testing.F) {
	b, _ := restartNote{time.UnixMilli(1), true, lastClients}.encode()
	for n := range len(b) - 3 {
		f.Add(b[:n])
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		b = binary.BigEndian.AppendUint32(slices.Clone(b), crc32.Checksum(b, durable.Castagnoli))
		if note, err := decodeRestartNote(b); err != nil && note.unwatched {
			t.Errorf("%x counts despite %v", b, err)
		}
		b[len(b)/2] ^= 1
		if _, err := decodeRestartNote(b); err == nil {
			t.Errorf("%x is accepted with a flipped bit", b)
		}
	})
}
