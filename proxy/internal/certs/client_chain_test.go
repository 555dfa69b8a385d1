package certs

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pen/proxy/internal/certs/certtest"
)

// A chain has the client's own certificate first.
type chain []*certtest.Cert

func (c chain) parsed() (all []*x509.Certificate) {
	for _, cert := range c {
		all = append(all, cert.X509)
	}
	return all
}

// below returns a chain that reaches root through n intermediate certificates.
func below(t *testing.T, root *certtest.Cert, n int) (c chain) {
	issuer := root
	for i := range n {
		issuer = certtest.NewAuthority(t, fmt.Sprint("level ", i), issuer)
		c = append(c, issuer)
	}
	c = append(c, issuer.Issue("ann"))
	slices.Reverse(c)
	return c
}

// namesakes returns n self-signed certificates of one name, each with its own key.
func namesakes(t *testing.T, name string, n int) (c chain) {
	for range n {
		c = append(c, certtest.NewAuthority(t, name, nil))
	}
	return c
}

// crossSigned returns a chain whose n intermediate certificates all verify each other.
func crossSigned(t *testing.T, n int) (c chain) {
	key, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	for i := range n {
		c = append(c, certtest.SignKey(t, &x509.Certificate{
			Subject:               pkix.Name{CommonName: "ring"},
			DNSNames:              []string{fmt.Sprint("ring", i)}, // x509 takes equal names and keys for a loop
			IsCA:                  true,
			BasicConstraintsValid: true,
		}, key, nil))
	}
	return slices.Insert(c, 0, c[0].Issue("ann"))
}

func TestWhichChainsAreValid(t *testing.T) {
	root, stranger := certtest.NewAuthority(t, "root", nil), certtest.NewAuthority(t, "stranger", nil)
	between := certtest.NewAuthority(t, "between", root)
	ann, two := between.Issue("ann"), below(t, root, 2)
	expired := certtest.Sign(t, &x509.Certificate{NotAfter: time.Now().Add(-time.Minute)}, between)
	newKey, newRootKey := certtest.NewAuthority(t, "between", between), certtest.NewAuthority(t, "root", root)
	onlyServers := []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
	serversCA := certtest.Sign(t, &x509.Certificate{
		Subject: pkix.Name{CommonName: "servers"}, IsCA: true, BasicConstraintsValid: true, ExtKeyUsage: onlyServers,
	}, root)
	bundle, liars := namesakes(t, "unrelated", 60), namesakes(t, "between", 60)
	const valid, unknown, costly, usage = "", "unknown authority", "within 8 signatures", "incompatible key usage"
	for _, c := range []struct {
		what  string
		shown chain
		want  string
	}{
		{"a leaf", below(t, root, 0), valid},
		{"two intermediates and the root", append(below(t, root, 2), root), valid},
		{"intermediates in the wrong order", chain{two[0], two[2], two[1]}, valid},
		{"an intermediate many times", slices.Concat(two[:1], slices.Repeat(two[1:2], 20), two[2:]), valid},
		{"a missing intermediate", chain{ann}, unknown},
		{"the longest chain", below(t, root, maxSignatures), valid},
		{"one more", below(t, root, maxSignatures+1), costly},
		{"an intermediate's new key", chain{newKey.Issue("ann"), newKey, between, root}, valid},
		{"a bundle before the issuer", slices.Concat(chain{ann}, bundle, chain{between}), valid},
		{"a bundle and a root's new key", slices.Concat(chain{newRootKey.Issue("ann"), newRootKey}, bundle), valid},
		{"a bundle and the longest chain", slices.Concat(below(t, root, maxSignatures), bundle, chain{root}), valid},
		{"a stranger", append(below(t, stranger, 2), stranger), unknown},
		{"a stranger with a bundle", slices.Concat(below(t, stranger, 1), bundle), unknown},
		{"a namesake of the root", below(t, namesakes(t, "root", 1)[0], 0), unknown},
		{"issued by a client", chain{ann.Issue("boss"), ann, between}, unknown},
		{"expired, with false issuers", slices.Concat(chain{expired, between}, liars), "has expired"},
		{"for servers", chain{certtest.Sign(t, &x509.Certificate{ExtKeyUsage: onlyServers}, root)}, usage},
		{"from a CA for servers", chain{serversCA.Issue("ann"), serversCA}, usage},
		{"for any use", chain{certtest.Sign(t, &x509.Certificate{}, root)}, valid},
		{"sixty false issuers", slices.Concat(chain{ann}, liars), costly},
		{"sixty false issuers and the true one", slices.Concat(chain{ann}, liars, chain{between}), valid},
		{"false issuers before two true ones", slices.Concat(two[:1], namesakes(t, "level 1", 20), two[1:]), valid},
		{"two cross-signed", crossSigned(t, 2), unknown},
		{"three cross-signed", crossSigned(t, 3), costly},
	} {
		chains, err := verifyClient(c.shown.parsed(), root.Pool())
		if isValid := c.want == valid; (err == nil) != isValid || (len(chains) > 0) != isValid || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: got %d chains and %v, want %q", c.what, len(chains), err, c.want)
		}
	}
}

// Each path that x509 tries ends in a chain here, since the key of all intermediates is trusted.
func TestARingOfIssuersYieldsFewChains(t *testing.T) {
	ring := crossSigned(t, 60)
	chains, err := verifyClient(ring[:60].parsed(), ring[60].Pool())
	if err != nil || len(chains) > 1+maxSignatures {
		t.Errorf("got %d chains and %v, want at most %d", len(chains), err, 1+maxSignatures)
	}
}

func TestAnErrorKeepsLittleOfAClientsText(t *testing.T) {
	long := strings.Repeat("x\n", 5000)
	leaf := certtest.Sign(t, &x509.Certificate{Subject: pkix.Name{CommonName: long}}, namesakes(t, long, 1)[0])
	_, err := verifyClient(slices.Concat(chain{leaf}, namesakes(t, long, 1)).parsed(), x509.NewCertPool())
	if text := AsInvalid(err).Error(); len(text) > 5*maxClientText || strings.Contains(text, "\n") {
		t.Errorf("got %d bytes: %.300q", len(text), text)
	}
}
