package daemon

import (
	"context"

	"pen/internal/commands"
	"pen/internal/config"
	"pen/internal/direct"
	"pen/internal/metrics"
	"pen/proxy"
	"pen/state"
	"pen/vip"
)

// node is what a node that stands alone and one of a cluster (member) do in their own way.
type node interface {
	// connect introduces what carries clients' bytes. It comes before all else.
	connect(*proxy.Proxy, *direct.Forwarder)
	// run keeps the state, and takes part in the cluster, until ctx ends.
	run(ctx context.Context) error
	// shutdown ends the service in good order, before the parts of the process end.
	shutdown(ctx context.Context)
	// start makes the settings of a start those of the state, unless that is for later.
	start(ctx context.Context, seed state.Command) error

	// ready tells why the settings are not known here yet.
	ready() error
	// changeable tells why they can not be changed now; forced: without a quorum.
	changeable(forced bool) error
	// commit makes a command part of the state.
	commit(ctx context.Context, c state.Command, forced bool) (state.Result, error)
	// latest is the state with all that was changed before, also by way of other nodes.
	latest(ctx context.Context) *state.View
	// withLevel makes a command one that a state of the present level can take.
	withLevel(state.Command) (state.Command, error)
	// author names who asks for a change, for people on other nodes.
	author(by string) string
	// learns reports whether this node takes into the state what servers and names show.
	learns() bool

	// apply brings the data plane up to the settings, and takes note of how that went.
	apply(configure func() error) error
	// dropPorts keeps the kernel from answering on them.
	dropPorts([]vip.Port)
	// sharesClients reports whether another node has clients at the same time, or is about to take them over.
	sharesClients() bool
	// findChallenge returns the answer to a challenge of ACME that another node has, or nothing.
	findChallenge(ctx context.Context, service, token string) []byte
	// mayForward tells what direct server return may do now.
	mayForward() (packets, answers bool)

	// fileRead is told what a start with the file that was just read would ask for, and the settings before
	// it. It returns what to change in this process, the words that count from the next start, and notes for
	// who asked.
	fileRead(plan *config.Plan, before *state.View) (change func(*config.Local), words, notes []string)

	holding() commands.Holding
	counters(metrics.Sink)
	// afterDrop returns a function that tells, when the process is in its jail and its user, what is out
	// of its reach there.
	afterDrop(*config.Local) (func() error, error)
}

// stateStore makes changes of the state: a standalone.Store for a node that stands
// alone, a cluster.Node for one of several.
type stateStore interface {
	Propose(context.Context, state.Command) (state.Result, error)
	View() *state.View
	Watch() <-chan struct{}
	Snapshot() *state.Snapshot
	Chown(uid, gid int) error
	Run(context.Context) error
	Close() error
}
