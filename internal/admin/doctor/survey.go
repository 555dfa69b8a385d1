package doctor

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"

	"pen/internal/admin/facts"
)

const (
	askAdvice = Question + "advice"
	askPaths  = Question + "paths"
)

// Advice returns the Findings that may be intended, of every node that answers.
func (d *Doctor) Advice(ctx context.Context) (all []facts.Problem) {
	if d.Cluster == nil {
		return d.ownAdvice()
	}
	byNode := answersOfAllNodes(ctx, d, askAdvice, d.ownAdvice())
	for _, node := range slices.Sorted(maps.Keys(byNode)) {
		for _, p := range byNode[node] {
			p.Node = node
			all = append(all, p)
		}
	}
	return all
}

func (d *Doctor) ownAdvice() []facts.Problem {
	return slices.DeleteFunc(d.Findings(), func(p facts.Problem) bool { return !p.Advice })
}

// Survey returns the Advice, and what Examine finds between the nodes that are alive. It sends nothing
// to anybody but them, so it may be repeated unasked. That rules out the test of announcements, of
// which two at once would also spoil each other.
func (d *Doctor) Survey(ctx context.Context) []facts.Problem {
	if d.Cluster == nil {
		return d.Advice(ctx)
	}
	var probing sync.WaitGroup
	var advice, own, lists, users Report
	probing.Go(func() { advice.Findings = d.Advice(ctx) })
	probing.Go(func() { own = d.examineLivePaths(ctx) })
	probing.Go(func() { lists = d.compareCRLs(ctx) })
	probing.Go(func() { users = d.compareUsers(ctx) })
	theirs := d.askOthers(ctx, askPaths)
	probing.Wait()
	var all []facts.Problem
	for _, r := range append(theirs, advice, own, lists, users) {
		all = append(all, r.Findings...)
	}
	slices.SortStableFunc(all, func(a, b facts.Problem) int {
		return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Check, b.Check))
	})
	return all
}
