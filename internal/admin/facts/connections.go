package facts

import "strconv"

// ConnectionsText returns a number of connections with its noun.
func ConnectionsText(n int) string {
	if n == 1 {
		return "1 connection"
	}
	return strconv.Itoa(n) + " connections"
}

// DrainingText is the state of a node that still serves connections after a planned move.
func DrainingText(left int) string { return "draining, " + ConnectionsText(left) + " left" }
