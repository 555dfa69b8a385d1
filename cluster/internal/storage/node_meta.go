package storage

import (
	"bytes"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"net/netip"
	"time"

	"pen/cluster/internal/ident"
	"pen/internal/durable"
)

// NodeMeta are what a node has to remember beside its log.
type NodeMeta struct {
	Node ident.ID `json:"node"`
	// Heartbeat is the timeout that this node promised when it last ran. After a
	// start it is silent for the longer of this and the new one.
	Heartbeat  time.Duration `json:"heartbeat_ns"`
	Formation  ident.ID      `json:"formation"` // zero: not part of a cluster yet
	Generation uint64        `json:"generation"`
	Promise    *Promise      `json:"promise,omitempty"`
	// BootstrapPending tells that this node is to begin the cluster with the members of its
	// promise: a majority has promised, and raft may not have been told yet.
	BootstrapPending bool `json:"found,omitempty"`
	// ImportPending tells that this node has begun the cluster, and that the state of the
	// single node that it was is not the cluster's yet.
	ImportPending bool `json:"brings,omitempty"`
	// Level is the state level that was in use when this node last ran.
	Level uint32 `json:"level,omitempty"`
	// LevelKnown is for how long all nodes have known a newer level.
	LevelKnown time.Duration `json:"level_known_ns,omitempty"`
	// RecoverPending tells that this node is to become the only member, in this generation:
	// raft has not been told yet.
	RecoverPending bool `json:"recover,omitempty"`
	// NewerGeneration is the generation in which the cluster was recovered without this
	// node; zero: it was not, as far as is known.
	NewerGeneration uint64 `json:"overtaken,omitempty"`
	// Sum is the checksum of the file, see parseNodeMeta. Older versions write none.
	Sum string `json:"sum,omitempty"`
}

// Promise is a formation that a node has agreed to.
type Promise struct {
	Formation ident.ID `json:"formation"`
	Proposer  ident.ID `json:"proposer"`
	Members   []Member `json:"members"`
}

// Member is a node of a cluster that is being bootstrapped.
type Member struct {
	Node ident.ID       `json:"node"`
	Addr netip.AddrPort `json:"addr"`
}

// The checksum is that of the file with zeros in its place. So it counts for what
// later versions have added, too.
const (
	sumField = `"sum": "`
	zeroSum  = "00000000"
)

func checksumText(b []byte) string { return fmt.Sprintf("%08x", crc32.Checksum(b, durable.Castagnoli)) }

// Encode is the metadata as the file holds them.
func (n NodeMeta) Encode() ([]byte, error) {
	n.Sum = zeroSum
	b, err := json.MarshalIndent(n, "", "\t")
	b = append(b, '\n')
	if at := bytes.LastIndex(b, []byte(sumField)); err == nil {
		copy(b[at+len(sumField):], checksumText(b))
	}
	return b, err
}

// parseNodeMeta reads them.
func parseNodeMeta(b []byte) (n NodeMeta, err error) {
	if err := json.Unmarshal(b, &n); err != nil {
		return n, fmt.Errorf("%w: %w", err, errLogDamaged)
	}
	if n.Node.IsZero() {
		return n, fmt.Errorf("no node id: %w", errLogDamaged)
	}
	if n.Sum == "" {
		return n, nil // an older version wrote them
	}
	at := bytes.LastIndex(b, []byte(sumField+n.Sum)) + len(sumField)
	if at >= len(sumField) && len(n.Sum) == len(zeroSum) {
		zeroed := bytes.Clone(b)
		copy(zeroed[at:], zeroSum)
		if n.Sum == checksumText(zeroed) {
			return n, nil
		}
	}
	return n, fmt.Errorf("its checksum does not match: %w", errLogDamaged)
}
