//go:build linux

package lab

import (
	"fmt"
	"strconv"
	"strings"
)

// LoseBetweenNodes makes the switch drop so many in a thousand of the frames from one node to
// another, ARP too. The clients lose nothing, so they can still observe.
func (l *Lab) LoseBetweenNodes(perMille int) error {
	var ports []string
	for _, n := range l.Nodes {
		ports = append(ports, strconv.Quote(n.port()))
	}
	return l.nft(fmt.Sprintf(`table bridge node_loss {
	chain forward {
		type filter hook forward priority 1
		iifname { %[1]s } oifname { %[1]s } numgen random mod 1000 < %[2]d drop
	}
}`, strings.Join(ports, ", "), perMille))
}
