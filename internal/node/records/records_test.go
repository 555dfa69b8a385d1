package records

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"pen/cluster"
)

var idA, idB, idC = cluster.ID{1}, cluster.ID{2}, cluster.ID{3}

// network connects exchanges by pipes.
type network struct {
	mu     sync.Mutex
	nodes  map[cluster.ID]*node
	errs   map[cluster.ID]error // what RecordPeers says of a node
	conns  []net.Conn
	dialed int
	down   bool // dials fail, although the nodes count as alive
}

type node struct {
	*Exchange
	*mirror
	net      *network
	id       cluster.ID
	accepted chan accepted
}

type accepted struct {
	from cluster.ID
	conn net.Conn
}

func (n *node) RecordPeers() map[cluster.ID]error {
	n.net.mu.Lock()
	defer n.net.mu.Unlock()
	all := map[cluster.ID]error{}
	for id := range n.net.nodes {
		if id != n.id {
			all[id] = n.net.errs[id]
		}
	}
	return all
}

func (n *node) DialRecords(_ context.Context, to cluster.ID) (net.Conn, error) {
	n.net.mu.Lock()
	defer n.net.mu.Unlock()
	if err := n.net.errs[to]; err != nil {
		return nil, err
	}
	if n.net.down {
		return nil, net.ErrClosed
	}
	ours, theirs := net.Pipe()
	n.net.conns, n.net.dialed = append(n.net.conns, ours), n.net.dialed+1
	n.net.nodes[to].accepted <- accepted{n.id, theirs}
	return ours, nil
}

func (n *node) AcceptRecords(ctx context.Context) (cluster.ID, net.Conn, error) {
	select {
	case a := <-n.accepted:
		return a.from, a.conn, nil
	case <-ctx.Done():
		return cluster.ID{}, nil, ctx.Err()
	}
}

func (w *network) start(t *testing.T, id cluster.ID) *node {
	n := &node{net: w, id: id, accepted: make(chan accepted, 64), mirror: &mirror{}}
	n.Exchange = New(n)
	n.Subscribe(Draining, n.mirror)
	w.mu.Lock()
	w.nodes[id] = n
	w.mu.Unlock()
	var running sync.WaitGroup
	running.Go(func() { n.Run(t.Context()) })
	t.Cleanup(running.Wait)
	return n
}

func (w *network) set(id cluster.ID, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.errs[id] = err
}

// cut breaks all connections.
func (w *network) cut() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, c := range w.conns {
		c.Close()
	}
}

func (w *network) dials() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.dialed
}

// withPair runs f in a bubble with two nodes.
func withPair(t *testing.T, f func(t *testing.T, w *network, a, b *node)) {
	synctest.Test(t, func(t *testing.T) {
		w := &network{nodes: map[cluster.ID]*node{}, errs: map[cluster.ID]error{}}
		f(t, w, w.start(t, idA), w.start(t, idB))
	})
}

// mirror is a Receiver that keeps one table, and a log of its calls.
type mirror struct {
	lock   sync.Mutex
	table  map[string]string
	calls  []string
	before func() error // is called first by Replace and Apply
}

func (m *mirror) Replace(_ cluster.ID, all []Record) error { return m.change("replace", all, nil) }

func (m *mirror) Apply(_ cluster.ID, put []Record, deleted []string) error {
	return m.change("apply", put, deleted)
}

func (m *mirror) change(call string, put []Record, deleted []string) error {
	m.lock.Lock()
	before := m.before
	m.lock.Unlock()
	if before != nil {
		if err := before(); err != nil {
			return err
		}
	}
	m.lock.Lock()
	defer m.lock.Unlock()
	if call == "replace" {
		m.table = map[string]string{}
	}
	for _, r := range put {
		m.table[r.Key] = string(r.Value)
	}
	for _, key := range deleted {
		delete(m.table, key)
	}
	m.calls = append(m.calls, fmt.Sprintf("%s +%d -%d", call, len(put), len(deleted)))
	return nil
}

func (m *mirror) Ended(_ cluster.ID, closed bool) {
	m.lock.Lock()
	defer m.lock.Unlock()
	m.calls = append(m.calls, fmt.Sprint("ended ", closed))
}

func (m *mirror) setBefore(f func() error) {
	m.lock.Lock()
	defer m.lock.Unlock()
	m.before = f
}

// wantCalls compares the calls since the last time.
func (m *mirror) wantCalls(t *testing.T, want ...string) {
	t.Helper()
	synctest.Wait()
	m.lock.Lock()
	defer m.lock.Unlock()
	if !slices.Equal(m.calls, want) {
		t.Errorf("got calls %q, want %q", m.calls, want)
	}
	m.calls = nil
}

func (m *mirror) wantTable(t *testing.T, want map[string]string) {
	t.Helper()
	m.lock.Lock()
	defer m.lock.Unlock()
	if !maps.Equal(m.table, want) {
		t.Fatalf("got table %v, want %v", m.table, want)
	}
}

func confirm(t *testing.T, table *Table, peer cluster.ID) {
	t.Helper()
	if err := table.Confirm(t.Context(), peer); err != nil {
		t.Fatal(err)
	}
}

func TestWholeTableThenChangesThenEnd(t *testing.T) {
	withPair(t, func(t *testing.T, w *network, a, b *node) {
		table := a.Table(Draining)
		table.Put("one", []byte("1"))
		table.Put("two", nil)
		time.Sleep(time.Minute)
		if n := w.dials(); n != 0 {
			t.Errorf("%d connections for a closed table", n)
		}
		table.Open()
		confirm(t, table, idB)
		b.wantCalls(t, "replace +2 -0")
		table.Put("one", []byte("I"))
		b.wantCalls(t, "apply +1 -0")
		table.Delete("two")
		table.Delete("never there")
		time.Sleep(time.Minute)
		b.wantCalls(t, "apply +0 -1")
		b.wantTable(t, map[string]string{"one": "I"})
		if got := table.Peers(); !maps.Equal(got, map[cluster.ID]PeerStatus{idB: {Complete: true}}) {
			t.Errorf("got %v, want a complete copy", got)
		}

		c := w.start(t, idC)
		time.Sleep(membersInterval)
		c.wantCalls(t, "replace +1 -0")

		table.Close()
		table.Put("three", nil)
		table.Open()
		b.wantCalls(t, "ended true", "replace +1 -0")
		table.Close()
		confirm(t, table, idB)
		b.wantCalls(t, "ended true")
	})
}

func TestBrokenStreamStartsOver(t *testing.T) {
	withPair(t, func(t *testing.T, w *network, a, b *node) {
		table := a.Table(Draining)
		table.Open()
		b.wantCalls(t, "replace +0 -0")
		w.cut()
		table.Put("one", nil)
		time.Sleep(time.Second)
		b.wantCalls(t, "ended false", "replace +1 -0")
	})
}

func TestRestartedPeerGetsTheTableSoon(t *testing.T) {
	withPair(t, func(t *testing.T, w *network, a, b *node) {
		setDown := func(down bool) {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.down = down
		}
		setDown(true)
		a.Table(Draining).Open()
		time.Sleep(1300 * time.Millisecond)
		setDown(false)
		time.Sleep(redialMax)
		b.wantCalls(t, "replace +0 -0")
	})
}

func TestSilentSenderEnds(t *testing.T) {
	withPair(t, func(t *testing.T, _ *network, a, b *node) {
		c, _ := a.DialRecords(t.Context(), idB)
		s := newStream(c)
		defer s.close()
		s.writeOpening(forTable, Draining)
		s.awaitReply()
		writeUpdate(s.w, update{kind: updateWhole})
		s.awaitReply()
		time.Sleep(silenceLimit)
		b.wantCalls(t, "replace +0 -0", "ended false")
	})
}

func TestSlowReceiverGetsWholeTable(t *testing.T) {
	withPair(t, func(t *testing.T, _ *network, a, b *node) {
		table := a.Table(Draining)
		table.Open()
		b.wantCalls(t, "replace +0 -0")
		proceed := make(chan struct{})
		b.setBefore(func() error { <-proceed; return nil })
		table.Put("first", nil)
		synctest.Wait()
		table.Put("second", nil)
		if got, want := table.Peers()[idB], (PeerStatus{Complete: true, Behind: 2}); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
		for i := range maxChanges {
			table.Put(fmt.Sprint(i), nil)
			table.Delete(fmt.Sprint(i))
		}
		if table.Peers()[idB].Complete {
			t.Error("complete, although its changes were forgotten")
		}
		close(proceed)
		b.wantCalls(t, "apply +1 -0", "replace +2 -0")
	})
}

func TestConfirmReportsWhyNot(t *testing.T) {
	withPair(t, func(t *testing.T, w *network, a, b *node) {
		table := a.Table(Draining)
		table.Open()
		confirm(t, table, idB)
		b.setBefore(func() error { return errors.New("no room\nhere") })
		table.Put("one", nil)
		time.Sleep(time.Minute)
		began := time.Now()
		if err := table.Confirm(t.Context(), idB); err == nil || err.Error() != "no room?here" || table.Peers()[idB].Complete {
			t.Errorf("got %v and %+v, want the receiver's error", err, table.Peers())
		}
		b.setBefore(nil)
		confirm(t, table, idB)
		b.wantCalls(t, "replace +0 -0", "replace +1 -0")
		for _, want := range []error{cluster.ErrNotAlive} {
			w.set(idB, want)
			if err := table.Confirm(t.Context(), idB); !errors.Is(err, want) || !errors.Is(table.Peers()[idB].Err, want) {
				t.Errorf("got %v, want %v", err, want)
			}
		}
		w.set(idB, nil)
		if err := table.Confirm(t.Context(), idC); !errors.Is(err, errNoPeer) {
			t.Errorf("got %v, want %v", err, errNoPeer)
		}
		a.Table(Surviving).Open()
		if err := a.Table(Surviving).Confirm(t.Context(), idB); err == nil || err.Error() != errNoReceiver.Error() {
			t.Errorf("got %v, want %v", err, errNoReceiver)
		}
		if took := time.Since(began); took != 0 {
			t.Errorf("took %v, want no wait", took)
		}
	})
}

func TestCopyEqualsTableAfterConfirm(t *testing.T) {
	withPair(t, func(t *testing.T, w *network, a, b *node) {
		table, want, random := a.Table(Draining), map[string]string{}, rand.New(rand.NewPCG(1, 2))
		table.Open()
		for i := range 5000 {
			switch key, dice := fmt.Sprint(random.IntN(40)), random.IntN(100); {
			case dice < 50:
				want[key] = fmt.Sprint(i)
				table.Put(key, []byte(want[key]))
			case dice < 85:
				delete(want, key)
				table.Delete(key)
			case dice < 87:
				clear(want)
				table.Close()
				table.Open()
			case dice < 89:
				w.cut()
			case table.Confirm(t.Context(), idB) == nil:
				b.wantTable(t, want)
			}
		}
		time.Sleep(5 * time.Second)
		b.wantTable(t, want)
	})
}

func TestOversizedRecordsAreDropped(t *testing.T) {
	table := newTable(nil, Draining)
	if table.Put(strings.Repeat("k", MaxKey+1), nil) || table.Put("k", make([]byte, MaxValue+1)) {
		t.Error("an oversized record was taken")
	}
	value := make([]byte, MaxValue)
	for i := range maxBytes / MaxValue {
		table.Put(fmt.Sprint(i), value)
	}
	if n, dropped := table.Len(), table.Dropped(); n != maxBytes/MaxValue-1 || dropped != 3 {
		t.Errorf("got %d records and %d dropped, want %d and 3", n, dropped, maxBytes/MaxValue-1)
	}
}

func TestCall(t *testing.T) {
	withPair(t, func(t *testing.T, w *network, a, b *node) {
		b.Handle(Draining, func(from cluster.ID, request []byte) ([]byte, error) {
			switch string(request) {
			case "refuse":
				return nil, errors.New("refused")
			case "hang":
				time.Sleep(time.Second)
			}
			return append(request, from[0]), nil
		})
		ask := func(dials int) {
			t.Helper()
			if got, err := a.Call(t.Context(), idB, Draining, []byte("hi")); err != nil || string(got) != "hi\x01" || w.dials() != dials {
				t.Errorf("got %q, %v after %d connects, want an answer after %d", got, err, w.dials(), dials)
			}
		}
		ask(1)
		if _, err := a.Call(t.Context(), idB, Draining, []byte("refuse")); err == nil || err.Error() != "refused" {
			t.Errorf("got %v, want the handler's error", err)
		}
		ask(1)
		w.cut()
		ask(2)
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		began := time.Now()
		if _, err := a.Call(ctx, idB, Draining, []byte("hang")); !errors.Is(err, context.DeadlineExceeded) || time.Since(began) != time.Millisecond {
			t.Errorf("got %v after %v, want the end of the context", err, time.Since(began))
		}
		ask(3) // and not the late answer
		time.Sleep(time.Minute)
		a.idle.mu.Lock()
		if n := len(a.idle.streams); n > 0 {
			t.Errorf("%d expired streams are kept, want none: their peer may never be called again", n)
		}
		a.idle.mu.Unlock()
		ask(4)
		if _, err := a.Call(t.Context(), idB, Surviving, nil); err == nil || err.Error() != errNoHandler.Error() {
			t.Errorf("got %v, want %v", err, errNoHandler)
		}
	})
}

func encode(u update) []byte {
	var b bytes.Buffer
	w := bufio.NewWriter(&b)
	writeUpdate(w, u)
	w.Flush()
	return b.Bytes()
}

func FuzzDecode(f *testing.F) {
	f.Add(encode(update{updateChanges, []Record{{"key", []byte("value")}}, []string{"gone"}}))
	f.Add(encode(update{kind: updateWhole}))
	f.Add([]byte("+\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01"))
	f.Add([]byte("n\x03a\nb"))
	f.Fuzz(func(t *testing.T, b []byte) {
		if _, err := readReply(bufio.NewReader(bytes.NewReader(b))); err != nil && strings.Contains(err.Error(), "\n") {
			t.Errorf("an error of several lines: %q", err)
		}
		u, err := readUpdate(bufio.NewReader(bytes.NewReader(b)))
		if err != nil {
			return
		}
		if again, err := readUpdate(bufio.NewReader(bytes.NewReader(encode(u)))); err != nil || !reflect.DeepEqual(again, u) {
			t.Errorf("got %v, %v, want %v", again, err, u)
		}
	})
}
