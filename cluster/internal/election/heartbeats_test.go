package election

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// calls plays raft: for each follower one heartbeat after the other, with a pause.
func calls(h *heartbeatSender, id raft.ServerID, until time.Time, all *sync.WaitGroup) {
	all.Go(func() {
		for time.Now().Before(until) {
			time.Sleep(45 * ms)
			q := raft.AppendEntriesRequest{Term: 1}
			if h.heartbeat(id, "", &q, new(raft.AppendEntriesResponse)) != nil {
				time.Sleep(100 * ms)
			}
		}
	})
}

// TestPulse: who gets a heartbeat when. Each letter is a follower, each word one moment.
func TestPulse(t *testing.T) {
	lost := errors.New("no answer")
	for _, c := range []struct {
		name   string
		ids    string
		voters int
		answer func(id string, at time.Duration) (time.Duration, error)
		want   string // from 400 ms on
	}{
		{"of two one each time", "ab", 3, nil, "a b a b a b"},
		{"half of four", "abcd", 5, nil, "ac bd ac bd ac bd"},
		{"the only one", "a", 2, nil, "a a a a a a"},
		{"a quorum of four needs two of three", "abc", 4, nil, "abc abc abc abc abc abc"},
		{"one that does not vote does not count", "ab", 2, nil, "ab ab ab ab ab ab"},
		{"without the answer of one both get all", "ab", 3, func(id string, at time.Duration) (time.Duration, error) {
			if id == "b" && at >= 400*ms {
				return 300 * ms, lost
			}
			return 0, nil
		}, "a b ab a a a"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start, down := time.Now(), make(chan struct{})
				var mu sync.Mutex
				sent := map[time.Duration][]string{}
				h := newHeartbeatSender(200*ms, down)
				h.isLeader, h.voters = func(uint64) bool { return true }, func() int { return c.voters }
				h.ask = func(id raft.ServerID, _ raft.ServerAddress, _ *raft.AppendEntriesRequest, _ *raft.AppendEntriesResponse) error {
					at := time.Since(start)
					mu.Lock()
					sent[at] = append(sent[at], string(id))
					mu.Unlock()
					if c.answer == nil {
						return nil
					}
					wait, err := c.answer(string(id), at)
					time.Sleep(wait)
					return err
				}
				var all sync.WaitGroup
				for _, id := range c.ids {
					calls(h, raft.ServerID(id), start.Add(time.Second), &all)
				}
				time.Sleep(639 * ms)
				mu.Lock()
				var got []string
				for at := 400 * ms; at < 640*ms; at += 40 * ms {
					slices.Sort(sent[at])
					got = append(got, strings.Join(sent[at], ""))
				}
				mu.Unlock()
				// Whose turn it is first does not matter.
				if g := strings.Join(got, " "); g != c.want && strings.Join(append(got[1:], got[0]), " ") != c.want {
					t.Errorf("got %q, want %q", g, c.want)
				}
				all.Wait()
				close(down)
				h.close()
			})
		})
	}
}

// TestPulseEnds: a leader of before says nothing more, and raft hears why; what fails
// fails for raft, too.
func TestPulseEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		down, refused := make(chan struct{}), errors.New("refused")
		leads, answer, sent := true, error(nil), 0
		h := newHeartbeatSender(200*ms, down)
		h.isLeader, h.voters = func(uint64) bool { return leads }, func() int { return 2 }
		h.ask = func(raft.ServerID, raft.ServerAddress, *raft.AppendEntriesRequest, *raft.AppendEntriesResponse) error {
			sent++
			return answer
		}
		call := func() string {
			return fmt.Sprint(h.heartbeat("a", "", &raft.AppendEntriesRequest{Term: 1}, new(raft.AppendEntriesResponse)))
		}
		if got := call(); got != "<nil>" {
			t.Error(got)
		}
		answer = refused
		if got := call(); got != "refused" {
			t.Error(got)
		}
		answer, leads = nil, false
		if got := call(); got != errNotLeader.Error() {
			t.Error(got)
		}
		before := sent
		time.Sleep(time.Minute)
		if sent != before {
			t.Errorf("%d heartbeats of a node that does not lead", sent-before)
		}
		leads = true // or the call could as well end with errNotLeader
		close(down)
		if got := call(); got != raft.ErrTransportShutdown.Error() {
			t.Error(got)
		}
		h.close()
	})
}

// TestLastAnswerAgain: the timeout has become longer than that of raft's timers, and a follower
// falls silent. Raft hears of that after one and a half of the new timeout, and is never kept
// waiting for so long that its leader steps down.
func TestLastAnswerAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const life, timeout = 200 * ms, time.Second
		down, start := make(chan struct{}), time.Now()
		h := newHeartbeatSender(life, down)
		h.isLeader, h.voters, h.timeout = func(uint64) bool { return true }, func() int { return 2 }, func() time.Duration { return timeout }
		h.ask = func(_ raft.ServerID, _ raft.ServerAddress, q *raft.AppendEntriesRequest, p *raft.AppendEntriesResponse) error {
			if time.Since(start) > time.Second {
				<-down
				return raft.ErrTransportShutdown
			}
			p.Term, p.Success = q.Term, true
			return nil
		}
		time.AfterFunc(5*time.Second, func() { close(down) })
		last := start
		for {
			var p raft.AppendEntriesResponse
			if h.heartbeat("a", "", &raft.AppendEntriesRequest{Term: 3}, &p) != nil {
				break
			}
			if took := time.Since(last); took > life*3/2 || !p.Success || p.Term != 3 {
				t.Errorf("an answer after %v: %+v", took, p)
			}
			last = time.Now()
			time.Sleep(45 * ms)
		}
		if silent := last.Sub(start) - time.Second; silent < timeout || silent > 3*timeout/2 {
			t.Errorf("raft heard of the silence after %v", silent)
		}
		h.close()
	})
}
