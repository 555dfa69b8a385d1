package state

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strings"
)

// Bounds of the certificates that are ordered by ACME.
const (
	// MaxACMENames bounds the names of all services together. A node in fallback must be able to fit a
	// certificate for each name into one forced change.
	MaxACMENames    = 200
	MaxCertificates = 512      // certificate records, including those of names no longer in use
	MaxChain        = 16 << 10 // bytes
	maxSealedKey    = 2 << 10  // bytes
)

// ACME holds the global settings for ordering certificates.
type ACME struct {
	Account string // the contact's mail address; empty: the CA's terms are not accepted
	Server  string // URL of the CA's directory; empty: DefaultACMEServer
	CAFile  string // CAs for verifying the ACME server; empty: the system's

	EABFile    string // credentials for external account binding; empty: none
	DNS        DNSProvider
	DNSKeyFile string // the TSIG key for DNS.Host
	DNSDomains string // the domains that are validated by DNS, separated by blanks; empty: all
	DNSDelay   int    // seconds to wait for a challenge's TXT record; 0: until the zone's name servers have it
}

// DefaultACMEServer is the directory of Let's Encrypt.
const DefaultACMEServer = "https://acme-v02.api.letsencrypt.org/directory"

// Directory returns the URL of the CA's directory.
func (a ACME) Directory() string { return cmp.Or(a.Server, DefaultACMEServer) }

// Enabled reports whether the service speaks TLS with its clients.
func (t *TLS) Enabled() bool { return t.Certificate != "" || t.ACME != "" }

// ACMENames returns the host names whose certificates the service needs from ACME. A service that
// does not listen needs none.
func (s *Service) ACMENames() []string {
	if s.Listen.Text == "" {
		return nil
	}
	return strings.Fields(s.TLS.ACME)
}

// ACMENames returns the host names whose certificates any service needs from ACME, sorted and without
// duplicates.
func (v *View) ACMENames() (all []string) {
	for _, s := range v.Services {
		all = append(all, s.ACMENames()...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// ParseACMEName returns a host name or wildcard in canonical form, or why no certificate can be
// ordered for it.
func ParseACMEName(text string) (string, error) {
	name := strings.ToLower(strings.TrimSuffix(text, "."))
	if _, err := netip.ParseAddr(name); err == nil {
		return "", errors.New("that is an address, and a host name is needed")
	}
	switch {
	case strings.Contains(strings.TrimPrefix(name, "*."), "*"):
		return "", errors.New("a wildcard stands for the whole first label, as in *.example.com")
	case strings.ContainsAny(name, "/:,_"):
		return "", errors.New("a host name has only letters, digits, hyphens and dots; separate names with spaces")
	}
	return name, checkPatternName(name)
}

// ShareAHost reports whether two names in lower case are equal, or one is the wildcard for the other.
func ShareAHost(a, b string) bool {
	x, aboveA, _ := strings.Cut(a, ".")
	y, aboveB, _ := strings.Cut(b, ".")
	return aboveA == aboveB && (x == y || x == "*" || y == "*")
}

func checkACMEName(name string) error {
	if canonical, err := ParseACMEName(name); name != "" && (err != nil || canonical != name) {
		return fmt.Errorf("%q is not a host name in canonical form", name)
	}
	return nil
}

// ACMEAccount is the Name of the Certificate record whose Key is the key of the ACME account. No host
// has this name.
const ACMEAccount = "@account"

// Certificate is all that the nodes know about the certificate of one host name, so that any of them
// can serve it, renew it, or finish its order. Times are those of the wall clock, because the state's
// time stands still while no node runs. The state does not interpret keys, and they never appear in
// text.
type Certificate struct {
	Name    string
	Version uint64 // grows with each change of the certificate record; 0: there is no record

	// The certificate in use, if Chain is not empty.
	Chain   []byte // the certificate chain in DER, the leaf first
	Key     []byte // the private key, encrypted by the proposer
	Server  string // the directory URL of the CA that issued the certificate
	Issued  Time   // when the certificate was downloaded
	Expires Time
	Renew   Time // when the certificate is due for renewal

	// The order in progress, if Order is not empty.
	Order     string // the order's URL
	OrderKey  []byte // the private key for the pending ACME order, encrypted like Key
	Method    string // the ACME challenge type in use; between ACME orders, the type to try next
	Challenge string // the key authorization (RFC 8555, 8.1) of the pending challenge

	// Settings is a fingerprint of the ACME settings of the latest attempt to get the certificate.
	// Order, Failures, Retry and Error apply only while those settings are in force. Getting the
	// certificate clears all five fields.
	Settings string
	Failures int
	Retry    Time // when the certificate may be requested again, unless the ACME settings change
	Error    string

	TXT ChallengeTXT // the dns-01 record of the current or an earlier ACME order
}

// PutCertificate replaces a certificate record, or removes it if Version is 0. It takes effect only if
// Was is the record's present Version, or if the operation has a certificate that was issued later than
// the stored one. An issued certificate counts against the CA's limits, so it must not be lost because
// another node has recorded a failure at the same time.
type PutCertificate struct {
	Was uint64
	Certificate
}

// op returns a separate opcode if TXT is set, because the plain opcode has no room for it.
func (o PutCertificate) op() opcode {
	if o.TXT != (ChallengeTXT{}) {
		return opPutCertificateWithTXT
	}
	return opPutCertificate
}

func (o PutCertificate) String() string { return "certificate " + quoteText(o.Name) }

// Certificates returns all certificate records, sorted by name. The caller must not modify them.
func (v *View) Certificates() []Certificate { return slices.Clip(v.certificates) }

// Certificate returns the record of that name. If there is none, only Name is set.
func (v *View) Certificate(name string) Certificate {
	if i, found := v.findCertificate(name); found {
		return v.certificates[i]
	}
	return Certificate{Name: name}
}

func (v *View) findCertificate(name string) (int, bool) {
	return slices.BinarySearchFunc(v.certificates, name, func(c Certificate, name string) int { return strings.Compare(c.Name, name) })
}

func (d *viewDraft) putCertificate(o PutCertificate) error {
	if err := cmp.Or(checkText(o.Name), checkText(o.Error)); err != nil {
		return err
	}
	if old := d.view.Certificate(o.Name); o.Was != old.Version {
		if o.Version == 0 || o.Issued <= old.Issued {
			return nil
		}
		o.Version = max(o.Version, old.Version+1)
	}
	all := slices.Clone(d.view.certificates)
	switch i, found := d.view.findCertificate(o.Name); {
	case o.Version == 0 && !found:
		return nil
	case o.Version == 0:
		if all = slices.Delete(all, i, i+1); len(all) == 0 {
			all = nil // as in a state that never had certificates
		}
	case found:
		all[i] = o.Certificate
	case len(all) == MaxCertificates:
		return fmt.Errorf("at most %d certificates are allowed", MaxCertificates)
	default:
		all = slices.Insert(all, i, o.Certificate)
	}
	d.view.certificates = all
	d.changed = true
	return nil
}

// certificatesOf returns the operations that put v's certificate records into a state that has none.
func certificatesOf(v *View) (ops []Op) {
	for _, c := range v.certificates {
		ops = append(ops, PutCertificate{Certificate: c})
	}
	return ops
}

func (c *coder) putCertificate(o *PutCertificate) {
	c.uint64(&o.Was, math.MaxInt64)
	c.uint64(&o.Version, math.MaxInt64)
	for _, text := range []*string{&o.Name, &o.Server, &o.Order, &o.Method, &o.Challenge, &o.Settings, &o.Error} {
		c.text(text)
	}
	for _, t := range []*Time{&o.Issued, &o.Expires, &o.Renew, &o.Retry} {
		c.int64((*int64)(t))
	}
	c.int(&o.Failures)
	c.bytes(&o.Chain, MaxChain)
	c.bytes(&o.Key, maxSealedKey)
	c.bytes(&o.OrderKey, maxSealedKey)
}
