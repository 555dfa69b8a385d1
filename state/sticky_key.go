package state

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// KeySource says where a request has the key that keeps it on a server. The zero value is no key.
type KeySource struct {
	InHeader bool   // otherwise in the query
	Name     string // of the header or the parameter
}

// ParseKeySource parses "query NAME", "header NAME", or nothing.
func ParseKeySource(text string) (KeySource, error) {
	place, name, _ := strings.Cut(text, " ")
	unfit := func(r rune) bool { return r <= ' ' || r > '~' || strings.ContainsRune(`"#%&+=?\`, r) }
	switch {
	case text == "":
		return KeySource{}, nil
	case place != "query" && place != "header" || name == "":
		return KeySource{}, errors.New("expected query NAME or header NAME")
	case len(name) > maxHeaderName:
		return KeySource{}, fmt.Errorf("a name has at most %d characters", maxHeaderName)
	case place == "header" && !isToken(name):
		return KeySource{}, fmt.Errorf("%q is not a valid header name", name)
	case place == "query" && strings.ContainsFunc(name, unfit):
		return KeySource{}, fmt.Errorf("%q is not a valid parameter name: write only the name, in ASCII and without percent-encoding", name)
	}
	return KeySource{place == "header", name}, nil
}

// String returns what ParseKeySource reads.
func (k KeySource) String() string {
	switch {
	case k.Name == "":
		return ""
	case k.InHeader:
		return "header " + k.Name
	}
	return "query " + k.Name
}

// Equal reports whether both find the same key in every request.
func (k KeySource) Equal(other KeySource) bool {
	return k == other || k.InHeader && other.InHeader && strings.EqualFold(k.Name, other.Name)
}

// StickyKey returns the source of keys that is in effect. The switches roundrobin and cookie
// override it.
func (s *Settings) StickyKey() KeySource {
	if s.HTTP.Cookie != "" || !s.RemembersClients() {
		return KeySource{}
	}
	return s.HTTP.Key
}

// keyLevel is the level from which a client table may have keys.
const keyLevel Level = 9

// keyZone marks a client as a key. No interface has a slash in its name, and the address of a real
// client loses its zone before it reaches a table.
const keyZone = "/key"

// KeyClient returns what stands for a key in the place of a client's address: 128 bits of its
// SHA-256, and a mark that tables and encodings preserve. It equals no client's address.
func KeyClient(value []byte) netip.Addr {
	sum := sha256.Sum256(value)
	return keyClientOf([16]byte(sum[:]))
}

func keyClientOf(digest [16]byte) netip.Addr { return netip.AddrFrom16(digest).WithZone(keyZone) }

// IsKey reports whether a client comes from KeyClient.
func IsKey(client netip.Addr) bool { return client.Zone() == keyZone }

// KeepKnownKeys changes the visits in c so that they renew the keys that have a server in v, and
// move none of them. It is for a command from a process whose table is out of date.
func (v *View) KeepKnownKeys(c Command) {
	for _, o := range c.Ops {
		visits, ok := o.(Visits)
		at := slices.IndexFunc(v.Services, func(s *Service) bool { return s.ID == visits.Service })
		if !ok || at < 0 {
			continue
		}
		for i, visit := range visits.Clients {
			if e, known := v.Services[at].Clients().Lookup(visit.Client); known && e.Server != None && IsKey(visit.Client) {
				visits.Clients[i].Server = KeepServer
			}
		}
	}
}

// hasKeys reports whether the operation records a key.
func hasKeys(o Op) bool {
	var visits []Visit
	switch o := o.(type) {
	case Visits:
		visits = o.Clients
	case SetClients:
		visits = o.Clients
	}
	return slices.ContainsFunc(visits, func(v Visit) bool { return IsKey(v.Client) })
}

// client codes an address or a key. A key has a kind of its own, which older programs refuse.
func (c *coder) client(v *netip.Addr) {
	switch {
	case c.err != nil:
	case !c.reading && IsKey(*v):
		digest := v.As16()
		c.buf = append(append(c.buf, addrKey), digest[:]...)
	case c.reading && len(c.buf) > 0 && c.buf[0] == addrKey:
		if b := c.next(1 + 16); b != nil {
			*v = keyClientOf([16]byte(b[1:]))
		}
	default:
		if c.addr(v); IsKey(*v) {
			c.fail("a key that is encoded as an address")
		}
	}
}
