package commands

import (
	"cmp"
	"context"
	"slices"

	"pen/internal/admin/facts"
	"pen/internal/base/notice"
)

// examine answers `doctor`: the list of problems, with the probes of servers and the local checks of all
// nodes run afresh, and the findings of the tests between the nodes.
func (h *Handler) examine(ctx context.Context, r request) error {
	report := h.doctor.Examine(ctx)
	report.Unknown = append(report.Unknown, h.probeServers(ctx)...)
	n, s := h.factsWithAllProblems(ctx, h.Proxy.Report())
	n.Problems = append(n.Problems, h.unappliedFile(s, n.Problems)...)
	report.Findings = s.withoutSymptoms(withProblems(report.Findings, n.Problems))
	if n.Cluster != nil {
		report.Checks += 4 // file, key, voters and survivor, which the list has
	}
	report.Notes = slices.Concat(
		report.Notes,
		primaryNotes(n.Services, h.State.View(), h.Local()),
		h.withheldNotes(),
		serviceNotes(n.Services, h.State.View()),
	)
	if h.Local().ReliesOnOneGateway() {
		notice.Advise(ctx, "while one node is off, the other serves only as long as its gateway answers; "+
			"name two machines on the same switch: gateway ROUTER MACHINE")
	}
	if r.arg(0) != "" { // json
		return report.WriteJSON(r.w)
	}
	report.Write(r.w)
	return nil
}

// withProblems adds the problems that are not among the findings, and puts the severe ones first.
func withProblems(found []facts.Problem, problems []facts.Problem) []facts.Problem {
	var severe, other []facts.Problem
	for _, p := range problems {
		i := slices.IndexFunc(found, func(f facts.Problem) bool {
			return f.Kind == p.Kind && f.Node == p.Node && f.Service == p.Service
		})
		f := p
		f.Text = facts.Problem{Service: p.Service, Text: p.Detail()}.String()
		if i >= 0 {
			f, found = found[i], slices.Concat(found[:i], found[i+1:])
		}
		f.Severe = p.Severe
		if p.Severe {
			severe = append(severe, f)
		} else {
			other = append(other, f)
		}
	}
	for i := range found {
		found[i].Severe = false // only the list knows which node serves
	}
	other = append(found, other...)
	slices.SortStableFunc(other, func(a, b facts.Problem) int { return cmp.Compare(a.Node, b.Node) })
	return mergeExpiredFiles(append(severe, other...))
}
