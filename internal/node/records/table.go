package records

import (
	"context"
	"errors"
	"sync"
	"time"

	"pen/cluster"
	"pen/internal/base/ticks"
	"pen/internal/base/wait"
)

const (
	// maxChanges is how many changed keys are remembered for a peer. One that is further behind gets
	// the whole table.
	maxChanges = 1 << 16
	// membersInterval is how often an open table looks for new and lost members.
	membersInterval = 250 * time.Millisecond
)

var (
	errNoPeer  = errors.New("it is a witness, or not a member")
	errStopped = errors.New("this node is stopping")
)

// Table is this node's records of one topic. While it is open, every other member that is not a
// witness gets a copy. It is safe for concurrent use, and only Confirm waits for another node.
type Table struct {
	cluster Cluster
	topic   Topic
	wake    wait.Signal    // for run
	changed wait.Broadcast // a feed has begun, ended or finished an attempt

	mu       sync.Mutex // guards what follows, and the feeds' state
	records  map[string][]byte
	size     int    // of all keys and values
	dropped  uint64 // records that Put has refused
	open     bool
	closings uint64 // a stream ends when this changes
	stopped  bool   // run has ended
	feeds    map[cluster.ID]*feed
}

func newTable(c Cluster, topic Topic) *Table {
	return &Table{
		cluster: c,
		topic:   topic,
		wake:    wait.NewSignal(),
		records: map[string][]byte{},
		feeds:   map[cluster.ID]*feed{},
	}
}

// Open begins to send the table. Records that were put before are part of the first Replace.
func (t *Table) Open() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.open {
		return
	}
	t.open = true
	t.wake.Send()
}

// Close empties the table and tells the receivers that it has ended.
func (t *Table) Close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.records = map[string][]byte{}
	t.size = 0
	if !t.open {
		return
	}
	t.open = false
	t.closings++
	for _, f := range t.feeds {
		f.startOver()
		f.urgent.Send()
	}
}

// Put adds or replaces a record. The table keeps value, which must not be changed afterwards. Put
// reports false, and changes nothing, if the record is too large or the table is full.
func (t *Table) Put(key string, value []byte) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	size, count := t.size+len(value), len(t.records)
	if old, ok := t.records[key]; ok {
		size -= len(old)
	} else {
		size, count = size+len(key), count+1
	}
	if len(key) > MaxKey || len(value) > MaxValue || count > MaxRecords || size > maxBytes {
		t.dropped++
		return false
	}
	t.records[key], t.size = value, size
	t.noteChange(key)
	return true
}

// Delete removes a record, if there is one.
func (t *Table) Delete(key string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if value, ok := t.records[key]; ok {
		delete(t.records, key)
		t.size -= len(key) + len(value)
		t.noteChange(key)
	}
}

func (t *Table) noteChange(key string) {
	for _, f := range t.feeds {
		switch {
		case f.changes == nil: // the whole table is due anyway
		case len(f.changes) >= maxChanges:
			f.startOver()
		default:
			f.changes[key] = struct{}{}
			f.pending.Send()
		}
	}
}

// Len returns the number of records.
func (t *Table) Len() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.records)
}

// Dropped counts the records that Put has refused.
func (t *Table) Dropped() uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.dropped
}

// PeerStatus is how far another node's copy of a table is.
type PeerStatus struct {
	Complete bool  // it has the whole table, except for the changes in Behind
	Behind   int   // records that it has not confirmed yet
	Err      error // why the last attempt failed; nil while the first is under way
}

// Peers returns the state of each other node's copy; none while the table is closed.
func (t *Table) Peers() map[cluster.ID]PeerStatus {
	peers := t.cluster.RecordPeers()
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.open {
		return nil
	}
	all := make(map[cluster.ID]PeerStatus, len(peers))
	for id, err := range peers {
		s := PeerStatus{Behind: len(t.records), Err: err}
		if f := t.feeds[id]; f != nil && err == nil {
			s.Err = f.err
			if f.complete {
				s.Complete, s.Behind = true, len(f.changes)+f.inFlight
			}
		}
		all[id] = s
	}
	return all
}

// Confirm returns nil once the peer's Receiver has applied every change so far. It always asks the
// peer, also if nothing has changed, and returns the Receiver's error. It fails at once with
// cluster.ErrNotAlive. On a closed table it waits until the peer has been told that, or cannot be.
func (t *Table) Confirm(ctx context.Context, peer cluster.ID) error {
	var c confirmation
	for {
		changed := t.changed.Next()
		switch err, ok := t.cluster.RecordPeers()[peer]; {
		case !ok:
			return errNoPeer
		case err != nil:
			return err
		}
		if done, err := t.advance(&c, peer); done {
			return err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// confirmation is what a Confirm waits for: the end of an attempt that begins after it.
type confirmation struct {
	feed    *feed
	attempt uint64
}

func (t *Table) advance(c *confirmation, peer cluster.ID) (done bool, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f := t.feeds[peer]
	switch {
	case t.stopped:
		return true, errStopped
	case !t.open:
		return f == nil, nil
	case f == nil:
		t.wake.Send()
	case f != c.feed:
		*c = confirmation{f, f.begun + 1}
		f.urgent.Send()
	case f.finished >= c.attempt:
		return true, f.err
	}
	return false, nil
}

// run keeps a feed to each peer while the table is open.
func (t *Table) run(ctx context.Context) {
	var feeds sync.WaitGroup
	for ctx.Err() == nil {
		var again <-chan time.Time
		if t.followMembers(ctx, &feeds) {
			again = time.After(ticks.Until(membersInterval))
		}
		select {
		case <-t.wake:
		case <-again:
		case <-ctx.Done():
		}
	}
	t.mu.Lock()
	t.stopped = true
	t.mu.Unlock()
	t.changed.Send()
	feeds.Wait()
}

// followMembers starts and stops feeds, and reports whether the table is open.
func (t *Table) followMembers(ctx context.Context, feeds *sync.WaitGroup) bool {
	peers := t.cluster.RecordPeers()
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, f := range t.feeds {
		if err, ok := peers[id]; !ok || err != nil {
			f.stop()
		}
	}
	for id, err := range peers {
		if t.open && err == nil && t.feeds[id] == nil {
			f := &feed{table: t, peer: id, pending: wait.NewSignal(), urgent: wait.NewSignal()}
			ctx, stop := context.WithCancel(ctx)
			f.stop, t.feeds[id] = stop, f
			feeds.Go(func() { f.run(ctx) })
		}
	}
	t.changed.Send()
	return t.open
}
