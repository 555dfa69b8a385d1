package election

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"pen/internal/base/wait"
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

func TestFollowersShareTheHeartbeatsOnlyWhileAllReply(t *testing.T) {
	for _, c := range []struct {
		name  string
		reply reaction // of c
		want  int      // heartbeats to b in ten rounds
	}{
		{"both reply", reaction{}, 5},
		{"one is silent", noReply, 10},
		{"one fails", reaction{fails: true}, 10},
	} {
		runNode(t, c.name, asLeader, func(t *testing.T, n *testNode) {
			n.c.react(heartbeatRequest, c.reply)
			n.stand()
			n.sleepUntil(599)
			expect(t, "heartbeats", n.b.count(heartbeatRequest, 200), c.want)
		})
	}
}

// scriptedSender returns a leader's heartbeatSender for one follower, which replies with the result of
// reply. That function gets the send time in milliseconds.
func scriptedSender(t *testing.T, reply func(sent int) reaction) *heartbeatSender {
	start := time.Now()
	h := newHeartbeatSender(testTimeout, t.Context().Done())
	h.isLeader = func(uint64) bool { return true }
	h.voters = func() int { return 2 }
	h.ask = func(_ raft.ServerID, _ raft.ServerAddress, q *raft.AppendEntriesRequest, p *raft.AppendEntriesResponse) error {
		r := reply(int(time.Since(start) / ms))
		if !wait.Sleep(t.Context(), r.delay) || r.fails {
			return errors.New("no reply")
		}
		p.Term = max(q.Term, r.term)
		return nil
	}
	t.Cleanup(h.close)
	return h
}

// In each case raft calls once, at 0.
func TestTheHeartbeatsForOneCallOfRaft(t *testing.T) {
	for _, c := range []struct {
		name    string
		replies map[int]reaction // by send time; the others are prompt
		returns int
		term    uint64 // in the reply to raft; zero: an error
		last    int    // send time of the last heartbeat
	}{
		{"all are answered", nil, 40, 3, 240},
		{"the follower is in a later term", map[int]reaction{40: {term: 4}}, 40, 4, 240},
		{"one fails", map[int]reaction{40: {fails: true}}, 40, 0, 40},
		{"one is lost", map[int]reaction{40: noReply}, 80, 3, 280},
		{"one fails after a later one was answered", map[int]reaction{0: {delay: 50 * ms, fails: true}}, 40, 3, 240},
		{"the replies to both are very late", map[int]reaction{0: {delay: 500 * ms}, 40: {delay: 500 * ms}}, 520, 3, 720},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var last atomic.Int64
				h := scriptedSender(t, func(sent int) reaction {
					last.Store(int64(sent))
					return c.replies[sent]
				})
				start := time.Now()
				var reply raft.AppendEntriesResponse
				err := h.heartbeat("b", "", &raft.AppendEntriesRequest{Term: 3}, &reply)
				expect(t, "the call fails", err != nil, c.term == 0)
				expect(t, "term in the reply", reply.Term, c.term)
				expect(t, "time of the reply", int(time.Since(start)/ms), c.returns)
				time.Sleep(2 * time.Second)
				expect(t, "time of the last heartbeat", int(last.Load()), c.last)
			})
		})
	}
}

// A reply of an earlier term says nothing about the follower now, however long the timeout is.
func TestRaftGetsNoRepeatedReplyOfAnEarlierTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := scriptedSender(t, func(sent int) reaction {
			if sent > 40 {
				return reaction{delay: 300 * ms, fails: true}
			}
			return reaction{}
		})
		h.timeout = func() time.Duration { return time.Second }
		for term, want := range []bool{false, true} {
			err := h.heartbeat("b", "", &raft.AppendEntriesRequest{Term: uint64(term + 3)}, &raft.AppendEntriesResponse{})
			expect(t, fmt.Sprint("the call of term ", term+3, " fails"), err != nil, want)
		}
	})
}

// A follower would take a commit index as it stands, without having compared its log.
func TestEarlyHeartbeatsCarryOnlyTheLatestTerm(t *testing.T) {
	withNode(t, nodeSetup{passive: true}, func(t *testing.T, n *testNode) {
		n.SetTimeout(100 * ms)
		n.trans.heartbeats.isLeader = func(uint64) bool { return true }
		q := entriesUpTo7()
		n.must(n.sendEntries(q))
		n.sleepUntil(10)
		q.Term = 3
		n.must(n.sendEntries(q))
		n.sleepUntil(20)
		var terms []uint64
		for _, r := range n.b.requests(heartbeatRequest) {
			terms = append(terms, r.request.(*raft.AppendEntriesRequest).Term)
		}
		expect(t, "terms of the heartbeats", fmt.Sprint(terms), "[2 3]")
	})
}

// Heartbeats of a node that has stepped down would keep the others from electing a leader.
func TestHeartbeatsAreSentOnlyForATermThatTheNodeLeads(t *testing.T) {
	withNode(t, nodeSetup{passive: true}, func(t *testing.T, n *testNode) {
		n.stand()
		expect(t, "an earlier term", n.sendEntries(&raft.AppendEntriesRequest{Term: 1}), errNotLeader)
		expect(t, "the leader's term", n.sendEntries(&raft.AppendEntriesRequest{Term: 2}), nil)
		n.follow(n.c, 2)
		expect(t, "that term as a follower", n.sendEntries(&raft.AppendEntriesRequest{Term: 2}), errNotLeader)
	})
}

// The lease rests on the remaining follower alone, and must survive the loss of one heartbeat to it.
func TestAFollowerThatHasFailedGetsNoTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		var toB atomic.Int64
		h := scriptedSender(t, nil)
		h.voters = func() int { return 3 }
		h.ask = func(id raft.ServerID, _ raft.ServerAddress, _ *raft.AppendEntriesRequest, _ *raft.AppendEntriesResponse) error {
			if id == "b" {
				toB.Add(1)
			} else if time.Since(start) > 100*ms {
				return errors.New("refused")
			}
			return nil
		}
		var all sync.WaitGroup
		calls(h, "b", start.Add(time.Second), &all)
		calls(h, "c", start.Add(ms), &all) // raft calls once, and then backs off
		time.Sleep(399 * ms)
		toB.Store(0)
		time.Sleep(400 * ms)
		expect(t, "heartbeats to b in ten rounds", toB.Load(), 10)
		all.Wait()
	})
}

// The timer of the next round may have fired just before close.
func TestNoHeartbeatFollowsClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var sent atomic.Int64
		h := scriptedSender(t, func(int) reaction {
			sent.Add(1)
			return reaction{}
		})
		expect(t, "error", h.heartbeat("b", "", &raft.AppendEntriesRequest{Term: 1}, &raft.AppendEntriesResponse{}), nil)
		h.close()
		sent.Store(0)
		h.beat()
		time.Sleep(time.Second)
		expect(t, "heartbeats", sent.Load(), 0)
	})
}
