package drain

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"pen/cluster"
	"pen/vip"
)

// The keys of a draining node's table.
const (
	keyEndpoints = "e" // []vip.Endpoint as JSON
	keyUsage     = "u" // see proxy.Proxy.Usage
	prefixFlow   = "f" // followed by inet.Flow.Key; no value
)

// A request is one of five questions to another node. The empty one asks for a grant.
type request struct {
	// Check asks whether the node could forward packets to these endpoints.
	Check []vip.Endpoint `json:"check,omitempty"`
	// Expect says that the addresses are about to move to the node.
	Expect *move `json:"expect,omitempty"`
	// Rejoin asks the holder to forward the sender's list from now on.
	Rejoin bool `json:"rejoin,omitempty"`
	// Store asks the holder for Config.Store, and for what it has applied then.
	Store bool `json:"store,omitempty"`
}

// A move names the nodes whose connections a successor must forward.
type move struct {
	// From is the one that the addresses leave, if it drains: the sender, or a node whose move the
	// sender passes on. Clients can still connect to it at Listening.
	From      cluster.ID   `json:"from,omitzero"`
	Listening []vip.Port   `json:"listening,omitempty"`
	Others    []cluster.ID `json:"others,omitempty"` // they drain since an earlier move
}

// A reply answers a request. Any reply to a request for a grant is a grant.
type reply struct {
	// Forwards says that the holder forwards the asker's packets. If not, the grant serves only to
	// reset its connections.
	Forwards bool `json:"forwards,omitempty"`
	// Applied is the holder's Config.Applied.
	Applied uint64 `json:"applied,omitempty"`
}

var errNoSegment = errors.New("the addresses are not announced by ARP, so the nodes may share no segment")

// ask sends a request to another node.
func (c *Config) ask(ctx context.Context, peer cluster.ID, q request) (r reply, err error) {
	b, err := json.Marshal(q)
	if err != nil {
		return r, err
	}
	if b, err = c.Call(ctx, peer, b); err != nil {
		return r, err
	}
	return r, json.Unmarshal(b, &r)
}

// Answer answers a request that another node has sent with Config.Call.
func (d *Drainer) Answer(from cluster.ID, b []byte) ([]byte, error) {
	var q request
	if err := json.Unmarshal(b, &q); err != nil {
		return nil, fmt.Errorf("request: %w", err)
	}
	if d.cfg.Kernel == nil {
		return nil, errNoSegment
	}
	var r reply
	var err error
	switch {
	case q.Expect != nil:
		err = d.forwarder.expect(*q.Expect)
	case q.Rejoin:
		err = d.forwarder.admit(from)
	case q.Store:
		r.Applied, err = d.store()
	case q.Check != nil:
		err = d.forwarder.check(q.Check)
	default:
		r.Forwards, err = d.forwarder.grant(from)
		r.Applied = d.cfg.Applied()
	}
	if err != nil {
		return nil, err
	}
	return json.Marshal(r)
}
