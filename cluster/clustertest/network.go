// Package clustertest lets tests outside package cluster run its nodes in virtual time.
package clustertest

import (
	"pen/cluster"
	"pen/cluster/internal/transport/lan"
)

// NewNetwork returns a network in memory, for a synctest bubble.
func NewNetwork() cluster.Network { return lan.New() }
