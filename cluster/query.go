package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"pen/cluster/internal/transport"
)

// query is a request from one daemon to another. Its content is opaque to this package.
type query struct {
	What string        `json:"what"`
	Time time.Duration `json:"time_ns,omitempty"` // how long the answer may take, if longer than queryTime
}

// queryReply is the header of the reply; the result is in the message's body.
type queryReply struct {
	Err string `json:"err,omitempty"`
}

const (
	queryTime    = 3 * time.Second  // the time limit of Query
	maxQueryTime = 30 * time.Second // the most that a node grants to QueryWithin
)

// Query sends a request to a node, given by name, id or address, whose Config.AnswerQuery answers
// it. It times out after three seconds. After an error it is unknown whether the node acted on it.
func (n *Node) Query(ctx context.Context, node, what string) ([]byte, error) {
	return n.QueryWith(ctx, node, what, nil)
}

// QueryWith is Query with data of up to state.MaxCommand bytes. The node's Config.AnswerQuery gets one
// string: the argument what, followed by the data.
func (n *Node) QueryWith(ctx context.Context, node, what string, data []byte) ([]byte, error) {
	return n.QueryWithin(ctx, queryTime, node, what, data)
}

// QueryWithin is QueryWith with another time limit, which also applies to the context of the answer.
func (n *Node) QueryWithin(ctx context.Context, limit time.Duration, node, what string, data []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	m, err := n.Status().Find(node)
	switch {
	case err != nil:
		return nil, err
	case m.Self:
		return n.answerQuery(ctx, what+string(data))
	}
	q := query{What: what}
	if limit > queryTime {
		q.Time = limit
	}
	b, err := sendQuery(ctx, n.streams, m, q, data)
	if err != nil {
		return nil, fmt.Errorf("ask %s: %w", m.label(), err)
	}
	return b, nil
}

func (n *Node) answerQuery(ctx context.Context, what string) ([]byte, error) {
	if n.cfg.AnswerQuery == nil {
		return nil, errors.New("this node does not answer queries")
	}
	return n.cfg.AnswerQuery(ctx, what)
}

func sendQuery(ctx context.Context, streams transport.Streams, m MemberStatus, q query, data []byte) ([]byte, error) {
	s, err := streams.Dial(ctx, m.Addr, transport.PurposePeer)
	if err != nil {
		return nil, err
	}
	defer s.Close()
	if s.Hello.Node != m.ID {
		return nil, errors.New("another node is at its address")
	}
	stop := context.AfterFunc(ctx, func() { s.Close() })
	defer stop()
	if err := sendMessage(s, message{Query: &q}, data); err != nil {
		return nil, err
	}
	r, b, err := receiveMessage(s, maxBodyBytes)
	switch {
	case ctx.Err() != nil:
		return nil, errors.New("it did not answer in time")
	case err != nil:
		return nil, err
	case r.Reply == nil || r.Reply.Query == nil:
		return nil, errors.New("its reply is invalid")
	case r.Reply.Query.Err != "":
		return nil, errors.New(transport.Sanitize(r.Reply.Query.Err))
	}
	return b, nil
}

// serveQuery answers a question of another node.
func (n *Node) serveQuery(ctx context.Context, s transport.Stream, q query) {
	ctx, cancel := context.WithTimeout(ctx, min(max(q.Time, queryTime), maxQueryTime))
	defer cancel()
	b, err := n.answerQuery(ctx, q.What)
	var a queryReply
	if err == nil && len(b) > maxBodyBytes {
		err = errTooLong
	}
	if err != nil {
		a.Err = transport.Sanitize(err.Error())
		b = nil
	}
	s.SetWriteDeadline(time.Now().Add(queryTime))
	_ = sendMessage(s, message{Reply: &reply{Query: &a}}, b)
}
