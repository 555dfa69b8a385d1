package inet

import (
	"errors"
	"net/netip"
)

// A Flow identifies the packets of one TCP connection or UDP flow, as this machine sees them. Its
// addresses are of one family, unmapped and without a zone. A Flow without a Remote stands for
// every peer of its local port.
type Flow struct {
	Local, Remote netip.AddrPort
	UDP           bool // or else TCP
}

// Bits of the first byte of an encoded Flow.
const (
	flowUDP = 1 << iota
	flowIPv6
	flowHasRemote
)

var errFlow = errors.New("malformed flow")

// Key encodes f in at most 37 bytes, see ParseFlow.
func (f Flow) Key() string {
	b := make([]byte, 1, 37)
	if f.UDP {
		b[0] |= flowUDP
	}
	if f.Local.Addr().Is6() {
		b[0] |= flowIPv6
	}
	b, _ = f.Local.AppendBinary(b) // never fails
	if f.Remote.IsValid() {
		b[0] |= flowHasRemote
		b, _ = f.Remote.AppendBinary(b)
	}
	return string(b)
}

// ParseFlow is the reverse of Flow.Key.
func ParseFlow(key string) (Flow, error) {
	if key == "" {
		return Flow{}, errFlow
	}
	size, ends := 4+2, 1
	if key[0]&flowIPv6 != 0 {
		size = 16 + 2
	}
	if key[0]&flowHasRemote != 0 {
		ends = 2
	}
	if key[0] >= flowHasRemote<<1 || len(key) != 1+ends*size {
		return Flow{}, errFlow
	}
	f := Flow{UDP: key[0]&flowUDP != 0}
	err := f.Local.UnmarshalBinary([]byte(key[1 : 1+size]))
	if ends == 2 && err == nil {
		err = f.Remote.UnmarshalBinary([]byte(key[1+size:]))
	}
	return f, err
}
