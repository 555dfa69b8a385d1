package daemon

import (
	"context"

	"pen/internal/commands"
	"pen/internal/config"
	"pen/internal/direct"
	"pen/internal/dns"
	"pen/internal/metrics"
	"pen/internal/standalone"
	"pen/proxy"
	"pen/state"
	"pen/vip"
)

// node is what differs between a standalone node (alone) and a cluster member (member).
type node interface {
	// connect connects the node to the data plane. It is called first.
	connect(*proxy.Proxy, *direct.Forwarder)
	// run keeps the state, and takes part in the cluster, until ctx ends.
	run(ctx context.Context) error
	// shutdown stops serving gracefully, before the components of the process stop.
	shutdown(ctx context.Context)
	// start commits the seed; a cluster member does that later.
	start(ctx context.Context, seed state.Command) error

	// ready returns an error while this node does not know the settings.
	ready() error
	// changeable returns an error if they can not be changed now; forced means without a quorum.
	changeable(forced bool) error
	// commit makes a command part of the state.
	commit(ctx context.Context, c state.Command, forced bool) (state.Result, error)
	// latest returns a view with all earlier changes, including those made on other nodes.
	latest(ctx context.Context) *state.View
	// viewMayLag reports whether other nodes may have made changes that the view does not have yet.
	viewMayLag() bool
	// usableLevel returns the highest state level that a command may need.
	usableLevel() state.Level
	// withLevel raises the state level along with a command that needs it, or refuses the command.
	withLevel(state.Command) (state.Command, error)
	// author returns the name under which a change is recorded; in a cluster it includes the node.
	author(by string) string
	// recordsObservations reports whether this node records observations of servers and DNS names
	// in the state.
	recordsObservations() bool
	// retryName has a name that had no address at the start looked up until it has one.
	retryName(r *dns.Refresher, name string)
	// takeoverStore returns the store that a takeover passes on, or why there can be no takeover.
	takeoverStore() (*standalone.Store, error)

	// apply calls configure, which applies the settings to the data plane, and records the result.
	apply(configure func() error) error
	// dropPorts keeps the kernel from answering on them.
	dropPorts([]vip.Port)
	// sharesClients reports whether another node has clients at the same time, or is about to take
	// them over.
	sharesClients() bool
	// findChallenge returns the response to an ACME challenge that another node has, or nil.
	findChallenge(ctx context.Context, service, token string) []byte
	// mayForward reports whether direct server return may now forward packets, and whether it may
	// answer ARP and neighbour discovery.
	mayForward() (packets, answers bool)

	// applyReloadedFile is called after a reload, with the file's plan and the settings before it. It
	// returns the change to the local settings, the keywords that need a restart, and notes for the
	// requester.
	applyReloadedFile(plan *config.Plan, before *state.View) (change func(*config.Local), words, notes []string)

	selfStatus() commands.SelfStatus
	counters(metrics.Sink)
	// afterDrop returns a function to call after chroot and the change of user. That function
	// returns an error for what the node needs and can no longer reach.
	afterDrop(*config.Local) (func() error, error)
}

// stateStore keeps the state: a standalone.Store on a standalone node, a cluster.Node on a member.
type stateStore interface {
	Propose(context.Context, state.Command) (state.Result, error)
	View() *state.View
	Watch() <-chan struct{}
	Snapshot() *state.Snapshot
	Chown(uid, gid int) error
	Run(context.Context) error
	Close() error
}
