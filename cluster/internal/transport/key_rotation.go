package transport

import (
	"context"
	"errors"
	"net/netip"
)

// dial does not look at who else is connected. A peer may have only one of two keys.
func (m *Mux) dial(ctx context.Context, to netip.AddrPort, p Purpose) (*muxConn, error) {
	first := m.identity.Load()
	s, err := m.dialAs(ctx, first, to, p)
	if refused, ok := errors.AsType[*RefusedError](err); !ok || refused.Reason != WrongKey {
		return s, err
	}
	for _, other := range m.identities {
		if other == first {
			continue
		}
		s, retried := m.dialAs(ctx, other, to, p)
		if retried != nil {
			continue
		}
		if other == m.identities[0] {
			// The key is changed on one node after the other. Where the old one is gone, all have the new one.
			m.useNewKey(first, other)
		}
		return s, nil
	}
	return nil, err
}

// useNewKey begins with the new key from now on.
func (m *Mux) useNewKey(before, now *identity) {
	if !m.identity.CompareAndSwap(before, now) {
		return
	}
	m.log.Info("the new cluster key is used from now on: a peer has no other")
	if m.OnKeyChange != nil {
		m.OnKeyChange()
	}
}

// Key is the one that all peers know, as far as this node has heard.
func (m *Mux) Key() Key { return m.identity.Load().key }

// Keys are all that count, the newest first.
func (m *Mux) Keys() (all []Key) {
	for _, id := range m.identities {
		all = append(all, id.key)
	}
	return all
}
