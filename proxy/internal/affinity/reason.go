package affinity

import "pen/state"

// Reason is why a client has a server, or would get it.
type Reason uint8

// The reasons. Those of the first choice come first, in the order of the methods.
const (
	ByTurn Reason = iota
	byCompat
	byHash
	byWeight
	byPrio
	ByMemory    // it had the server before
	ByFailover  // the one before could not be had
	ByEmergency // nor any other
	ByAbuse     // client_acl denies the client
	ByDenial    // and there is no abuse server
	ByNoServer  // no server can be had
	ByFollowing // it has that machine in another service
)

// String is the word of the language that decides, where there is one.
func (c Reason) String() string {
	return [...]string{
		ByTurn: "roundrobin", byCompat: "hash", byHash: "hash", byWeight: "weight", byPrio: "prio",
		ByMemory: "known", ByFailover: "failover", ByEmergency: "emergency", ByAbuse: "abuse", ByDenial: "denied", ByNoServer: "none", ByFollowing: "follow",
	}[c]
}

// Choice is when a client got the server that it has, and why, as far as this node knows.
type Choice struct {
	At     uint32 // seconds; 0: it was not here
	Reason Reason
}

func choiceAt(why Reason, now state.Time) Choice {
	return Choice{At: uint32(max(now/1000, 0)), Reason: why}
}
