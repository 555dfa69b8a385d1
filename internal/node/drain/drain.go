// Package drain keeps a holder's connections across a planned move. The former holder goes on serving
// them, and the new holder forwards their packets to it and grants it the right to send. Drainer is the
// former holder's side. It also contains the new holder's side, since every node plays both in turn.
//
// cluster/DESIGN.md has the order of the steps, and why only one node answers meanwhile.
package drain

import (
	"context"
	"log/slog"
	"time"

	"pen/cluster"
	"pen/internal/base/inet"
	"pen/internal/node/holder"
	"pen/proxy"
	"pen/vip"
)

// Config is what a Drainer works with. Only Kernel and Deflector may be nil.
type Config struct {
	Self      cluster.ID
	Kernel    Kernel // nil: the addresses are not on a segment that the nodes share
	Deflector Deflector
	Traffic   Traffic
	Table     Table
	Report    Report
	// Call sends a request to another node's Drainer.Answer.
	Call func(ctx context.Context, peer cluster.ID, request []byte) ([]byte, error)
	// Leader returns the node that leads, or the zero ID.
	Leader func() cluster.ID
	// Cluster returns the status of the cluster.
	Cluster func() cluster.NodeStatus
	// Role returns this node's role.
	Role func() holder.Role
	// Suspended reports whether this node has lost the addresses, and may get them back.
	Suspended func() bool
	// Unfit returns why this node's connections should be reset rather than kept.
	Unfit func() error
	// Applied returns the number of commands that this node's state has applied.
	Applied func() uint64
	// CloseBanned closes the connections of the clients that are banned by now.
	CloseBanned func()
	// Store puts into the log what only this node acts on so far: its verdicts and forced changes.
	Store func(context.Context) error
	// ApplyMissed ends the connections that this node would have ended, had it not been suspended.
	// After an error it is unknown which connections should have ended.
	ApplyMissed func(context.Context) error
	// Limit returns how long a drain may last; 0: there is none.
	Limit            func() time.Duration
	HeartbeatTimeout func() time.Duration
	// ManagementPorts returns the TCP ports whose connections do not keep a drain going.
	ManagementPorts func() []uint16
	Log             *slog.Logger
}

// Kernel is what a Drainer needs of vip.VIP.
type Kernel interface {
	Allowed() (packets, answers bool)
	Sockets() ([]vip.Socket, error)
	Endpoints() ([]vip.Endpoint, error)
	CanForwardTo(ctx context.Context, to []vip.Endpoint) error
	Forward(node string, to []vip.Endpoint, add, remove []inet.Flow) error
	StopForwarding(node string) error
	Settle(node string, listening []vip.Port, own []inet.Flow) error
	EndSettling() error
}

// A Deflector sends the new connections of clients on or behind this node to the holder. See vip.VIP.
type Deflector interface {
	RefuseNew()
	Deflect(keep []inet.Flow)
}

// Traffic is what a Drainer needs of proxy.Proxy.
type Traffic interface {
	SetMode(proxy.Mode)
	RelayUntil(time.Time)
	BeginMove()
	EndMove()
	CanRejoin() bool
	Rejoin()
	ProbeClients(context.Context)
	ConnsLeft() int
	Flows() []inet.Flow
	ListeningPorts() []inet.Flow
	Usage() []byte
	SetForeign(node string, usage []byte) error
	AvoidFlows(node string, add, remove []inet.Flow)
}

// Table is what a Drainer needs of records.Table.
type Table interface {
	Open()
	Close()
	Put(key string, value []byte) bool
	Delete(key string)
	Confirm(ctx context.Context, peer cluster.ID) error
}

// Report is what a Drainer tells the other nodes through cluster.Self.
type Report interface {
	SetDraining(left int)
	SetMoveObstacle(why string)
}

// Status is what a Drainer shows to operators.
type Status struct {
	Draining  bool
	Left      int       // connections, while it drains
	Until     time.Time // when the drain ends at the latest
	Forwarded int       // connections and flows of other nodes whose packets this node forwards
	Kept      uint64    // connections at the start of all drains
	Cut       uint64    // connections that the end of a drain has reset
}

const (
	// answerTimeout bounds a wait inside the answer to a request. It is well below the silence after
	// which Config.Call gives up.
	answerTimeout = 500 * time.Millisecond
	// flowTime is what each connection adds to the preparation of a move: ten times what it takes on
	// a quiet machine. All of them add at most maxFlowsTime.
	flowTime     = 150 * time.Microsecond
	maxFlowsTime = 3 * time.Second
	// listenerTime is what each TCP listener adds to the start of a drain, by the same rule.
	listenerTime = time.Millisecond
)

// prepareTime returns how long the preparation of a move may take for the given number of connections.
// The holder serves meanwhile. If ctx has a deadline, time is left for the move itself.
func (c *Config) prepareTime(ctx context.Context, connections int) time.Duration {
	most := c.patience() + min(time.Duration(connections)*flowTime, maxFlowsTime)
	if end, ok := ctx.Deadline(); ok {
		left := time.Until(end)
		most = min(most, left-min(left, c.patience())/2)
	}
	return most
}

// moveTimeout is how long both nodes stay prepared for a move that does not happen.
func (c *Config) moveTimeout() time.Duration { return 2*c.patience() + maxFlowsTime }

// grantTime is how long a grant lasts, from the moment at which it was asked for.
func (c *Config) grantTime() time.Duration { return c.HeartbeatTimeout() / 2 }

// silenceLimit is how long the holder forwards to a node that is silent. Its connections only stall
// meanwhile. The price is that the clients of a machine that has failed wait as long for their reset.
func (c *Config) silenceLimit() time.Duration { return max(5*time.Second, c.patience()) }

// patience is how long a node waits for the next step of a move.
func (c *Config) patience() time.Duration { return max(time.Second, 4*c.HeartbeatTimeout()) }

// finalListTime returns how long to wait for the first grant of a drain. It allows for the work that
// comes first: the flows are listed again, and each TCP listener gets another filter. Both nodes have
// the same listeners.
func (c *Config) finalListTime(flows int) time.Duration {
	work := time.Duration(flows)*flowTime + time.Duration(len(c.Traffic.ListeningPorts()))*listenerTime
	return c.patience() + min(work, c.moveTimeout())
}

// name returns the name of a node, for messages.
func (c *Config) name(id cluster.ID) string {
	for _, m := range c.Cluster().Members {
		if m.ID == id && m.Name != "" {
			return m.Name
		}
	}
	return id.String()
}
