//go:build linux

package cluster

import (
	"testing"

	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

func TestClusterStartsWithoutAListenAddress(t *testing.T) {
	s := prepare(t, "service late", "listen 10.6.0.1:81", "server 0 address 10.0.1.1 port 80")
	must(t, s.Start(s.Nodes...))
	poll.Until(t, rig.Patience, func() bool {
		_, err := s.Nodes[0].Run(t.Context(), "curl", "-sf", "--max-time", "1", "http://10.0.0.10/")
		return err == nil
	}, "the service on the virtual address is not served")
	s.awaitStatus(t, s.Nodes[0], rig.Patience, "listen on 10.6.0.1:81: cannot assign requested address")
	for _, n := range s.Nodes {
		on(t, n, "ip addr add 10.6.0.1/32 dev lo")
	}
	s.well(t)
}
