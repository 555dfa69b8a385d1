package commands

import (
	"context"

	"pen/internal/facts"
	"pen/internal/metrics"
	"pen/state"
)

// nodeKind is the part of the commands that differs between a standalone node and a cluster member.
type nodeKind interface {
	// checkClustered returns errNotClustered on a standalone node.
	checkClustered() error
	// seesAllClients reports whether this node is the only one with clients.
	seesAllClients() bool
	// countOnOthers forwards a command about a server to the other nodes that have clients. It
	// returns the sum of their connections, and the nodes that did not answer.
	countOnOthers(context.Context, request) (conns int, silent []string)
	// agreeOnFile returns an error unless the files of all live nodes agree with mine. silent lists
	// the nodes that are not heard.
	agreeOnFile(ctx context.Context, mine *state.View) (silent []string, err error)
	// raiseLevelOp returns the operation that raises the state level as part of a change, or an
	// error that says what the level waits for.
	raiseLevelOp(state.Level) (state.Op, error)

	// roleText describes the node's role for the status page, and how much affinity would be lost
	// if it died now.
	roleText() string
	// statusLine and holderText are behind the methods of Handler with these names.
	statusLine() string
	holderText() (string, error)
	// checkQuorum returns an error unless the node has a quorum, needs none, or holds the
	// addresses by fallback.
	checkQuorum() error
	// nodeEvents returns the refusals of all nodes and the moves of the addresses. silent lists the
	// nodes that did not answer.
	nodeEvents(context.Context) (all []facts.Event, silent []string)
	// addClusterFacts adds the cluster to n. It returns the status that it used, or nil.
	addClusterFacts(n *facts.Node) *clusterStatus
	// addClusterMetrics adds the metrics of the cluster and its members.
	addClusterMetrics(*metrics.Set)
}

// memberNode is the nodeKind of a cluster member. Its methods are in the files of their topics.
type memberNode struct{ *Handler }

func (memberNode) checkClustered() error { return nil }

// standaloneNode is the nodeKind of a node without a cluster.
type standaloneNode struct{ *Handler }

func (standaloneNode) checkClustered() error { return errNotClustered }

func (standaloneNode) seesAllClients() bool { return true }

func (standaloneNode) countOnOthers(context.Context, request) (int, []string) { return 0, nil }

func (standaloneNode) agreeOnFile(context.Context, *state.View) ([]string, error) { return nil, nil }

func (standaloneNode) raiseLevelOp(l state.Level) (state.Op, error) {
	return state.SetLevel{Level: l}, nil
}

func (standaloneNode) roleText() string { return "" }

func (standaloneNode) statusLine() string { return "serving" }

func (standaloneNode) holderText() (string, error) { return "this node stands alone", nil }

func (standaloneNode) checkQuorum() error { return nil }

func (s standaloneNode) nodeEvents(context.Context) (all []facts.Event, silent []string) {
	return s.refusalEvents(""), nil
}

func (standaloneNode) addClusterFacts(*facts.Node) *clusterStatus { return nil }

func (standaloneNode) addClusterMetrics(*metrics.Set) {}

// StatusLine returns the one-line status for the service manager.
func (h *Handler) StatusLine() string { return h.kind.statusLine() }

// ReadyText answers /readyz: it returns an error unless this node knows the settings and, in a
// cluster, has a quorum or holds the addresses by fallback.
func (h *Handler) ReadyText() (string, error) {
	if err := h.Ready(); err != nil {
		return "", err
	}
	if err := h.kind.checkQuorum(); err != nil {
		return "", err
	}
	return "ready", nil
}

// HolderText answers /holder: it returns an error unless this node holds the virtual addresses. A
// standalone node counts as holder.
func (h *Handler) HolderText() (string, error) { return h.kind.holderText() }
