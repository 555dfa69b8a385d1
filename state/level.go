package state

import "fmt"

// Level says which operations, and which parts of the state, are in use. The
// nodes of a cluster may be of different versions for a while: nothing that is new
// is proposed, kept or written to a snapshot before all of them understand it. At
// level 1 all encodings are those of the first version, to the byte.
//
// Level 2 keeps the last changes, see View.Changes, knows SetClients, has TLS (its
// settings and the keys of its session tickets), the PROXY protocol, access lists
// with names, names of servers that are looked up again, see UpdateServerIP, and the heads of HTTP.
//
// Level 3 tells a server that an operator has taken out from one that has failed, see Server.OutUntil,
// and has limits that each node finds for itself (ConnMax 0), HashMachine, names and states of
// servers, limits for each client and a queue, servers that start slowly, services that follow others,
// health checks with their verdicts, see UpdateHealth, and what becomes of the clients of servers that
// are down. A visit that is told late takes no newer server away from its client. Changes of access
// lists with names are remembered. It has routes, TLS to servers, ALPN and answers without a server.
type Level uint32

// SetLevel raises the level. It never goes down: a lower one changes nothing.
// Whoever proposes it has made sure that all nodes know that level.
type SetLevel struct{ Level Level }

func (SetLevel) op() opcode { return opSetLevel }

func (o SetLevel) String() string { return fmt.Sprintf("state level %d", o.Level) }

// Level returns the level of the state, 1 at least.
func (v *View) Level() Level { return max(v.level, 1) }

// level is the level from which on there is such an operation.
func (o opcode) level() Level {
	switch o {
	case opSetLevel, opSetClients, opStamp, opRotateTickets, opAppendNamedACL, opRemoveNamedACL, opMove:
		return 2
	case opHealth, opSetRoute:
		return 3
	}
	return 1
}

// RequiredLevel is the level that operations need. Options, access lists, routes and names of servers are not looked
// at when they are applied, because what files ask for is worked out apart from any
// cluster: who proposes a change to a cluster asks here first.
func RequiredLevel(ops []Op) Level {
	need := Level(1)
	for _, o := range ops {
		need = max(need, requiredLevelOf(o))
	}
	return need
}

func requiredLevelOf(o Op) Level {
	switch o := o.(type) {
	case Set:
		switch {
		case o.Option == OptConnMax && o.Value == Int(0), o.Option == OptHash && o.Value == Int(int(HashMachine)), o.Option >= OptHealth:
			return 3
		case o.Option >= OptTLSCertificate:
			return 2
		}
	case SetServer:
		switch {
		case o.Fields&(FieldOutUntil|FieldName|FieldDown|FieldState|FieldSilent) != 0:
			return 3
		case o.Fields&FieldACLName != 0:
			return 2
		}
	}
	return o.op().level()
}

// checkLevel tells why an operation can not be applied at this level. What raises the
// level comes before what needs it.
func (v *View) checkLevel(o Op) error {
	switch o.(type) {
	case nil, SetLevel, AppendNamedACL, RemoveNamedACL, SetRoute:
		return nil
	}
	need := o.op().level()
	if s, ok := o.(SetServer); ok && s.Fields&(FieldOutUntil|FieldDown|FieldSilent) != 0 { // no file says that
		need = 3
	}
	if need > v.Level() {
		return fmt.Errorf("that is of state level %d, and the state is at %d: not all nodes are new enough", need, v.Level())
	}
	return nil
}

func (d *viewDraft) setLevel(o SetLevel) error {
	if o.Level > NewestLevel {
		return errLevelTooNew(o.Level)
	}
	from := d.view.Level()
	if o.Level <= from {
		return nil
	}
	d.view.level = o.Level
	d.changed = true
	if from < 3 && o.Level >= 3 {
		for _, s := range d.view.Services {
			s, err := d.writableService(s.Name)
			if err != nil {
				return err
			}
			s.separateMarks(d.view.Time)
		}
	}
	return nil
}

func errLevelTooNew(l Level) error {
	return fmt.Errorf("state level %d: this program knows up to %d; install a newer one", l, NewestLevel)
}
