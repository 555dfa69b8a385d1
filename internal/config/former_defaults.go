package config

import "pen/state"

// Stored settings have the defaults of the release that has planned them. This file says which values
// those were; package reload replaces them.

// editionKeyword is accepted because stored texts have it.
var editionKeyword = Keyword{
	Name: "edition", Kind: KindRead, Contexts: InFile, NotOriginal: true,
	Args: []Arg{{Name: "YEAR", Type: TypeEnum, Among: []string{"2027", editionWithErrors}}},
	Help: "no effect: every service has the same defaults",
}

// editionWithErrors is the edition that has implied http_errors.
const editionWithErrors = "2027.1"

// editionTracking is the value of `tracking` that an edition has stored, in seconds.
const editionTracking = 3600

// NewDefaults returns the defaults of this release for those settings of v that have the default of an
// earlier one, and that no line mentions. seed are the settings of the files in that release. A value that
// differs from the seed's was chosen by a command, and stays.
func (m *Mentioned) NewDefaults(v, seed *state.View, l *Local) (ops []state.Op) {
	drain := impliedDrainTimeout(l)
	if v.Global.DrainTimeout == 0 && seed.Global.DrainTimeout == 0 && drain.Value.Int() != 0 && !m.states(drain) {
		ops = append(ops, drain)
	}
	for _, s := range v.Services {
		fromFile := serviceOr(seed, s.Name)
		replace := func(former state.Value, set state.Set) {
			if s.Get(set.Option) == former && fromFile.Get(set.Option) == former && set.Value != former && !m.states(set) {
				ops = append(ops, set)
			}
		}
		for _, line := range impliedLines {
			implied := state.Set{Service: s.Name, Option: line.option, Value: line.value(s, m, l)}
			replace(unsetSettings.Get(line.option), implied)
		}
		replace(state.Int(editionTracking), state.Set{Service: s.Name, Option: state.OptTracking, Value: state.Int(0)})
		if seed.Service(s.Name) != nil { // in other services, a command may have chosen these values
			for _, limit := range state.NewServiceLimits(s.Name) {
				replace(unsetSettings.Get(limit.Option), limit)
			}
		}
	}
	return withinLevel(ops, v.Level())
}

// LackingSinglePrimary returns the services of v that have a check for a primary, but not the single_primary
// that it implies, although no line says so.
func (m *Mentioned) LackingSinglePrimary(v *state.View, l *Local) (names []string) {
	for _, s := range v.Services {
		set := state.Set{Service: s.Name, Option: state.OptSinglePrimary, Value: impliedSinglePrimary(s, m, l)}
		if set.Value == state.Bool(true) && !s.Health.SinglePrimary && !m.states(set) {
			names = append(names, s.Name)
		}
	}
	return names
}

// editionRules are the header rules with which an edition has kept clients from forging forwarding headers.
var editionRules = []state.HeaderRule{
	{Action: state.HeaderSet, Name: "X-Real-IP", Value: "$client"},
	{Action: state.HeaderRemove, Name: "X-Forwarded-Host"},
	{Action: state.HeaderRemove, Name: "Forwarded"},
}

// An EditionSetting is a protection that every HTTP service has, but a node of the previous release only
// if it is in the state.
type EditionSetting struct {
	Store  state.Op // a state.Set or a state.SetHeader
	Remove state.Op
}

// IsIn reports whether v has the setting.
func (e EditionSetting) IsIn(v *state.View) bool {
	if header, ok := e.Store.(state.SetHeader); ok {
		rules := serviceOr(v, header.Service).Headers.Of(header.Rule.Header())
		return len(rules) == 1 && rules[0] == header.Rule
	}
	set := e.Store.(state.Set)
	return serviceOr(v, set.Service).Get(set.Option) == set.Value
}

// belongsTo reports whether the edition of that name has the setting. The empty name has none.
func (e EditionSetting) belongsTo(edition string) bool {
	if set, _ := e.Store.(state.Set); set.Option == state.OptHTTPErrors {
		return edition == editionWithErrors
	}
	return edition != ""
}

// EditionSettings returns the protections that an edition gives the services of v, except for those that
// a line mentions.
func (m *Mentioned) EditionSettings(v *state.View) (all []EditionSetting) {
	for _, s := range v.Services {
		if s.Listen.Text == "" || !s.HTTP.Heads || !connects(s) {
			continue
		}
		add := func(o state.Option, value state.Value) {
			if set := (state.Set{Service: s.Name, Option: o, Value: value}); !m.states(set) {
				all = append(all, EditionSetting{set, state.Set{Service: s.Name, Option: o, Value: unsetSettings.Get(o)}})
			}
		}
		add(state.OptHTTPErrors, state.Bool(true))
		if !s.HTTP.Forwarded.Replaces() { // the other values pass on what a proxy in front sends
			continue
		}
		if s.HTTP.ClientFrom.Header != "" {
			add(state.OptForwarded, state.Int(int(state.ForwardedTrusted)))
		}
		for _, rule := range editionRules {
			if !m.subjects[subjectOf(s.Name, "header "+rule.Header())] {
				all = append(all, EditionSetting{
					Store:  state.SetHeader{Service: s.Name, Rule: rule},
					Remove: state.SetHeader{Service: s.Name, Rule: state.HeaderRule{Name: rule.Name}},
				})
			}
		}
	}
	return all
}

// EditionOps returns the operations that keep a node of the previous release as protected as it was. They
// add to want, the settings of the files, what the seed has of an edition, or all of it if a line names one.
func (m *Mentioned) EditionOps(want, seed *state.View) (ops []state.Op) {
	for _, e := range m.EditionSettings(want) {
		if e.IsIn(seed) || e.belongsTo(m.edition) {
			ops = append(ops, e.Store)
		}
	}
	return ops
}
