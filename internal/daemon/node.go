package daemon

import (
	"context"

	"pen/internal/admin/metrics"
	"pen/internal/config"
	"pen/internal/node/outage"
	"pen/internal/node/preflight"
	"pen/internal/node/reload"
	"pen/state"
	"pen/state/standalone"
	"pen/vip"
)

// node is the life of a standaloneNode or a member.
type node interface {
	// firstCommand returns the command that merges the file into the state. Its ports are opened at once.
	firstCommand(*config.Plan) (state.Command, error)
	// start comes after the change of user, before run. seed is the result of firstCommand.
	start(ctx context.Context, seed state.Command) error
	// run keeps the state, and takes part in the cluster, until ctx ends.
	run(ctx context.Context) error
	// shutdown stops serving gracefully, before the components of the process stop.
	shutdown(ctx context.Context)
	// upgrade begins the switch to the program now on disk. The text is for the requester.
	upgrade(ctx context.Context, by string) (string, error)
	// takeoverStore returns the store that a takeover passes on, or why there can be no takeover.
	takeoverStore() (*standalone.Store, error)
	counters(metrics.Sink)
}

// committer is how a standaloneNode or a member changes the state.
type committer interface {
	// ready returns an error while this node does not know the settings.
	ready() error
	// changeable returns an error if they can not be changed now; forced means without a quorum.
	changeable(forced bool) error
	// withLevel raises the state level along with a command that needs it, or refuses the command.
	withLevel(state.Command) (state.Command, error)
	// commit makes a command part of the state.
	commit(ctx context.Context, c state.Command, forced bool) (state.Result, error)
	// record is commit for what this node has observed, such as a server's failure or new address.
	record(context.Context, state.Command) (state.Result, error)
}

// hooks are the steps that a member adds to the daemon's work.
type hooks struct {
	// beforeDrop does what needs the privileges of the start, for the settings of the file.
	beforeDrop func(*state.View)
	// afterDrop returns a check to run after chroot and the change of user.
	afterDrop func(*config.Local) (check func() error, err error)
	// catchUp tries to bring the changes made on other nodes into the view; that needs a quorum.
	catchUp func(context.Context)
	// tryOnNodes returns each cluster node's verdict on a change, given this node's own verdict.
	tryOnNodes func(context.Context, state.Command, preflight.Verdict) []preflight.NodeVerdict
	// tryOnHolder has the holder run a round of tries for a change. The results are nil if there is no other
	// node to ask.
	tryOnHolder func(context.Context, state.Command, triesRequest) ([]outage.Result, error)
	// dropPorts keeps the kernel from answering on the given ports.
	dropPorts func([]vip.Port)
	// configured gets the result of applying the settings to the data plane.
	configured func(error)
	// reloading gets the local settings of a reloaded file before anything is applied, and may refuse it.
	reloading func(*config.Local) error
	// lacksQuorum reports whether a reload cannot change the state now.
	lacksQuorum func() bool
	// maySkipShared reports whether such a reload may apply the local keywords and certificates
	// although the file differs from the shared settings.
	maySkipShared func(*config.Plan) bool
	// undoes refuses the reload of a plan that leads from now to after, if it undoes another node's reload.
	undoes func(plan *config.Plan, now reload.State, after *state.View) error
	// reloaded gets the plan of a reloaded file. It returns the change to the local settings, the
	// keywords that need a restart, and notes for the requester.
	reloaded func(ctx context.Context, plan *config.Plan) (change func(*config.Local), words, notes []string)
}

// noHooks do nothing.
var noHooks = hooks{
	beforeDrop:    func(*state.View) {},
	afterDrop:     func(*config.Local) (func() error, error) { return func() error { return nil }, nil },
	catchUp:       func(context.Context) {},
	tryOnNodes:    func(context.Context, state.Command, preflight.Verdict) []preflight.NodeVerdict { return nil },
	tryOnHolder:   func(context.Context, state.Command, triesRequest) ([]outage.Result, error) { return nil, nil },
	dropPorts:     func([]vip.Port) {},
	configured:    func(error) {},
	reloading:     func(*config.Local) error { return nil },
	lacksQuorum:   func() bool { return false },
	maySkipShared: func(*config.Plan) bool { return false },
	undoes:        func(*config.Plan, reload.State, *state.View) error { return nil },
	reloaded: func(context.Context, *config.Plan) (func(*config.Local), []string, []string) {
		return func(*config.Local) {}, nil, nil
	},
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
