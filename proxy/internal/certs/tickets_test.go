package certs

import (
	"crypto/tls"
	"io"
	"slices"
	"testing"

	"pen/state"
)

// A node serves before the state has its first key. The tickets of those moments last as long as
// any other: until state.MaxTickets newer keys exist.
func TestTicketsOutlastRotations(t *testing.T) {
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		for before := range 2 {
			for after := range state.MaxTickets + 1 {
				if got, want := resumes(t, version, before, after), after < state.MaxTickets; got != want {
					t.Errorf("%s, %d keys before the ticket and %d after: resumed %v, want %v", tls.VersionName(version), before, after, got, want)
				}
			}
		}
	}
}

// resumes reports whether a client can use its ticket, given the number of keys that were created
// before and after it was issued.
func resumes(t *testing.T, version uint16, before, after int) bool {
	t.Helper()
	s := newServer(t)
	client := s.client()
	client.MaxVersion, client.ClientSessionCache = version, tls.NewLRUClientSessionCache(1)
	var keys []state.TicketKey
	visitAfter := func(rotations int) bool {
		for range rotations {
			n := len(keys) + 1
			keys = slices.Insert(keys, 0, state.TicketKey{Since: state.Time(n), Key: [32]byte{byte(n)}})
			s.keys.Set(keys[:min(n, state.MaxTickets)])
		}
		c, err := s.try(client)
		if err != nil {
			t.Fatal(err)
		}
		// A TLS 1.3 client receives its ticket only when it reads.
		if err := c.CloseWrite(); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadAll(c); err != nil {
			t.Fatal(err)
		}
		return c.ConnectionState().DidResume
	}
	visitAfter(before)
	return visitAfter(after)
}
