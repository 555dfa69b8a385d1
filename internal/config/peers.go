package config

import (
	"errors"
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"pen/internal/base/inet"
)

// Bounds of a cluster.
const (
	MaxPeers = 15 // each of them votes
	MaxVIPs  = 64
)

const (
	peerForm = "ADDR[:PORT][:witness][:prio=N]"
	vipForm  = "ADDR/LEN [dev LINK] [label NAME]"
)

// String is the peer as the language writes it.
func (p Peer) String() string {
	text := p.Addr.Addr().String()
	rest := ""
	if p.Addr.Port() != DefaultClusterPort && p.Addr.Port() != 0 {
		rest += fmt.Sprintf(":%d", p.Addr.Port())
	}
	if p.Witness {
		rest += ":witness"
	}
	if p.Priority != 0 {
		rest += fmt.Sprintf(":prio=%d", p.Priority)
	}
	if rest != "" && p.Addr.Addr().Is6() {
		text = "[" + text + "]"
	}
	return text + rest
}

func peersText(peers []Peer) string {
	var all []string
	for _, p := range peers {
		all = append(all, p.String())
	}
	return strings.Join(all, " ")
}

// peers checks the arguments of `peers`, which blanks or commas separate, and
// makes one value of each.
func (r *parser) peers(words []field) []Value {
	var all []Value
	var peers []Peer
	for _, w := range commaFields(words) {
		p, err := parsePeer(w.text)
		if err == nil {
			err = checkPeerConflict(p, peers)
		}
		if err != nil {
			r.fail(w.column, "peers: "+err.Error(), "", "")
		} else {
			peers = append(peers, p)
		}
		all = append(all, Value{Text: w.text, Column: w.column})
		if len(all) > MaxPeers {
			r.fail(w.column, fmt.Sprintf("more than %d peers", MaxPeers), "", "")
			break
		}
	}
	if len(all) == 0 {
		r.fail(words[0].column, "peers without a value", peerForm, "")
	}
	return all
}

// commaFields splits words at their commas.
func commaFields(words []field) []field {
	var all []field
	for _, w := range words {
		for _, part := range fields(w.text, ",") {
			all = append(all, field{part.text, w.column + part.column - 1})
		}
	}
	return all
}

// checkPeerConflict returns an error if p conflicts with the peers listed before it.
func checkPeerConflict(p Peer, peers []Peer) error {
	for _, other := range peers {
		if other.Addr == p.Addr {
			return fmt.Errorf("%s is given twice", p.Addr)
		}
		if other.Addr.Addr().IsLoopback() != p.Addr.Addr().IsLoopback() {
			return errors.New("loopback addresses cannot be mixed with other addresses")
		}
	}
	return nil
}

// parsePeer reads ADDR[:PORT][:witness][:prio=N].
func parsePeer(text string) (Peer, error) {
	p, err := splitPeer(text)
	if p.port == 0 {
		p.port = DefaultClusterPort
	}
	return Peer{Addr: p.addr(), Witness: p.Witness, Priority: p.Priority}, err
}

// checkSelf reads ADDR[:PORT].
func checkSelf(text string) error {
	p, err := splitPeer(text)
	if err == nil && p.flags {
		err = errors.New("witness and prio belong to peers")
	}
	return err
}

// peerSpec is a peer as it was written.
type peerSpec struct {
	Peer
	host  netip.Addr
	port  int  // 0: not given
	flags bool // there is more than address and port
}

func (p peerSpec) addr() netip.AddrPort { return netip.AddrPortFrom(p.host, uint16(p.port)) }

func splitPeer(text string) (p peerSpec, err error) {
	host, rest, err := peerHost(text)
	if err != nil {
		return p, err
	}
	p.host = host
	seen := map[string]bool{}
	for i, part := range rest {
		key, value, _ := strings.Cut(part, "=")
		switch {
		case i == 0 && isNumber(part):
			p.port, err = strconv.Atoi(part)
			if err != nil || p.port < 1 || p.port > 65535 {
				return p, fmt.Errorf("port %s of %s, expected 1 to 65535", part, host)
			}
			continue
		case seen[key]:
			return p, fmt.Errorf("%s of %s given twice", key, host)
		case part == "witness":
			p.Witness = true
		case key == "prio":
			n, ok := strictInt(value)
			if !ok {
				return p, fmt.Errorf("prio %q of %s is not a number", value, host)
			}
			p.Priority = n
		default:
			return p, fmt.Errorf("%q after %s, expected %s", part, host, peerForm)
		}
		seen[key], p.flags = true, true
	}
	return p, nil
}

// peerHost splits a peer into its address and the colon-separated parts that follow.
func peerHost(text string) (netip.Addr, []string, error) {
	host, rest := text, ""
	switch {
	case strings.HasPrefix(text, "["):
		inner, after, closed := strings.Cut(text[1:], "]")
		if a, err := netip.ParseAddr(inner); !closed || err != nil || !a.Is6() || (after != "" && after[0] != ':') {
			return netip.Addr{}, nil, fmt.Errorf("%q, expected [IPV6], then what follows after a colon", text)
		}
		host, rest = inner, after
	case !isAddr(text):
		host, rest = bareHost(text)
		if a, err := netip.ParseAddr(host); err == nil && a.Is6() {
			return a, nil, fmt.Errorf("%q: an IPv6 address needs brackets before what follows: [%s]%s", text, host, rest)
		}
	}
	a, err := netip.ParseAddr(host)
	if err == nil {
		err = checkNodeAddr(a)
	} else {
		err = notAddressError(host, "the nodes must find each other without DNS")
	}
	if rest == "" {
		return a, nil, err
	}
	return a, strings.Split(rest[1:], ":"), err
}

// bareHost splits a peer whose address has no brackets. It splits before :witness or :prio= if an
// address precedes that, and otherwise at the first colon.
func bareHost(text string) (host, rest string) {
	for _, flag := range []string{":witness", ":prio="} {
		if i := strings.Index(text, flag); i >= 0 && isAddr(text[:i]) {
			return text[:i], text[i:]
		}
	}
	i := strings.IndexByte(text, ':')
	if i < 0 {
		return text, ""
	}
	return text[:i], text[i:]
}

// isAddr reports whether text is a literal IP address.
func isAddr(text string) bool {
	_, err := netip.ParseAddr(text)
	return err == nil
}

// notAddressError is the error for a host that is not a literal address; why explains why a name is
// not allowed.
func notAddressError(host, why string) error {
	if host == "" || strings.Trim(host, "0123456789.") == "" || checkHost(host) != nil {
		return fmt.Errorf("%q is not an address", host)
	}
	return fmt.Errorf("%q is a name; give an address: %s", host, why)
}

// checkNodeAddr returns an error if a can not be the address of a node.
func checkNodeAddr(a netip.Addr) error {
	switch {
	case a.Zone() != "":
		return fmt.Errorf("%s: a zone has a different meaning on each node; leave it out", a)
	case a.Is4In6():
		return fmt.Errorf("%s: write it as %s", a, a.Unmap())
	case a.IsUnspecified(), a.IsMulticast(), a == broadcast:
		return fmt.Errorf("%s is not a unicast address", a)
	case inet.NeedsZone(a):
		return fmt.Errorf("%s: a link-local address has a different meaning on each interface; give another one", a)
	}
	return nil
}

var broadcast = netip.AddrFrom4([4]byte{255, 255, 255, 255})
