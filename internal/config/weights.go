package config

import (
	"cmp"
	"slices"
	"strings"

	"pen/state"
)

var weightedRoundRobinKeyword = Keyword{
	Name: "weighted_roundrobin", Kind: KindReplicated, Negatable: true, BareAllowed: true, PerService: true, NotOriginal: true,
	Args: []Arg{{Name: "sticky", Type: TypeEnum, Among: []string{"sticky"}, Optional: true}},
	Help: "choose servers in turn, in proportion to their weights",
	Side: AtServers,
	ops: func(s *Statement, _ *environment) ([]state.Op, error) {
		mode := state.WeightedOn
		switch {
		case s.No:
			mode = state.WeightedOff
		case len(s.Args) > 0:
			mode = state.WeightedSticky
		}
		return []state.Op{set(s, state.OptWeightedRoundRobin, state.Int(int(mode)))}, nil
	},
}

// With `hash` or `weighted_roundrobin`, weight 0 gets no clients beside other weights. So that
// weighting one server does not disable the rest, the command that introduces weights also sets
// weight 1 on the servers without an explicit weight. This is done in the command and not in server
// selection, because all nodes select from the state alone. With
// `weight` the original's rule applies, even to weights set before it was turned on.

// explicitWeights is the set of servers whose weight was set explicitly, even to 0.
type explicitWeights map[serverID]bool

// A serverID identifies a server by its number, or else by its name.
type serverID struct {
	service, name string
	number        int
}

// record adds the servers whose weight ops set explicitly. s may be nil.
func (e explicitWeights) record(v *state.View, s *Statement, ops []state.Op) {
	for _, o := range ops {
		if o, ok := o.(state.SetServer); ok &&
			o.Fields&state.FieldWeight != 0 &&
			(s == nil || s.spec == nil || s.spec.hasWeight()) {
			e[numberedServer(o.Service, ServiceOrEmpty(v, o.Service).Numbers.Of(o.Index))] = true
		}
	}
}

// useNames rekeys the servers whose numbers pen has assigned by their names, since a reload may assign
// other numbers.
func (e explicitWeights) useNames(v *state.View, assigned map[string]state.Assigned) {
	for _, s := range v.Services {
		for slot := range assigned[s.Name].Servers {
			if at, server := numberedServer(s.Name, s.Numbers.Of(slot)), s.Server(slot); e[at] &&
				server != nil &&
				server.Name != "" {
				delete(e, at)
				e[serverID{service: s.Name, name: server.Name}] = true
			}
		}
	}
}

func (e explicitWeights) has(s *state.Service, slot int) bool {
	name := s.Servers[slot].Name
	return e[numberedServer(s.Name, s.Numbers.Of(slot))] || (name != "" && e[serverID{service: s.Name, name: name}])
}

// StatesWeight reports whether a statement has set the weight of the server in a slot of s, even to 0.
func (p *Plan) StatesWeight(s *state.Service, slot int) bool { return p.explicitWeights.has(s, slot) }

func numberedServer(service string, number int) serverID {
	return serverID{service: cmp.Or(service, state.DefaultService), number: number}
}

// hasWeight reports whether the text names a weight.
func (s ServerSpec) hasWeight() bool {
	_, _, rest, err := splitServer(s.Text)
	fields := strings.Split(rest, ":") // soft, hard, weight
	return s.Weight != 0 || (err == nil && len(fields) > 2 && fields[2] != "")
}

// implicitOps returns the operations to append to ops: weight 1 for each server that they would
// leave with an implicit weight of 0.
func (e explicitWeights) implicitOps(v *state.View, ops []state.Op) (more []state.Op) {
	after, err := v.Preview(state.Command{Ops: ops})
	if err != nil {
		return nil // the error is reported elsewhere
	}
	for _, s := range after.Services {
		before := ServiceOrEmpty(v, s.Name)
		if !UsesWeights(s) {
			continue
		}
		first := !UsesWeights(before)
		for i := range s.Servers {
			server, was := &s.Servers[i], before.Server(i)
			fresh := was == nil || was.Address == (state.Address{}) || was.Weight > 0
			if server.Weight == 0 && server.Address != (state.Address{}) && (first || fresh) && !e.has(s, i) {
				more = append(more, state.SetServer{Service: s.Name, Index: i, Fields: state.FieldWeight, Server: state.Server{Weight: 1}})
			}
		}
	}
	return more
}

// UsesWeights reports whether s balances by hash or weighted round robin, and has a server with a weight.
func UsesWeights(s *state.Service) bool {
	hashed := (s.Hash == state.HashOn || s.Hash == state.HashMachine) && !s.LeastConn && !s.Weight && !s.Prio
	return (hashed || s.TakesWeightedTurns()) && HasWeights(s)
}

// HasWeights reports whether a server of s has a weight. Discovered servers always have one.
func HasWeights(s *state.Service) bool {
	return len(s.Discoveries) > 0 || slices.ContainsFunc(s.Servers, func(v state.Server) bool { return v.Weight > 0 })
}

// Weights returns the implicit weights to append to the operations of a control command, see
// explicitWeights.
func Weights(v *state.View, ops []state.Op) []state.Op {
	e := explicitWeights{}
	e.record(v, nil, ops)
	return e.implicitOps(v, ops)
}

// DefaultWeights returns the implicit weights of a plan for a new node.
func (p *Plan) DefaultWeights() []state.Op { return p.Weights(state.New().View(), state.Ops(p.View)) }

// Weights returns the implicit weights to append to ops, which merge the plan into v.
func (p *Plan) Weights(v *state.View, ops []state.Op) []state.Op {
	return p.explicitWeights.implicitOps(v, ops)
}
