package state

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// ClientLimits say how much of a service one client may have, from level 3 on. Each node counts
// for itself.
type ClientLimits struct {
	ConnMax int           // connections at once; 0: no limit
	Rate    Rate          // new connections; zero: no limit
	Prefix  PrefixLengths // what one client is
	Exempt  List          // who has no limits; number NoList: nobody
}

// Any reports whether there is a limit.
func (l *ClientLimits) Any() bool { return l.ConnMax > 0 || l.Rate.N > 0 }

// Rate is how many there may be in how many seconds.
type Rate struct{ N, Seconds int }

// maxRateSeconds is a day.
const maxRateSeconds = 24 * 3600

// ParseRate reads N/SECONDS; nothing is no limit.
func ParseRate(text string) (Rate, error) {
	if text == "" {
		return Rate{}, nil
	}
	count, time, ok := strings.Cut(text, "/")
	n, fine := parseCount(count, maxConns)
	seconds, good := parseCount(time, maxRateSeconds)
	if !ok || !fine || !good {
		return Rate{}, fmt.Errorf("%q is no N/SECONDS, such as 100/10", text)
	}
	return Rate{n, seconds}, nil
}

// String is what ParseRate reads.
func (r Rate) String() string {
	if r.N == 0 {
		return ""
	}
	return fmt.Sprintf("%d/%d", r.N, r.Seconds)
}

// PrefixLengths say how much of an address tells one client from another.
type PrefixLengths struct{ IPv4, IPv6 uint8 }

// ParsePrefixLengths reads both, that for IPv4 first.
func ParsePrefixLengths(text string) (PrefixLengths, error) {
	four, six, ok := strings.Cut(text, " ")
	v4, fine := parseCount(strings.TrimPrefix(four, "/"), 32)
	v6, good := parseCount(strings.TrimPrefix(six, "/"), 128)
	if !ok || !fine || !good {
		return PrefixLengths{}, errors.New("expected the length for IPv4, 1 to 32, and that for IPv6, 1 to 128")
	}
	return PrefixLengths{uint8(v4), uint8(v6)}, nil
}

// String is what ParsePrefixLengths reads.
func (p PrefixLengths) String() string { return fmt.Sprintf("%d %d", p.IPv4, p.IPv6) }

// parseCount reads a number from 1 to most that is written as everybody would.
func parseCount(text string, most int) (int, bool) {
	n, err := strconv.Atoi(text)
	return n, err == nil && n >= 1 && n <= most && strconv.Itoa(n) == text
}
