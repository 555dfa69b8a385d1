package backend

import (
	"context"
	"fmt"
	"net/netip"
	"testing"
	"time"

	"pen/state"
)

// waits lets a client wait for server i in vain.
func (w *observed) waits(i int, client string) {
	w.RecordResponseTimeout(w.at(i), netip.MustParseAddr(client), w.now-5000, w.now)
}

// answers lets server i send the first byte of an answer.
func (w *observed) answers(i int, after time.Duration) {
	w.RecordFirstByte(w.at(i), after, true, w.now)
}

func (w *world) at(i int) *Server { return w.config.Load().slot(i).server }

const inVain = "accepted, no answer to 3 clients in 5 s"

// TestAServerIsSilent: three clients wait in vain for one that has answered before. One in a while
// tries it, and what it answers ends that, not that it can be connected to.
func TestAServerIsSilent(t *testing.T) {
	w := newObserved(t, 2)
	w.answers(1, time.Millisecond)
	w.now += 10_000
	w.waits(1, "10.0.0.1")
	w.waits(1, "10.0.0.1")
	w.waits(1, "2001:db8::1")
	w.waits(1, "2001:db8::2") // the same network
	w.wantTransitions()
	w.waits(1, "10.0.0.3")
	w.wantTransitions("B 10.0.1.11:80 down=true " + inVain)
	w.waits(1, "10.0.0.4")
	for i := range 9 {
		w.visits(fmt.Sprint("10.0.1.", i), "A")
	}
	w.now += 5000
	tried := 0
	for i := range 9 {
		name, v := w.connect(fmt.Sprint("10.0.2.", i))
		w.Release(v)
		if name == "B" {
			tried++
		}
	}
	if tried != 1 {
		t.Errorf("%d clients tried it, want 1", tried)
	}
	w.connects(1, nil)
	w.wantTransitions()
	w.answers(1, 40*time.Second)
	w.wantTransitions("B 10.0.1.11:80 down=false answers again")
	w.answers(1, 40*time.Second)
	if got := w.ServerStats()[1].FirstByte; got != time.Millisecond {
		t.Errorf("its answers take %v: those of the time in which it hung count", got)
	}
	if got := w.at(1).answerTimeout(w.silence); got != w.silence {
		t.Errorf("clients have to wait %v for it to be silent", got)
	}
}

// TestWhoIsNotSilent: servers that never answer, as those of syslog, that answer others, or
// of which a client's machine says so alone.
func TestWhoIsNotSilent(t *testing.T) {
	w := newObserved(t, 3)
	for i := range 60 {
		w.waits(i%3, fmt.Sprint("10.0.0.", i))
	}
	for i := range 60 { // a slow page, while others get theirs
		w.waits(1, fmt.Sprint("10.0.1.", i))
		if i%2 == 0 {
			w.answers(1, time.Millisecond)
		}
		w.now += 1000
	}
	w.wantTransitions()
	w.set(state.OptBlacklist, state.Int(0))
	w.now += 10_000
	for i := range 60 {
		w.waits(1, fmt.Sprint("10.0.1.", i))
	}
	w.wantTransitions()
}

// TestNotAllAreSilent: a third of the servers at the most, or one of two, and none that is the
// last.
func TestNotAllAreSilent(t *testing.T) {
	for _, tt := range []struct{ servers, refuse, silent int }{{1, 0, 0}, {2, 0, 1}, {2, 1, 0}, {3, 0, 1}, {5, 0, 1}, {6, 0, 2}, {9, 0, 3}, {9, 8, 0}} {
		w := newObserved(t, tt.servers)
		for i := range tt.servers {
			w.answers(i, time.Millisecond)
		}
		w.now += 10_000
		for i := range tt.refuse {
			w.connects(tt.servers-1-i, errRefused)
		}
		for client := range 9 {
			for i := range tt.servers - tt.refuse {
				w.waits(i, fmt.Sprint("10.0.0.", client))
			}
		}
		silent := 0
		for i := range tt.servers {
			if w.at(i).silent.Load() != nil {
				silent++
			}
		}
		if silent != tt.silent {
			t.Errorf("%d servers, %d refuse: %d are silent, want %d", tt.servers, tt.refuse, silent, tt.silent)
		}
	}
}

// TestSlowAnswersAreShown: who takes eight seconds for each has sixteen until he is silent.
func TestSlowAnswersAreShown(t *testing.T) {
	w := newObserved(t, 2)
	for range 99 {
		w.answers(1, 8*time.Second)
		w.now += 8000
	}
	if got := w.ServerStats()[1].FirstByte; got != 8*time.Second {
		t.Errorf("got %v", got)
	}
	if got := w.at(1).answerTimeout(w.silence); got != 16*time.Second {
		t.Errorf("clients have to wait %v for it to be silent", got)
	}
	w.now += slowAnswerWindow + 1
	w.answers(1, time.Millisecond)
	if got := w.at(1).answerTimeout(w.silence); got != w.silence {
		t.Errorf("later: clients have to wait %v for it to be silent", got)
	}
}

// TestSilenceIsReplicated: as a transition. What another node has seen, and an operator's word,
// count.
func TestSilenceIsReplicated(t *testing.T) {
	w := newObserved(t, 2)
	in := func() state.Down { return w.machine.View().Service("").Servers[1].Silent }
	silent := func() {
		t.Helper()
		w.answers(1, time.Millisecond)
		w.now += 10_000
		for i := range 3 {
			w.waits(1, fmt.Sprint("10.0.0.", i))
		}
		w.reporter.reportAll(context.Background())
		if in().Reason != inVain || w.at(1).silent.Load() == nil {
			t.Fatalf("the state says %+v, here is %+v", in(), w.at(1).silentNow())
		}
	}
	silent()
	v := newServer(w.at(1).serverKey, &w.machine.View().Service("").Servers[1], viewContext{})
	if v.silent.Load() == nil {
		t.Error("who gets the clients does not know")
	}
	w.answers(1, time.Millisecond)
	w.reporter.reportAll(context.Background())
	if in() != (state.Down{}) {
		t.Errorf("it answers, and the state says %+v", in())
	}
	silent()
	w.apply(state.SetServer{Index: 1, Fields: state.FieldFailedAt | state.FieldOutUntil})
	if w.at(1).silent.Load() != nil {
		t.Error("an operator has brought it back")
	}
	w.waits(1, "10.0.0.9")
	if w.at(1).silent.Load() != nil {
		t.Error("one client more, and it is silent again")
	}
}

// TestAnHourOfSyslog: senders come each second, stay for four minutes and never hear anything.
func TestAnHourOfSyslog(t *testing.T) {
	w := newObserved(t, 3)
	type sender struct {
		v  *Server
		at int
	}
	var all []sender
	served := map[int]int{}
	for second := range 3600 {
		w.now += 1000
		client := fmt.Sprintf("10.0.%d.%d", second/250, second%250)
		name, v := w.connect(client)
		if v == nil {
			t.Fatalf("second %d: %s", second, name)
		}
		served[v.index]++
		all = append(all, sender{v, second})
		for _, s := range all {
			switch second - s.at {
			case 5:
				w.AddUnanswered(s.v, 1)
				w.RecordResponseTimeout(s.v, netip.MustParseAddr(client), w.now-5000, w.now)
			case 240:
				w.AddUnanswered(s.v, -1)
				w.Release(s.v)
			}
		}
	}
	w.wantTransitions()
	for i := range 3 {
		if served[i] != 1200 {
			t.Errorf("served %v", served)
		}
	}
}

func TestStrangersDoNotSilenceAWorkingServer(t *testing.T) {
	for name, prepare := range map[string]func(*observed){
		"it sends to another client": func(w *observed) { w.RecordData(w.at(1), w.now-1000) },
		"only a backup is left":      func(w *observed) { w.backup(0, state.BackupOn, 0) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newObserved(t, 2)
			w.answers(1, time.Millisecond)
			w.now += 10_000
			prepare(w)
			for i := range silentClients {
				w.waits(1, clientN(i).String())
			}
			w.wantTransitions()
			w.visits("10.0.9.9", "B")
		})
	}
}

func TestOnlyItsOwnWaitMovesAClientFromASilentServer(t *testing.T) {
	w := newObserved(t, 2)
	w.visits("10.9.9.9", "B")
	w.answers(1, time.Millisecond)
	w.now += 10_000
	for i := range silentClients {
		w.waits(1, clientN(i).String())
	}
	w.wantTransitions("B 10.0.1.11:80 down=true " + inVain)
	w.visits("10.9.9.9", "B")
	w.waits(1, "10.9.9.9")
	w.visits("10.9.9.9", "A")
}

func TestAGuessMovesOnlyClientsThatWaitedInVainWithoutACheck(t *testing.T) {
	for _, tt := range []struct {
		check  string
		port   int
		waiter int // the server of a client that has waited in vain for server 0
	}{{"http /", 0, 0}, {"redis", 80, 0}, {"http /", 81, 1}, {"tcp", 0, 1}, {"exec /bin/true", 0, 1}, {"", 0, 1}} {
		for _, polls := range []int64{0, minHangingConns} {
			w, follower := newWorld(t, 1), newWorld(t, 2)
			follower.Follow(w.Service)
			for i := range silentClients + 1 {
				w.visits(clientN(i).String(), "A")
			}
			w.special(1)
			for _, w := range []*world{follower, w} {
				w.set(state.OptHealth, state.Text(tt.check))
				w.set(state.OptHealthPort, state.Int(tt.port))
				w.RecordData(w.Server(0), w.now)
				w.now += hangingAfter
				w.RecordData(w.Server(1), w.now)
				w.AddUnanswered(w.Server(0), polls)
				for i := range silentClients {
					w.RecordResponseTimeout(w.Server(0), clientN(i), w.now-hangingAfter, w.now)
				}
				for client, want := range map[netip.Addr]int{clientN(0): tt.waiter, clientN(silentClients): 0} {
					for _, sel := range []Selection{w.Select(client, 1, w.now), w.SelectByCookie(client, 0, w.now)} {
						if v, _ := w.NextNow(&sel, client, w.now); v != w.Server(want) {
							t.Errorf("%+v, %d polls, %+v: %v got %v, want server %d", tt, polls, sel, client, v, want)
						}
					}
				}
				w.visits("10.9.0.1", "B")
				w.visits("10.9.0.2", "B")
			}
		}
	}
}

// A backup gets no trial clients, so it can stay silent until the others fail.
func TestASilentServerThatPassesItsCheckGetsTheLastAttempt(t *testing.T) {
	for _, check := range []string{"http /", "tcp"} {
		w := newObserved(t, 3)
		w.backup(2, state.BackupOn, 0)
		w.set(state.OptHealth, state.Text(check))
		for i := range 3 {
			w.checked(i, nil)
		}
		w.answers(2, time.Millisecond)
		w.now += 10_000
		for i := range silentClients {
			w.waits(2, clientN(i).String())
		}
		w.wantTransitions("C 10.0.1.12:80 down=true " + inVain)
		for i := range 2 {
			w.down[i] = true
			w.checked(i, errRefused)
		}
		w.now += 60_000
		w.visits("10.9.0.1", "C") // the trial client, which has no answer yet
		w.visits("10.9.0.2", "A C")
		w.down[1] = false // it serves although it fails its check
		w.visits("10.9.0.3", "B")
		w.visits("10.9.0.4", "B")
	}
}
