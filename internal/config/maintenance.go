package config

import "pen/state"

var maintenanceKeyword = Keyword{
	Name: "maintenance", Kind: KindReplicated, Negatable: true, BareAllowed: true, PerService: true, NotOriginal: true,
	Args: []Arg{
		{Name: "except", Type: TypeEnum, Among: []string{"except"}, Optional: true},
		{Name: "LIST", Type: TypeList, Optional: true},
	},
	Help: "answer requests with status 503, except for the clients that an access list permits",
	Side: AtClients, Guards: true, Requires: NeedRequestsOrServerState,
	check: func(s *Statement) *Error {
		if len(s.Args) == 1 {
			return &Error{Pos: s.ArgPos(0), What: "maintenance except without a value", Want: "an access list"}
		}
		return nil
	},
	ops: func(s *Statement, _ *environment) ([]state.Op, error) {
		m := state.Maintenance{On: !s.No, Except: state.Numbered(state.NoList)}
		if len(s.Args) > 1 {
			m.Except = s.Args[1].list()
		}
		return []state.Op{set(s, state.OptMaintenance, state.Text(m.String()))}, nil
	},
}
