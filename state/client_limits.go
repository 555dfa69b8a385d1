package state

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// ClientLimits are the per-client limits of a service. Each node counts
// separately.
type ClientLimits struct {
	ConnMax int           // one client's connections at once; 0: no limit
	Rate    Rate          // one client's rate of new connections; zero: no limit
	Prefix  PrefixLengths // addresses that share a prefix of this length count as one client
	Exempt  List          // clients exempt from the per-client limits; Numbered(NoList): none

	Requests RequestRate // one client's rate of HTTP requests
}

// Any reports whether a client's connections are limited in number or rate.
func (l *ClientLimits) Any() bool { return l.ConnMax > 0 || l.Rate.N > 0 }

// Rate is N events per Seconds.
type Rate struct{ N, Seconds int }

// maxRateSeconds bounds the period of a Rate to one day.
const maxRateSeconds = 24 * 3600

// ParseRate parses N/SECONDS; the empty string means no limit.
func ParseRate(text string) (Rate, error) {
	if text == "" {
		return Rate{}, nil
	}
	count, time, ok := strings.Cut(text, "/")
	n, fine := parseCount(count, maxConns)
	seconds, good := parseCount(time, maxRateSeconds)
	if !ok || !fine || !good {
		return Rate{}, fmt.Errorf("%q is not N/SECONDS, such as 100/10", text)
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

// RequestRate limits a client's HTTP requests. The zero value is no limit.
type RequestRate struct {
	Rate
	OnlyCounts bool // requests over the rate are counted, but still served
}

// ParseRequestRate parses "N/SECONDS", "N/SECONDS count", or the empty text.
func ParseRequestRate(text string) (RequestRate, error) {
	number, mode, hasMode := strings.Cut(text, " ")
	if hasMode && (mode != "count" || number == "") {
		return RequestRate{}, fmt.Errorf("%q is neither N/SECONDS nor N/SECONDS count", text)
	}
	rate, err := ParseRate(number)
	return RequestRate{rate, hasMode}, err
}

// String returns what ParseRequestRate reads.
func (r RequestRate) String() string {
	if r.OnlyCounts {
		return r.Rate.String() + " count"
	}
	return r.Rate.String()
}

// PrefixLengths are the leading bits of an address that identify a client.
type PrefixLengths struct{ IPv4, IPv6 uint8 }

// ParsePrefixLengths parses two prefix lengths separated by a blank, the one for IPv4 first.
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

// parseCount parses a number from 1 to most in canonical decimal form.
func parseCount(text string, most int) (int, bool) {
	n, err := strconv.Atoi(text)
	return n, err == nil && n >= 1 && n <= most && strconv.Itoa(n) == text
}
