package outage

import (
	"maps"
	"slices"
	"strings"
	"time"

	"pen/proxy"
	"pen/state"
)

// maxClockLag is how far this node's clock may be behind that of a CA which has just issued a certificate.
const maxClockLag = 5 * time.Minute

// certificates are the valid certificates of a listener.
type certificates struct {
	has        map[string]bool // by name, which may be a wildcard such as *.example.com
	incomplete bool            // this node cannot read one of the files
}

func (c certificates) names() []string { return slices.Sorted(maps.Keys(c.has)) }

// certificatesOf reads the certificates of a listening service, from the revision or from this machine.
func (s *site) certificatesOf(entry *state.Service) certificates {
	c, known := s.certificates[entry]
	if known || !entry.TLS.Enabled() {
		return c
	}
	c.has = map[string]bool{}
	for _, file := range proxy.AllCertificateFiles(entry) {
		leaf, err := proxy.ReadLeaf(entry.Files, file)
		if err != nil {
			c.incomplete = true
		} else if state.At(leaf.NotBefore.Add(-maxClockLag)) <= s.now && s.now < state.At(leaf.NotAfter) {
			for _, name := range proxy.HostNames(leaf) {
				c.has[name] = true
			}
		}
	}
	for _, name := range entry.ACMENames() {
		if s.isAfter || s.view.Certificate(name).Expires > s.now {
			c.has[name] = true
		}
	}
	s.certificates[entry] = c
	return c
}

// certifies reports whether a listening service has a valid certificate for a name. Doubt counts in favour
// of the change: after it, a name of `acme` needs no certificate yet, and an unreadable file may have any
// name.
func (s *site) certifies(entry *state.Service, name string) bool {
	c := s.certificatesOf(entry)
	_, domain, _ := strings.Cut(name, ".")
	return c.has[name] || c.has["*."+domain] || (s.isAfter && c.incomplete)
}
