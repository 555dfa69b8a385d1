package commands

import (
	"context"

	"pen/internal/facts"
	"pen/internal/metrics"
)

// reporter is the part of reports that differs between a standalone node and a cluster member.
type reporter interface {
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

// memberReporter is the reporter of a cluster member. Its methods are in the files of their topics.
type memberReporter struct{ *Handler }

// standaloneReporter is the reporter of a node without a cluster.
type standaloneReporter struct{ *Handler }

func (standaloneReporter) roleText() string { return "" }

func (standaloneReporter) statusLine() string { return "serving" }

func (standaloneReporter) holderText() (string, error) { return "this node stands alone", nil }

func (standaloneReporter) checkQuorum() error { return nil }

func (s standaloneReporter) nodeEvents(context.Context) (all []facts.Event, silent []string) {
	return s.refusalEvents(""), nil
}

func (standaloneReporter) addClusterFacts(*facts.Node) *clusterStatus { return nil }

func (standaloneReporter) addClusterMetrics(*metrics.Set) {}

// StatusLine returns the one-line status for the service manager.
func (h *Handler) StatusLine() string { return h.reporter.statusLine() }

// ReadyText answers /readyz: it returns an error unless this node knows the settings and, in a
// cluster, has a quorum or holds the addresses by fallback.
func (h *Handler) ReadyText() (string, error) {
	if err := h.Ready(); err != nil {
		return "", err
	}
	if err := h.reporter.checkQuorum(); err != nil {
		return "", err
	}
	return "ready", nil
}

// HolderText answers /holder: it returns an error unless this node holds the virtual addresses. A
// standalone node counts as holder.
func (h *Handler) HolderText() (string, error) { return h.reporter.holderText() }
