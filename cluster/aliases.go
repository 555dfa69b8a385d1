package cluster

import (
	"pen/cluster/internal/election"
	"pen/cluster/internal/ident"
	"pen/cluster/internal/transport"
)

// ID is 128 random bits: of a node, as long as its data directory lives. The zero ID is
// none.
type ID = ident.ID

// Refusal is what happened with one address for one reason.
type Refusal = transport.Refusal

// Why somebody was refused, as far as it is told in other ways than by its name.
const (
	WrongKey       = transport.WrongKey
	OtherFormation = transport.OtherFormation
	Itself         = transport.Itself
	TooSlow        = transport.TooSlow
	TooMany        = transport.TooMany
	Busy           = transport.Busy
	Closed         = transport.Closed
)

// Lease is the right to hold the address.
type Lease = election.Lease

// Capacity is how many of the virtual addresses a node could hold now.
type Capacity = election.Capacity

// ChangeTransfer is why the leader changed when it has transferred the addresses, see LeaderChange. What the
// leader has decided on says why after a colon, as in "transfer: drained".
const ChangeTransfer = election.ChangeTransfer
