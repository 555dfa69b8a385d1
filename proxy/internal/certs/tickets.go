package certs

import (
	"crypto/tls"
	"slices"
	"sync/atomic"

	"pen/state"
)

// Tickets encrypts and decrypts the session tickets of all services. Until the state has a key, as
// in the zero value, it uses local keys, which no other node knows.
type Tickets struct {
	local  tls.Config // only for its ticket keys, which package tls creates and rotates
	shared atomic.Pointer[sharedKeys]
}

// sharedKeys are the ticket keys of the state.
type sharedKeys struct {
	keys   [][32]byte // session ticket keys: the first encrypts, and all decrypt
	config tls.Config // used only to encrypt and decrypt session tickets
}

// Set installs the state's ticket keys, and reports whether they have changed. It ignores an empty list.
func (r *Tickets) Set(all []state.TicketKey) bool {
	var keys [][32]byte
	for _, t := range all {
		keys = append(keys, t.Key)
	}
	if now := r.shared.Load(); len(keys) == 0 || (now != nil && slices.Equal(now.keys, keys)) {
		return false
	}
	next := &sharedKeys{keys: keys}
	next.config.SetSessionTicketKeys(keys)
	r.shared.Store(next)
	return true
}

// bind makes cfg issue tickets for a scope, and resume only the sessions of that scope. cfg refers to no
// store afterwards, since a certificate may outlive its store.
func (r *Tickets) bind(cfg *tls.Config, scope Digest) {
	cfg.WrapSession = func(cs tls.ConnectionState, ss *tls.SessionState) ([]byte, error) {
		ss.Extra = append(ss.Extra, scope[:])
		return r.encrypt(cs, ss)
	}
	cfg.UnwrapSession = func(identity []byte, cs tls.ConnectionState) (*tls.SessionState, error) {
		ss, err := r.decrypt(identity, cs)
		if err != nil ||
			ss == nil ||
			!slices.ContainsFunc(ss.Extra, func(b []byte) bool { return string(b) == string(scope[:]) }) {
			return nil, err
		}
		return ss, nil
	}
}

func (r *Tickets) encrypt(cs tls.ConnectionState, ss *tls.SessionState) ([]byte, error) {
	if shared := r.shared.Load(); shared != nil {
		return shared.config.EncryptTicket(cs, ss)
	}
	return r.local.EncryptTicket(cs, ss)
}

// decrypt returns the session in a ticket, or nil if no key fits. The local keys count as older than
// all keys of the state. So they are tried last, and only while the state has fewer than MaxTickets
// keys.
func (r *Tickets) decrypt(ticket []byte, cs tls.ConnectionState) (*tls.SessionState, error) {
	if shared := r.shared.Load(); shared != nil {
		ss, err := shared.config.DecryptTicket(ticket, cs)
		if ss != nil || err != nil || len(shared.keys) == state.MaxTickets {
			return ss, err
		}
	}
	return r.local.DecryptTicket(ticket, cs)
}
