// Package doctor looks for what keeps pen from doing what its settings say: on this machine, between the nodes of the
// cluster, and in what they share. Each thing that it finds comes with why that matters and what mends it.
//
// The process that serves looks, because it knows its rights, its network namespace and its files; a person's shell
// may have others. Every node looks for itself, and the one that was asked puts it together. Nothing is changed.
//
// A check is one function. It finds something, finds nothing, or says why it could not look.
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

// Cluster is what a node of several needs to ask the others.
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
	Cluster Cluster // nil: it stands alone
}

// Doctor looks when it is asked.
type Doctor struct {
	Config
	listener announcementListener
}

// New returns a Doctor. It starts nothing.
func New(c Config) *Doctor { return &Doctor{Config: c} }

// check is one thing that can be wrong on a machine.
type check struct {
	name string
	look func(*machine) ([]Finding, error)
}

// machineChecks need nobody else. They are told in this order.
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
	{"prefix", otherPrefix},
	{"route", noRoute},
	{"ipv6", ipv6IsOff},
	{"certificates", certificatesEnd},
}

// Examine looks at this node, and at all others of its cluster.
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

// examineMachine makes the checks for which nobody else is needed.
func (d *Doctor) examineMachine() (r Report) {
	m := newMachine(d.Local(), d.View())
	for _, c := range machineChecks {
		r.Checks++
		found, err := c.look(m)
		r.add(d.nodeName(), c.name, found, err)
	}
	return r
}
