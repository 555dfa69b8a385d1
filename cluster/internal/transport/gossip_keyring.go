package transport

import "github.com/hashicorp/memberlist"

// newKeyring returns the keys that encrypt gossip, one derived from each of m's keys. It sets
// m.OnKeyChange, so that the primary key follows m.Key during a key rotation.
func newKeyring(m *Mux, cluster string) *memberlist.Keyring {
	var keys [][]byte
	for _, k := range m.Keys() {
		keys = append(keys, k.gossip(cluster))
	}
	ring, _ := memberlist.NewKeyring(keys, m.Key().gossip(cluster))     // fails for keys of a wrong length
	m.OnKeyChange = func() { _ = ring.UseKey(m.Key().gossip(cluster)) } // it is on the ring
	return ring
}
