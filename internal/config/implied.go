package config

import (
	"slices"

	"pen/state"
)

// state.Defaults never change, because stored settings are encoded relative to them. A better default is
// an implied line: a plan turns it into an ordinary operation, so all nodes agree on it whatever their
// versions.

// editionKeyword is accepted because stored revisions and the manual of 1.9.0 have it.
var editionKeyword = Keyword{
	Name: "edition", Kind: KindRead, Contexts: InFile, NotOriginal: true,
	Args: []Arg{{Name: "YEAR", Type: TypeEnum, Among: []string{"2027", "2027.1"}}},
	Help: "no effect: its settings are the defaults",
}

// rulesAgainstForgery overwrite or remove the forwarding headers that clients could forge, and that
// applications often trust more than X-Forwarded-For.
var rulesAgainstForgery = []state.HeaderRule{
	{Action: state.HeaderSet, Name: "X-Real-IP", Value: "$client"},
	{Action: state.HeaderRemove, Name: "X-Forwarded-Host"},
	{Action: state.HeaderRemove, Name: "Forwarded"},
}

func (s *Statement) isEdition() bool { return s.Keyword.Name == "edition" }

// addImplied adds the implied lines to a plan.
func (p *Plan) addImplied(from Planner, statements []Statement) Errors {
	p.Implied = from.Implied
	if !from.Rebuild {
		p.Implied = p.impliedOps(from, statements)
	}
	view, err := p.View.Preview(state.Command{Time: state.At(from.Now), Ops: p.Implied})
	if err != nil {
		return Errors{{What: "defaults: " + err.Error(), Err: err}}
	}
	p.View, p.Ops = view, append(p.Ops, p.Implied...)
	return nil
}

// impliedOps returns the implied lines that no statement overrides. In a file that is included while pen
// runs, they cover only the services that the file creates.
func (p *Plan) impliedOps(from Planner, statements []Statement) (ops []state.Op) {
	if !from.Running {
		ops = impliedForNode(&p.Local)
	}
	for _, s := range p.View.Services {
		if !from.Running || from.View.Service(s.Name) == nil {
			ops = append(ops, impliedFor(s)...)
		}
	}
	ruled, classic := ruledHeaders(statements), slices.ContainsFunc(statements, isClassicListener)
	return slices.DeleteFunc(ops, func(o state.Op) bool {
		if header, ok := o.(state.SetHeader); ok {
			return slices.Contains(ruled[header.Service], header.Rule.Header())
		}
		set := o.(state.Set)
		neverForgets := classic && set.Service == state.DefaultService && set.Option == state.OptTracking
		return neverForgets || p.Mentioned.subjects[subjectOf(set.Service, set.Option.String())]
	})
}

// isClassicListener reports whether s is the positional listener, with which the classic pen is started.
func isClassicListener(s Statement) bool {
	return s.Keyword.Name == "listen" && s.quiet && s.typedOption == ""
}

// impliedForNode returns the implied global settings. Without virtual addresses, no other node serves
// while this node drains.
func impliedForNode(l *Local) []state.Op {
	if len(l.VIPs) == 0 {
		return nil
	}
	return []state.Op{state.Set{Option: state.OptDrainTimeout, Value: state.Int(30)}}
}

// impliedFor returns the lines that the settings of a service imply.
func impliedFor(s *state.Service) (ops []state.Op) {
	imply := func(o state.Option, value state.Value) {
		ops = append(ops, state.Set{Service: s.Name, Option: o, Value: value})
	}
	if s.HasServers() && !Direct(s) {
		imply(state.OptTracking, state.Int(3600))
		if s.Protocol == state.TCP && s.OnDown != state.OnDownKeep && !AsksForPrimary(s.Health) {
			imply(state.OptOnDownAfter, state.Int(30))
		}
	}
	if s.Listen.Text == "" || !s.HTTP.Heads || !connects(s) {
		return ops
	}
	imply(state.OptHTTPErrors, state.Bool(true))
	// Other values of http_forwarded pass on what a proxy in front sends.
	if !s.HTTP.Forwarded.Replaces() {
		return ops
	}
	if s.HTTP.ClientFrom.Header != "" {
		imply(state.OptForwarded, state.Int(int(state.ForwardedTrusted)))
	}
	for _, rule := range rulesAgainstForgery {
		ops = append(ops, state.SetHeader{Service: s.Name, Rule: rule})
	}
	return ops
}

// ruledHeaders returns the headers that `header` and `no header` lines name, by service.
func ruledHeaders(statements []Statement) map[string][]string {
	all := map[string][]string{}
	for i := range statements {
		if s := &statements[i]; s.Keyword.Name == "header" && len(s.Args) > 0 {
			all[s.Service] = append(all[s.Service], s.headerRule().Header())
		}
	}
	return all
}
