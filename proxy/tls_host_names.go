package proxy

import (
	"crypto/x509"
	"slices"
	"strings"
)

// HostNames returns the sorted names and addresses that a certificate is for. The common name counts
// only if there are no others.
func HostNames(c *x509.Certificate) (names []string) {
	for _, name := range c.DNSNames {
		names = append(names, strings.ToLower(name))
	}
	for _, ip := range c.IPAddresses {
		names = append(names, ip.String())
	}
	if names == nil && c.Subject.CommonName != "" {
		return []string{strings.ToLower(c.Subject.CommonName)}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
