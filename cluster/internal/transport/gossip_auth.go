package transport

import (
	"bytes"
	"crypto/cipher"
	"slices"

	"github.com/hashicorp/memberlist"
)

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

// isSealed reports whether a packet was sealed for this cluster with one of its keys. The format is
// label, version, nonce, ciphertext (memberlist's security.go). A replayed packet passes:
// gossip carries no vote and no lease.
func (t *gossipTransport) isSealed(b, scratch []byte) bool {
	body, ok := bytes.CutPrefix(b, t.label)
	const version, nonce = 1, 12
	if !ok || len(body) < version+nonce+t.seals[0].Overhead() || body[0] != version {
		return false
	}
	return slices.ContainsFunc(t.seals, func(seal cipher.AEAD) bool {
		_, err := seal.Open(scratch[:0], body[version:version+nonce], body[version+nonce:], t.label[2:])
		return err == nil
	})
}
