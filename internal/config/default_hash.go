package config

import (
	"slices"

	"pen/state"
)

// defaultHash turns hashing on by default for the services of a cluster. If a node dies before a
// new client's affinity is replicated, the client is assigned again, and only a hash gives it the
// same server on every node.
type defaultHash struct {
	clustered bool
	explicit  map[string]bool // services for which the statements choose otherwise
	stated    map[string]bool // services with a `hash` or `balance` line
}

func newDefaultHash(clustered bool, statements []Statement) defaultHash {
	d := defaultHash{clustered, map[string]bool{}, map[string]bool{}}
	if !clustered {
		return d
	}
	modeOn := map[string]bool{}
	for i := range statements {
		s := &statements[i]
		switch s.Keyword.Name {
		case "hash", "balance":
			d.explicit[s.Service], d.stated[s.Service] = true, true
		case "sticky":
			modeOn[s.Service+" roundrobin"] = len(s.Args) > 0 && s.Args[0].Text == "off"
		case "roundrobin", "leastconn", "weight", "prio":
			modeOn[s.Service+" "+s.Keyword.Name] = !s.No // the last one counts
		}
	}
	for i := range statements {
		s := &statements[i]
		d.explicit[s.Service] = d.explicit[s.Service] ||
			modeOn[s.Service+" "+s.Keyword.Name] ||
			modeOn[s.Service+" roundrobin"]
	}
	return d
}

// of returns the default hash of a service.
func (d defaultHash) of(service string) state.Hash {
	if !d.clustered || d.explicit[service] {
		return state.HashOff
	}
	return state.HashMachine
}

// opsFor returns the operation that sets the default hash of a new service, if it needs one.
func (d defaultHash) opsFor(service string) []state.Op {
	if d.of(service) == state.HashOff {
		return nil
	}
	return []state.Op{state.Set{Service: service, Option: state.OptHash, Value: state.Int(int(d.of(service)))}}
}

// insertInto inserts the default hash after each operation that creates or resets a service.
func (d defaultHash) insertInto(ops []state.Op, exists func(service string) bool) []state.Op {
	for i := 0; i < len(ops); i++ {
		if service, ok := createsService(ops[i], exists); ok {
			ops = slices.Insert(ops, i+1, d.opsFor(service)...)
		}
	}
	return ops
}
