// Package records copies tables of short-lived records from one node of a cluster to the others,
// and carries small requests between nodes. It is for what changes with every connection and is
// worthless after a restart, so nothing is written to disk and no quorum is needed.
//
// Each table has one writer. A receiver gets the whole table first, and then the changes. A
// receiver that falls behind, fails or reconnects gets the whole table again, so nothing queues up.
// Keys and values are opaque here.
package records

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"pen/cluster"
)

// Topic says which part of the program a table or a request belongs to. The numbers are on the wire.
type Topic uint8

// The topics.
const (
	Draining  Topic = iota // the connections of a node that has handed the addresses over
	Surviving              // the connections that any node can carry on

	topics = iota
)

// Limits of a table. MaxValue also applies to requests and their replies.
const (
	MaxKey     = 255
	MaxValue   = 1 << 20
	MaxRecords = 1 << 20
	maxBytes   = 512 << 20 // of all keys and values
)

const (
	heartbeatInterval = 500 * time.Millisecond // on a table's stream without changes
	silenceLimit      = 2 * time.Second        // a stream that makes no progress for this long is broken
)

// Record is an entry of a table.
type Record struct {
	Key   string
	Value []byte
}

// Receiver is given the tables of other nodes. Calls for one sender and topic are sequential, and
// begin with Replace. The receiver may keep the arguments. An error is reported to the sender,
// which tries again with Replace.
type Receiver interface {
	// Replace is given the whole table.
	Replace(from cluster.ID, all []Record) error
	// Apply is given changes, with each key at most once. A record may replace one with the same
	// key, and a deleted key may be unknown.
	Apply(from cluster.ID, put []Record, deleted []string) error
	// Ended says that the table was closed by its owner, or else that its stream broke or was silent
	// for two seconds. In that case Replace follows if the owner is still there.
	Ended(from cluster.ID, closed bool)
}

// Cluster is what an Exchange needs of a *cluster.Node.
type Cluster interface {
	RecordPeers() map[cluster.ID]error
	DialRecords(ctx context.Context, to cluster.ID) (net.Conn, error)
	AcceptRecords(ctx context.Context) (cluster.ID, net.Conn, error)
}

// Exchange is one node's end of all tables and requests. While no table is open and no request is
// made, it has no connection and no timer. It is safe for concurrent use.
type Exchange struct {
	cluster Cluster
	tables  [topics]*Table
	idle    idleConns

	mu        sync.Mutex // guards what follows
	receivers [topics]Receiver
	handlers  [topics]func(cluster.ID, []byte) ([]byte, error)
	incoming  map[route]*incoming
}

// route is one topic between this node and one other.
type route struct {
	peer  cluster.ID
	topic Topic
}

// New returns an Exchange, which does nothing before Run.
func New(c Cluster) *Exchange {
	x := &Exchange{cluster: c, incoming: map[route]*incoming{}}
	for topic := range Topic(topics) {
		x.tables[topic] = newTable(c, topic)
	}
	return x
}

// Table returns this node's table of a topic.
func (x *Exchange) Table(t Topic) *Table { return x.tables[t] }

// Subscribe sets the receiver of the other nodes' tables of a topic. Call it before Run.
func (x *Exchange) Subscribe(t Topic, r Receiver) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.receivers[t] = r
}

// Handle sets the function that answers the other nodes' Call. It is called by several goroutines.
func (x *Exchange) Handle(t Topic, h func(from cluster.ID, request []byte) ([]byte, error)) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.handlers[t] = h
}

// Run sends this node's tables and serves the other nodes until ctx ends.
func (x *Exchange) Run(ctx context.Context) {
	var all sync.WaitGroup
	defer all.Wait()
	defer x.idle.shutDown()
	for _, t := range x.tables {
		all.Go(func() { t.run(ctx) })
	}
	for {
		from, c, err := x.cluster.AcceptRecords(ctx)
		if err != nil {
			<-ctx.Done()
			return
		}
		all.Go(func() { x.serve(ctx, from, newStream(c)) })
	}
}

// serve serves a stream that another node has opened. The cluster port limits their number.
func (x *Exchange) serve(ctx context.Context, from cluster.ID, s *stream) {
	defer s.close()
	defer context.AfterFunc(ctx, s.close)()
	switch kind, topic, err := s.readOpening(); {
	case err != nil:
	case topic >= topics || (kind != forTable && kind != forCalls):
		_ = s.writeReply(nil, errors.ErrUnsupported) // the stream ends either way
	case kind == forTable:
		x.receive(route{from, topic}, s)
	default:
		x.answer(route{from, topic}, s)
	}
}
