package importer

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
)

// splitAddress cuts HOST:PORT as haproxy has it: the port is behind the last colon, IPv6
// addresses may have brackets, and words such as ipv4@ may stand in front.
func splitAddress(text string) (host, port string, ok bool) {
	for _, family := range []string{"ipv4@", "ipv6@", "tcp4@", "tcp6@", "tcp@", "stream+ipv4@", "stream+ipv6@"} {
		text = strings.TrimPrefix(text, family)
	}
	if path, isPath := strings.CutPrefix(text, "unix@"); isPath || strings.HasPrefix(text, "/") {
		return path, "", strings.HasPrefix(path, "/")
	}
	if strings.Contains(text, "@") {
		return text, "", false // abns@, fd@, quic4@ and others
	}
	if i := strings.LastIndexByte(text, ':'); i >= 0 && !strings.HasSuffix(text, "]") {
		text, port = text[:i], text[i+1:]
	}
	if inner, bracket := strings.CutPrefix(text, "["); bracket {
		text = strings.TrimSuffix(inner, "]")
	}
	return text, port, true
}

// parseDuration parses a time of haproxy, and returns it in seconds, rounded up.
func parseDuration(text string) (seconds int, err error) {
	n, err := parseMicroseconds(text)
	if whole := (n + 1e6 - 1) / 1e6; err == nil && whole <= math.MaxInt32 {
		return int(whole), nil
	} else if err == nil {
		err = fmt.Errorf("%q is more than %d s", text, math.MaxInt32)
	}
	return 0, err
}

// parseMicroseconds reads a time, in milliseconds if it has no unit. Like haproxy it ignores
// letters behind the unit, as in 15min.
func parseMicroseconds(text string) (uint64, error) {
	digits := strings.TrimRight(text, "abcdefghijklmnopqrstuvwxyz")
	n, err := strconv.ParseUint(digits, 10, 31)
	units, letters := map[string]uint64{
		"us": 1, "": 1000, "ms": 1000, "s": 1e6, "m": 60e6, "h": 3600e6, "d": 86400e6,
	}, text[len(digits):]
	unit, ok := units[letters[:min(len(letters), 2)]]
	if !ok {
		unit, ok = units[letters[:1]]
	}
	if err != nil || !ok {
		return 0, fmt.Errorf("%q is not a duration, expected a number with us, ms, s, m, h or d", text)
	}
	return n * unit, nil
}

// parseSize reads a number with k, m or g behind it, which stand for powers of 1024.
func parseSize(text string) (int, error) {
	lower := strings.ToLower(text)
	digits := strings.TrimRight(lower, "kmg")
	shift, ok := map[string]int{"": 0, "k": 10, "m": 20, "g": 30}[lower[len(digits):]]
	n, err := strconv.ParseUint(digits, 10, 31)
	if !ok || err != nil {
		return 0, fmt.Errorf("%q is not a size, expected a number with k, m or g", text)
	}
	return int(min(n<<shift, math.MaxInt32)), nil
}

// parsePorts reads a port, or a range of them.
func parsePorts(text string) (first, last int, err error) {
	low, high, isRange := strings.Cut(text, "-")
	if !isRange {
		high = low
	}
	first, err1 := strconv.Atoi(low)
	last, err2 := strconv.Atoi(high)
	if errors.Join(err1, err2) != nil || first < 1 || last > 65535 || last < first {
		return 0, 0, fmt.Errorf("%q is not a port from 1 to 65535", text)
	}
	return first, last, nil
}
