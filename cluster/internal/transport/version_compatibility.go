package transport

// ProtocolMax is the newest wire protocol that this program speaks. 2 adds queries to other nodes,
// see Node.Query. The previous version of the program speaks it too. When adding a protocol, keep
// supporting this one for that version, see state.NewestLevel.
const ProtocolMax uint16 = 2
