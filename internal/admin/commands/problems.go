package commands

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"pen/cluster"
	"pen/internal/admin/facts"
	"pen/internal/admin/metrics"
	"pen/internal/base/durable"
)

// There is one list of problems, with three sources. To add a problem, give it a facts.Kind and
// return it from one of them:
//
//	serviceProblems         what the facts of a service show, its probes included (problems_service.go)
//	clusterStatus.problems  what any node sees of the cluster (problems_cluster.go)
//	Handler.nodeProblems    what only the node itself knows; the others ask it

// askProblems asks a node for its nodeProblems, as JSON.
const askProblems = "problems"

// maxProblems is how many problems the page, the API and `top` list.
const maxProblems = 20

// setProblems completes n with its problems, the worst first, and marks the services that they are
// about. c is nil on a standalone node. ofNodes are the nodeProblems of all nodes.
func setProblems(n *facts.Node, c *clusterStatus, ofNodes []facts.Problem) {
	all := []facts.Problem{}
	if c != nil {
		all = append(all, c.problems(len(n.Cluster.Addresses) > 0 || c.Address != nil)...)
	}
	serverless := slices.ContainsFunc(n.Services, func(s facts.Service) bool { return s.Usable == 0 && !s.Serverless })
	for _, p := range ofNodes {
		switch {
		case p.Kind == facts.AddressKept && serverless: // it repeats the service's problem
		case p.Check == keyCheck && slices.ContainsFunc(all, func(o facts.Problem) bool { return o.Check == keyCheck && o.Node == p.Node }):
			// Each node that has refused the peer reports it.
		case p.Kind == facts.Misplaced && slices.ContainsFunc(all, func(o facts.Problem) bool { return o.Text == p.Text }):
			// Each node reports the faults of the shared settings.
		default:
			all = append(all, p)
		}
	}
	ofCluster := len(all)
	markUnservedGateways(n.Services)
	for i := range n.Services {
		all = append(all, serviceProblems(&n.Services[i])...)
		all = append(all, certificateProblems(&n.Services[i], n.Time)...)
		all = append(all, serverCertificateProblems(&n.Services[i], n.Time)...)
	}
	for i := range n.Services {
		markService(&n.Services[i], all[:ofCluster], all[ofCluster:])
	}
	markUnservedTargets(n.Services)
	markClosedRoutes(n.Services)
	all = mergeExpiredFiles(all)
	slices.SortStableFunc(all, func(a, b facts.Problem) int { return cmp.Compare(a.Level(), b.Level()) }) // critical, warning
	n.Problems = all
}

// markService sets the level of a service. A severe problem of the cluster or of the serving node
// overrides what the service's own figures say.
func markService(s *facts.Service, ofCluster, ofServices []facts.Problem) {
	s.Level = facts.OK
	for _, p := range ofCluster {
		if p.Severe && (p.Service == "" || p.Service == s.Name) {
			s.Level = facts.Critical
			s.Text = p.Text
			if !strings.HasPrefix(p.Text, notServedHere) {
				s.Text = notServed + strings.TrimPrefix(p.Text, notServed)
			}
			return
		}
	}
	for _, p := range ofServices {
		if p.Service == s.Name && s.Level != facts.Critical {
			s.Level = p.Level()
		}
	}
}

// shorten cuts a list of problems to maxProblems.
func shorten(all []facts.Problem) []facts.Problem {
	if more := len(all) - maxProblems; more > 0 {
		return append(all[:maxProblems], facts.Problem{Kind: facts.More, Text: fmt.Sprintf("and %d more; penctl doctor lists all", more)})
	}
	return all
}

// nodeProblems returns the problems that only this node knows of. c is nil on a standalone node.
func (h *Handler) nodeProblems(c *clusterStatus) (all []facts.Problem) {
	serves := !h.selfStatus().standsBy()
	for _, f := range h.doctor.Findings() {
		f.Severe = f.Severe && serves
		if !f.Advice {
			all = append(all, f)
		}
	}
	all = slices.Concat(all, h.sourceProblems(), h.conflictProblems(), h.faultProblems(), h.revocationProblems(), h.userFileProblems())
	if h.Discoverer != nil {
		all = append(all, discoveryProblems(h.Discoverer.Troubles())...)
	}
	if dir := h.Local().DataDir; dir != "" {
		if free, size, ok := durable.Space(dir); ok && (free < 64<<20 || free < size/20) {
			all = append(all, facts.Problem{
				Kind: facts.DiskFull, Text: fmt.Sprintf("the disk of %s is nearly full: %d MiB are free", dir, free>>20),
				Why: "on a full disk this node can neither save changes nor vote", Fix: "free some space on that disk",
			})
		}
	}
	if c != nil {
		all = slices.Concat(all, c.ownProblems(), h.nodeWatch.problems(c))
		for i := range all {
			all[i].Node = cmp.Or(all[i].Node, c.name(c.Self.String()))
		}
	}
	return all
}

// askOthers sends a query to the other live nodes in parallel, and returns the answers that arrive
// within holderTimeout, in the order of the members.
func askOthers[T any](ctx context.Context, h *Handler, c *clusterStatus, what string) []T {
	ctx, cancel := context.WithTimeout(ctx, holderTimeout)
	defer cancel()
	answers := make([]*T, len(c.Members))
	var asking sync.WaitGroup
	for i := range c.Members {
		m := &c.Members[i]
		if m.Self || !m.Alive || m.Role == cluster.RoleAbsent {
			continue
		}
		asking.Go(func() {
			var answer T
			if err := h.queryJSON(ctx, m.ID.String(), what, &answer); err != nil {
				h.Log.Debug("a node does not answer a query", "member", c.nameOf(m), "query", what, "err", err)
				return
			}
			answers[i] = &answer
		})
	}
	asking.Wait()
	var all []T
	for _, a := range answers {
		if a != nil {
			all = append(all, *a)
		}
	}
	return all
}

// problemMetrics reports the problems, and the usable servers of each service. The text is no
// label, since it changes while a problem lasts.
func problemMetrics(set *metrics.Set, n *facts.Node) {
	var common []metrics.Label
	if n.Cluster != nil {
		common = []metrics.Label{{Name: "cluster", Value: n.Cluster.Name}}
	}
	count := map[facts.Level]float64{}
	for _, p := range n.Problems {
		count[p.Level()]++
		labels := slices.DeleteFunc([]metrics.Label{
			{Name: "kind", Value: string(p.Kind)},
			{Name: "level", Value: string(p.Level())},
			{Name: "member", Value: p.Node},
			{Name: "service", Value: p.Service},
			{Name: "server", Value: p.Server},
		}, func(l metrics.Label) bool { return l.Value == "" })
		set.Add(metrics.Gauge, "pen_problem", "A present problem, as the page and doctor list it; always 1.", 1, append(labels, common...)...)
	}
	for _, level := range []facts.Level{facts.Warning, facts.Critical} {
		set.Add(metrics.Gauge, "pen_problems", "Present problems; critical: clients are not served.", count[level], metrics.Label{Name: "level", Value: string(level)})
	}
	for i := range n.Services {
		s := &n.Services[i]
		set.Add(metrics.Gauge, "pen_service_servers_usable", "Servers that are up and get new clients.", float64(s.Usable), metrics.Label{Name: "service", Value: s.Name})
	}
}
