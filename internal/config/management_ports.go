package config

import (
	"net/netip"
	"strings"

	"pen/internal/base/inet"
	"pen/state"
)

// AnonymousLevel returns the level of the control port's TCP users who have no token. Without
// control_anonymous they may only read if there are tokens, or if control_acl, which all management ports
// share, may list machines for the sake of the metrics or the status page.
func (l *Local) AnonymousLevel() string {
	sharesNetwork := isOnNetwork(l.Control) && (isOnNetwork(l.Metrics) || isOnNetwork(l.Web))
	switch {
	case l.Anonymous != "":
		return l.Anonymous
	case l.Tokens != "", sharesNetwork:
		return "read"
	}
	return "all"
}

// isOnNetwork reports whether other machines may reach a management port. A host name counts as such an
// address.
func isOnNetwork(text string) bool {
	l, known := ManagementAddress(text)
	if !known {
		return text != ""
	}
	return l.Path() == "" && !l.Addr.Addr().IsLoopback()
}

// ManagementAddress parses the address of the control, metrics or web port, if that is possible without
// DNS. A bare port is on loopback.
func ManagementAddress(text string) (state.Listen, bool) {
	spec, err := parseListen(text)
	if text == "" || err != nil {
		return state.Listen{}, false
	}
	l := state.Listen{Text: text}
	if spec.path != "" {
		return l, true
	}
	host := netip.AddrFrom4([4]byte{127, 0, 0, 1})
	switch {
	case spec.host == "localhost":
	case strings.HasPrefix(text, "*:"):
		host = netip.IPv4Unspecified()
	case spec.host != "":
		var ok bool
		if host, ok = inet.ParseAddr(spec.host); !ok {
			return l, false
		}
	}
	l.Addr = netip.AddrPortFrom(host, uint16(spec.port))
	return l, true
}
