package state

import (
	"cmp"
	"strings"
)

// MaxPartialRoutes bounds the routes of one service that have a partial name (see IsPartialName). The
// bound is low because such routes are compared with a request one by one.
const MaxPartialRoutes = 256

// IsPartialName reports whether the name of a pattern has a wildcard other than those of "*" and
// "*.example.com".
func IsPartialName(name string) bool {
	return name != "*" && strings.Contains(strings.TrimPrefix(name, "*."), "*")
}

func hasPartialName(pattern string) bool {
	name, _ := SplitPattern(pattern)
	return IsPartialName(name)
}

func (r Routes) countPartial() (n int) {
	for pattern := range r {
		if hasPartialName(pattern) {
			n++
		}
	}
	return n
}

// NameMatches reports whether the name of a pattern matches a host name in lower case. The name may
// have up to two wildcards (*), each of which matches zero or more bytes.
func NameMatches(name, host string) bool {
	prefix, rest, wild := strings.Cut(name, "*")
	if !wild {
		return name == host
	}
	middle, suffix, two := strings.Cut(rest, "*")
	if !two {
		middle, suffix = "", rest
	}
	host, begins := strings.CutPrefix(host, prefix)
	host, ends := strings.CutSuffix(host, suffix)
	return begins && ends && strings.Contains(host, middle)
}

// CompareNames is negative if name a has precedence over b for a host that both match. The name with
// more text besides its wildcards wins, then the name with fewer wildcards, then the first in byte
// order.
func CompareNames(a, b string) int {
	wildA, wildB := strings.Count(a, "*"), strings.Count(b, "*")
	return cmp.Or(
		cmp.Compare(len(b)-wildB, len(a)-wildA),
		cmp.Compare(wildA, wildB),
		cmp.Compare(a, b),
	)
}
