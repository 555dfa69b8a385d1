// Package doctor diagnoses what keeps pen from working as configured: on this machine, between the
// nodes of the cluster, and in what they share. Each finding says why it matters and how to fix it.
//
// The checks run in the daemon, because an operator's shell may have other privileges, files or
// another network namespace. Each node checks itself, and the node that was asked merges the
// reports. The checks that need no other node also run periodically, see Doctor.Watch.
//
// A check is one function. It returns the problems that it finds, or an error if it could not run. A
// check marks a problem as Severe if clients are not served whenever this node is the one that serves
// them. Problems that show in the cluster's status alone are detected in package commands.
package doctor

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"golang.org/x/sync/singleflight"

	"pen/cluster"
	"pen/internal/admin/facts"
	"pen/internal/config"
	"pen/proxy"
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
	Name    string   // of this node
	Cluster Cluster  // nil: a standalone node
	Routing *Routing // nil: this machine's

	// PasswordErrors says which passwords of health checks this process lacks. It may be nil.
	PasswordErrors func() []error
	// AnnounceErrors says which runs of the program of `announce exec` have failed. It may be nil.
	AnnounceErrors func() []error
	// KernelPathErr says why the kernel path of `survive` does not work, or "". It may be nil.
	KernelPathErr func() string
	// RenewalErr says why packets cannot renew the fence, or "". It may be nil.
	RenewalErr func() string
	// CRLs returns the revocation lists that this node has loaded, by service. It may be nil.
	CRLs func() map[string]proxy.CRLSummary
	// UserNames returns a digest of the users or texts in each local file of `path` and `auth`. It may be nil.
	UserNames func() map[string]string
	// ExamineFiles reads the configuration, and may block on the disk. It may be nil.
	ExamineFiles func() FileFindings
	// KnowsSettings reports whether View has the cluster's settings. Nil means that it has.
	KnowsSettings func() bool

	// SetImpaired is told by Watch why this node should leave the virtual addresses to another, or
	// "" when the reason is gone. It may be nil.
	SetImpaired func(why string)
}

// Doctor runs the checks.
type Doctor struct {
	Config
	checks   []check
	latest   latestFindings
	listener announcementListener
	reading  singleflight.Group // the call of ExamineFiles
}

// New returns a Doctor. It starts nothing.
func New(c Config) *Doctor { return &Doctor{Config: c, checks: c.Routing.checks()} }

// check is one thing that can be wrong on a machine.
type check struct {
	name    string
	run     func(*machine) ([]facts.Problem, error)
	impairs bool // its findings may have an Impairment
	quiet   bool // they have nothing else, since they are no problem if all nodes share them

	// dormant says that it finds nothing until a check with impairs does. Then it runs as often as that one.
	dormant bool

	applies func(*state.View) bool // whether a report counts it; nil: always
}

// machineChecks need no other node. They are reported in this order.
var machineChecks = []check{
	{name: "rights", run: missingRights},
	{name: "readable files", run: unreadableFiles},
	{name: "open files", run: fewOpenFiles},
	{name: "cpu quota", run: smallCPUQuota},
	{name: "conntrack", run: fullConntrack},
	{name: "firewall", run: firewallDrops, impairs: true},
	{name: "further ports", run: firewallDropsFurtherPorts, applies: hasFurtherPorts},
	{name: "keepalived", run: keepalivedRuns},
	{name: "ipvs", run: ipvsTakesClients},
	{name: "rp_filter", run: strictReversePath},
	{name: "interfaces", run: sharedSubnet},
	{name: "prefix", run: prefixMismatch},
	{name: "route", run: noRoute, dormant: true},
	{name: "default route", run: noDefaultRoute, impairs: true, quiet: true},
	{name: "ipv6", run: ipv6IsOff},
	{name: "nonlocal bind", run: needsNonlocalBind},
	{name: "udp source", run: wildcardUDP},
	{name: "announce", run: announceFails},
	{name: "bgp session", run: untrackedSession},
	{name: "survive", run: cannotSurvive},
	{name: "certificates", run: certificateProblems},
}

// Examine checks this node, and at all others of its cluster.
func (d *Doctor) Examine(ctx context.Context) Report {
	if d.Cluster == nil {
		r := d.examineMachine()
		r.Nodes, r.Notes = []string{""}, append(r.Notes, d.unlistedCANotes()...)
		return r
	}
	var all sync.WaitGroup
	var own, heard, lists, users Report
	all.Go(func() { users = d.compareUsers(ctx) })
	all.Go(func() { lists = d.compareCRLs(ctx) })
	all.Go(func() { own = d.examineNode(ctx) })
	all.Go(func() { heard = d.tryAnnouncements(ctx) })
	theirs := d.askOthers(ctx, askExamine)
	all.Wait()
	r := own
	for _, o := range slices.Concat(theirs, []Report{d.moveObstacles(), heard, lists, users, {Notes: d.unlistedCANotes()}}) {
		r.Nodes = append(r.Nodes, o.Nodes...)
		r.Checks += o.Checks
		r.Findings = append(r.Findings, o.Findings...)
		r.Unknown = append(r.Unknown, o.Unknown...)
		r.Notes = append(r.Notes, o.Notes...)
	}
	slices.Sort(r.Nodes)
	slices.SortStableFunc(r.Findings, func(a, b facts.Problem) int { return cmp.Compare(a.Node, b.Node) })
	return r
}

// examineMachine runs the machineChecks.
func (d *Doctor) examineMachine() (r Report) {
	for _, c := range d.checks {
		if c.quiet || (c.applies != nil && !c.applies(d.View())) {
			continue
		}
		r.Checks++
		found, err := d.runCheck(c)
		r.add(d.nodeName(), c.name, found, err)
	}
	r.Notes = append(r.Notes, d.fenceRenewalNotes()...)
	d.addFileFindings(&r)
	return r
}
