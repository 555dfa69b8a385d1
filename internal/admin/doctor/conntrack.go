package doctor

import (
	"errors"
	"fmt"
	"io/fs"

	"pen/internal/admin/facts"
)

// fullConntrack finds that the conntrack table is nearly full.
func fullConntrack(m *machine) ([]facts.Problem, error) {
	count, err := m.number("sys/net/netfilter/nf_conntrack_count")
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil // nothing is tracked
	}
	most, errMost := m.number("sys/net/netfilter/nf_conntrack_max")
	if err := errors.Join(err, errMost); err != nil || !isNearLimit(count, most) {
		return nil, err
	}
	return []facts.Problem{{
		Text: fmt.Sprintf("the kernel tracks %d connections of at most %d (conntrack)", count, most),
		Why:  "when the table is full, packets of new clients are silently dropped",
		Fix:  fmt.Sprintf("sysctl -w net.netfilter.nf_conntrack_max=%d", 4*most),
	}}, nil
}
