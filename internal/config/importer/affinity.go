package importer

// shareTables keeps a client on one machine in all services that were made of one stick table.
// `follow` is not transitive, so it is exact for two services. More agree on new clients by
// `hash machine`, and follow the first where a client has moved.
func (s *setup) shareTables(notes *Notes) {
	groups := map[string][]*service{}
	for _, o := range s.services {
		if o.table != "" {
			groups[o.table] = append(groups[o.table], o)
		}
	}
	for _, o := range s.services {
		group := groups[o.table]
		if len(group) < 2 {
			continue
		}
		if o.follows = group[0]; o == group[0] {
			o.follows = group[1]
		}
		switch method := o.value("balance"); {
		case len(group) == 2, method == "hash machine":
		case method != "weighted_roundrobin":
			notes.add(danger, o.at, "stick", "a service follows one other, so a client that first comes to a third may get two servers: use `balance hash machine` in all of them")
		default:
			o.lines[o.index("balance")].words = []string{"balance", "hash", "machine"}
		}
	}
}
