package commands

import (
	"cmp"
	"context"
	"slices"

	"pen/internal/admin/doctor"
	"pen/internal/admin/facts"
)

// examine answers `doctor`: the list of problems, with the local checks of all nodes run afresh,
// and the findings of the probes that are too costly to run unasked.
func (h *Handler) examine(ctx context.Context, r request) error {
	report := h.doctor.Examine(ctx)
	report.Findings = withProblems(report.Findings, h.factsWithAllProblems(ctx).Problems)
	if r.arg(0) != "" { // json
		return report.WriteJSON(r.w)
	}
	report.Write(r.w)
	return nil
}

// withProblems adds the problems that are not among the findings, and puts the severe ones first.
func withProblems(found []doctor.Finding, problems []facts.Problem) []doctor.Finding {
	var severe, other []doctor.Finding
	for _, p := range problems {
		i := slices.IndexFunc(found, func(f doctor.Finding) bool {
			return facts.CheckKind(f.Check) == p.Kind && f.Node == p.Node && f.Service == p.Service
		})
		f := doctor.Finding{Check: string(p.Kind), Node: p.Node, Service: p.Service, What: facts.Problem{Service: p.Service, Text: p.Detail()}.String(), Why: p.Why, Mend: p.Fix}
		if i >= 0 {
			f, found = found[i], slices.Concat(found[:i], found[i+1:])
		}
		if f.Severe = p.Severe; p.Severe {
			severe = append(severe, f)
		} else {
			other = append(other, f)
		}
	}
	for i := range found {
		found[i].Severe = false // only the list knows which node serves
	}
	other = append(found, other...)
	slices.SortStableFunc(other, func(a, b doctor.Finding) int { return cmp.Compare(a.Node, b.Node) })
	return append(severe, other...)
}
