package config

import (
	"slices"

	"pen/state"
)

// An edition stands for the settings that a new site should have, and that cannot become defaults
// because that would change running sites. A plan turns it into ordinary operations, so neither the
// state nor the data plane knows of it.
//
// A released edition never changes: better settings are a new edition.

// The names of the editions.
const (
	edition2027       = "2027"
	editionWithErrors = "2027.1" // edition2027, and http_errors
)

// Edition is the line with which a new file begins.
const Edition = "edition " + editionWithErrors

var editionKeyword = Keyword{
	Name: "edition", Kind: KindRead, Contexts: InFile, NotOriginal: true,
	Args: []Arg{{Name: "YEAR", Type: TypeEnum, Among: []string{edition2027, editionWithErrors}}},
	Help: "use the recommended defaults, and refuse access and TLS lines that have no effect",
}

// rulesAgainstForgery overwrite or remove the forwarding headers that clients could forge, and that
// applications often trust more than X-Forwarded-For.
var rulesAgainstForgery = []state.HeaderRule{
	{Action: state.HeaderSet, Name: "X-Real-IP", Value: "$client"},
	{Action: state.HeaderRemove, Name: "X-Forwarded-Host"},
	{Action: state.HeaderRemove, Name: "Forwarded"},
}

func (s *Statement) isEdition() bool { return s.Keyword.Name == "edition" }

// isEditionWithErrors reports whether s selects an edition that implies http_errors.
func (s *Statement) isEditionWithErrors() bool {
	return s.isEdition() && s.Args[0].Text == editionWithErrors
}

// editionOf returns the `edition` line that counts: the main file's first, or else the first of an
// included file. It returns nil if there is none.
func editionOf(statements []Statement) (included *Statement) {
	for i := range statements {
		switch s := &statements[i]; {
		case !s.isEdition():
		case !s.included:
			return s
		case included == nil:
			included = s
		}
	}
	return included
}

// HasEdition reports whether the file at path has an edition, as far as it can be read.
func HasEdition(path string) bool {
	start, _ := ParseStart(path) // a file with errors still has its other statements
	return editionOf(start.Statements) != nil
}

// FirstNewForm returns the first statement whose syntax versions before 1.6.0 cannot read, or nil.
// These versions can serve its settings, so the state level does not reveal the problem.
func FirstNewForm(statements []Statement) *Statement {
	for i := range statements {
		if s := &statements[i]; s.isEdition() || s.newForm {
			return s
		}
	}
	return nil
}

// FirstLevel11Form returns the first statement that versions before 1.9.0 cannot read, or nil. Such a
// line may change no setting, so that no state level keeps it from them.
func FirstLevel11Form(statements []Statement) *Statement {
	for i := range statements {
		if s := &statements[i]; s.isEditionWithErrors() || s.Keyword.Name == "http_errors" || s.Keyword.Name == "divert" {
			return s
		}
	}
	return nil
}

const editionBelongsOnTop = "edition applies to all services: put it at the top of the main file"

// placeEdition refuses a first `edition` line below a service or `defaults`. There it would seem to
// apply to that service only, or let an included file change the meaning of the other files. Repeating
// the edition is allowed anywhere.
func (f *fileParser) placeEdition(s *Statement) {
	if !f.hasEdition && (f.defaults.open || len(f.defaults.begun) > 0) {
		f.addError(&Error{Pos: s.Pos, What: editionBelongsOnTop})
	} else {
		s.included = len(f.including) > 1
	}
	f.hasEdition = true
}

// includedEdition reports an edition that only an included file has, since it changes the others too.
func (c *checks) includedEdition(statements []Statement) {
	if s := editionOf(statements); s != nil && s.included {
		at := position{word: s.Keyword.Name}
		c.positions[at] = s.Pos
		c.add(c.idleSeverity(true), at, editionBelongsOnTop)
	}
}

// otherEditions warns of the first `edition` line that differs from the one that counts.
func (c *checks) otherEditions(statements []Statement) {
	counts := editionOf(statements)
	for i := range statements {
		if s := &statements[i]; s.isEdition() && s.Args[0].Text != counts.Args[0].Text {
			at := position{word: s.Keyword.Name}
			c.positions[at] = s.Pos
			c.warnf(at, "edition %s is ignored, because %v has edition %s: use one edition in all files", s.Args[0].Text, counts.Pos, counts.Args[0].Text)
			return
		}
	}
}

// applyEdition adds to a plan what the edition of its statements implies.
func (p *Plan) applyEdition(from Planner, statements []Statement) Errors {
	edition := editionOf(statements)
	if edition == nil {
		return nil
	}
	p.Implied = from.Implied
	if !from.Rebuild {
		p.Implied = p.impliedOps(from, edition, statements)
	}
	view, err := p.View.Preview(state.Command{Time: state.At(from.Now), Ops: p.Implied})
	if err != nil {
		return Errors{{Pos: edition.Pos, What: "edition: " + err.Error(), Err: err}}
	}
	p.View, p.Ops = view, append(p.Ops, p.Implied...)
	return nil
}

// impliedOps returns the settings of the edition that no statement overrides. In a file that is
// included while pen runs, the edition covers only the services that the file creates.
func (p *Plan) impliedOps(from Planner, edition *Statement, statements []Statement) (ops []state.Op) {
	imply := func(service string, o state.Option, value state.Value) {
		if !p.Mentioned.subjects[subjectOf(service, o.String())] {
			ops = append(ops, state.Set{Service: service, Option: o, Value: value})
		}
	}
	// Without virtual addresses, no other node serves while this node drains.
	if len(p.Local.VIPs) > 0 && !from.Running {
		imply("", state.OptDrainTimeout, state.Int(30))
	}
	ruled := ruledHeaders(statements)
	for _, s := range p.View.Services {
		if from.Running && from.View.Service(s.Name) != nil {
			continue
		}
		if s.HasServers() && !Direct(s) {
			imply(s.Name, state.OptTracking, state.Int(3600))
			if s.Protocol == state.TCP && s.OnDown != state.OnDownKeep && !AsksForPrimary(s.Health) {
				imply(s.Name, state.OptOnDownAfter, state.Int(30))
			}
		}
		if s.Listen.Text == "" || !s.HTTP.Heads || !connects(s) {
			continue
		}
		if edition.isEditionWithErrors() {
			imply(s.Name, state.OptHTTPErrors, state.Bool(true))
		}
		// The header rules are only for services that replace the forwarding headers. Other values of
		// http_forwarded pass on what a proxy in front sends.
		if !s.HTTP.Forwarded.Replaces() {
			continue
		}
		if s.HTTP.ClientFrom.Header != "" {
			imply(s.Name, state.OptForwarded, state.Int(int(state.ForwardedTrusted)))
		}
		for _, rule := range rulesAgainstForgery {
			if !slices.Contains(ruled[s.Name], rule.Header()) {
				ops = append(ops, state.SetHeader{Service: s.Name, Rule: rule})
			}
		}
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
