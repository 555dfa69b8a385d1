// Package doctor diagnoses what keeps pen from working as configured: on this machine, between the
// nodes of the cluster, and in what they share. Each finding says why it matters and how to fix it.
//
// The checks run in the daemon, because an operator's shell may have other privileges, files or
// another network namespace. Each node checks itself, and the node that was asked merges the
// reports. Nothing is changed.
//
// A check is one function. It returns its findings, or an error if it could not run.
package doctor

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"pen/cluster"
	"pen/internal/config"
	"pen/state"
)

// Cluster is how a clustered node queries its peers.
type Cluster interface {
	Status() cluster.NodeStatus
	Query(ctx context.Context, node, what string) ([]byte, error)
	PingPacket(node string) error
}

// Config is what a Doctor needs.
type Config struct {
	Local   func() *config.Local
	View    func() *state.View
	Name    string  // of this node
	Cluster Cluster // nil: a standalone node
}

// Doctor runs the checks on request.
type Doctor struct {
	Config
	listener announcementListener
}

// New returns a Doctor. It starts nothing.
func New(c Config) *Doctor { return &Doctor{Config: c} }

// check is one thing that can be wrong on a machine.
type check struct {
	name string
	run  func(*machine) ([]Finding, error)
}

// machineChecks need no other node. They are reported in this order.
var machineChecks = []check{
	{"rights", missingRights},
	{"readable files", unreadableFiles},
	{"open files", fewOpenFiles},
	{"conntrack", fullConntrack},
	{"firewall", firewallDrops},
	{"keepalived", keepalivedRuns},
	{"ipvs", ipvsTakesClients},
	{"rp_filter", strictReversePath},
	{"interfaces", sharedSubnet},
	{"prefix", prefixMismatch},
	{"route", noRoute},
	{"ipv6", ipv6IsOff},
	{"certificates", expiringCertificates},
}

// Examine checks this node, and at all others of its cluster.
func (d *Doctor) Examine(ctx context.Context) Report {
	if d.Cluster == nil {
		r := d.examineMachine()
		r.Nodes = []string{""}
		return r
	}
	var all sync.WaitGroup
	var own, shared, heard Report
	all.Go(func() { own = d.examineNode(ctx) })
	all.Go(func() { shared = d.compareNodes() })
	all.Go(func() { heard = d.tryAnnouncements(ctx) })
	theirs := d.askOthers(ctx)
	all.Wait()
	r := own
	for _, o := range slices.Concat(theirs, []Report{shared, heard}) {
		r.Nodes = append(r.Nodes, o.Nodes...)
		r.Checks += o.Checks
		r.Findings = append(r.Findings, o.Findings...)
		r.Unknown = append(r.Unknown, o.Unknown...)
	}
	slices.Sort(r.Nodes)
	slices.SortStableFunc(r.Findings, func(a, b Finding) int { return cmp.Compare(a.Node, b.Node) })
	return r
}

// examineMachine runs the machineChecks.
func (d *Doctor) examineMachine() (r Report) {
	m := newMachine(d.Local(), d.View())
	for _, c := range machineChecks {
		r.Checks++
		found, err := c.run(m)
		r.add(d.nodeName(), c.name, found, err)
	}
	return r
}
