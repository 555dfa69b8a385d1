package commands

import (
	"context"

	"pen/internal/admin/facts"
	"pen/internal/admin/metrics"
	"pen/state"
)

// nodeKind is the part of the commands that differs between a standalone node and a cluster member.
type nodeKind interface {
	// checkClustered returns errNotClustered on a standalone node.
	checkClustered() error
	// seesAllClients reports whether this node is the only one with clients.
	seesAllClients() bool
	// members returns the status that package cluster has; on a standalone node it lists nobody.
	members() *clusterStatus
	// raiseLevelNow raises the state level to the newest that all nodes know, and returns that.
	raiseLevelNow(ctx context.Context, by string) (state.Level, error)

	// roleReport puts the node's role into words.
	roleReport() roleReport
	// watchNodes records what has happened to the nodes since the last call.
	watchNodes(context.Context)
	// nodeEvents returns the ownEvents of all nodes, their comings and goings, and the moves of the
	// addresses. silent lists the nodes that did not answer.
	nodeEvents(context.Context) (all []facts.Event, silent []string)
	// addClusterFacts adds the cluster to n. It returns the status that it used, or nil.
	addClusterFacts(n *facts.Node) *clusterStatus
	// addClusterMetrics adds the metrics of the cluster and its members.
	addClusterMetrics(*metrics.Set)
}

// memberNode is the nodeKind of a cluster member. Its methods are in the files of their topics.
type memberNode struct{ *Handler }

func (memberNode) checkClustered() error { return nil }

func (m memberNode) members() *clusterStatus { return &clusterStatus{NodeStatus: m.node.Status()} }

// standaloneNode is the nodeKind of a node without a cluster.
type standaloneNode struct{ *Handler }

func (standaloneNode) checkClustered() error { return errNotClustered }

func (standaloneNode) seesAllClients() bool { return true }

func (standaloneNode) members() *clusterStatus { return &clusterStatus{} }

func (standaloneNode) roleReport() roleReport {
	return roleReport{statusLine: "serving", holderText: "this node stands alone"}
}

func (s standaloneNode) nodeEvents(context.Context) (all []facts.Event, silent []string) {
	return s.ownEvents(""), nil
}

func (standaloneNode) watchNodes(context.Context) {}

func (standaloneNode) addClusterFacts(*facts.Node) *clusterStatus { return nil }

func (standaloneNode) addClusterMetrics(*metrics.Set) {}
