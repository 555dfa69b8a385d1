package certs

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"io"
	"math/big"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"pen/proxy/internal/certs/certtest"
	"pen/state"
)

// inEachMode runs a test in virtual time, for both versions of TLS and both ways of asking clients.
func inEachMode(t *testing.T, test func(*testing.T, *returningClient)) {
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		for _, mode := range []state.ClientCertificate{state.ClientCertificateRequest, state.ClientCertificateRequired} {
			t.Run(fmt.Sprint(tls.VersionName(version), " ", mode), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					s := newServer(t)
					s.text(state.OptTLSCAFile, certtest.WriteFile(t, s.dir, "ca.pem", s.root.PEM()))
					s.set(state.OptTLSClient, state.Int(int(mode)))
					test(t, &returningClient{server: s, version: version, mode: mode})
				})
			})
		}
	}
}

// returningClient offers its latest ticket, even after a failed handshake.
type returningClient struct {
	*server
	version uint16
	mode    state.ClientCertificate
	session *tls.ClientSessionState
	pair    tls.Certificate
	cas     [][]byte // the names that the server has sent as acceptable
}

func (c *returningClient) Get(string) (*tls.ClientSessionState, bool) {
	return c.session, c.session != nil
}

func (c *returningClient) Put(_ string, s *tls.ClientSessionState) {
	if s != nil {
		c.session = s
	}
}

func (c *returningClient) show(shown ...*certtest.Cert) {
	c.pair = shown[0].Pair()
	for _, cert := range shown[1:] {
		c.pair.Certificate = append(c.pair.Certificate, cert.X509.Raw)
	}
}

// want makes a handshake, whose outcome is "full", "resumed", or the server's error.
func (c *returningClient) want(what, want string) {
	c.t.Helper()
	cfg := c.client()
	cfg.MaxVersion = c.version
	cfg.ClientSessionCache = c
	cfg.GetClientCertificate = func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		c.cas = request.AcceptableCAs
		return &c.pair, nil
	}
	conn, _ := c.try(cfg)
	conn.CloseWrite()
	io.ReadAll(conn) // a client of TLS 1.3 gets its ticket only now
	got := "full"
	switch {
	case c.err != nil:
		got = c.err.Error()
	case conn.ConnectionState().DidResume:
		got = "resumed"
	}
	if !strings.Contains(got, want) {
		c.t.Errorf("%s: got %q, want %q", what, got, want)
	}
}

// intermediate returns a CA below the server's own. Those with the same key can replace each other.
func (c *returningClient) intermediate(key *ecdsa.PrivateKey, lasts time.Duration) *certtest.Cert {
	return certtest.SignKey(c.t, &x509.Certificate{
		Subject: pkix.Name{CommonName: "between"}, IsCA: true, BasicConstraintsValid: true, NotAfter: time.Now().Add(lasts),
	}, key, c.root)
}

func newKey() *ecdsa.PrivateKey {
	key, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	return key
}

func TestOnlyRequestAdmitsAClientWithoutACertificate(t *testing.T) {
	inEachMode(t, func(t *testing.T, c *returningClient) {
		c.show(certtest.NewAuthority(t, "root", nil).Issue("eve"))
		c.want("a stranger", "unknown authority")
		c.want("the stranger again", "unknown authority")
		if !slices.EqualFunc(c.cas, [][]byte{c.root.X509.RawSubject}, slices.Equal) {
			t.Errorf("got the acceptable CAs %q, want the root", c.cas)
		}
		c.pair = tls.Certificate{}
		if c.mode == state.ClientCertificateRequired {
			c.want("none", "didn't provide a certificate")
			if invalid := AsInvalid(c.err); invalid != nil {
				t.Errorf("no certificate counts as an invalid one: %v", invalid)
			}
			return
		}
		c.want("none", "full")
		c.want("none again", "resumed")
	})
}

func TestASessionEndsWhenItsChainExpires(t *testing.T) {
	inEachMode(t, func(_ *testing.T, c *returningClient) {
		key := newKey()
		short := c.intermediate(key, 10*time.Minute)
		ann := short.Issue("ann")
		c.show(ann, short)
		c.want("at first", "full")
		time.Sleep(9 * time.Minute)
		c.want("before the end", "resumed")
		c.want("with the ticket of a resumed session", "resumed")
		time.Sleep(2 * time.Minute)
		c.want("after the end", "has expired")
		c.show(ann, c.intermediate(key, 10*time.Minute))
		c.want("with a renewed intermediate", "full")
	})
}

func TestASessionLastsAsLongAsItsBestChain(t *testing.T) {
	inEachMode(t, func(_ *testing.T, c *returningClient) {
		key := newKey()
		long := c.intermediate(key, time.Hour)
		ann := certtest.Sign(c.t, &x509.Certificate{NotAfter: time.Now().Add(20 * time.Minute)}, long)
		c.show(ann, long, c.intermediate(key, time.Minute))
		c.want("at first", "full")
		time.Sleep(19 * time.Minute)
		c.want("after one intermediate's end", "resumed")
		time.Sleep(2 * time.Minute)
		c.want("after the leaf's end", "has expired")
		c.show(long.Issue("ann"), long)
		c.want("with a renewed leaf", "full")
	})
}

func TestAResumedSessionMeetsNewListsAndCAs(t *testing.T) {
	inEachMode(t, func(t *testing.T, c *returningClient) {
		between := c.intermediate(newKey(), time.Hour)
		c.text(state.OptTLSCRLFile, certtest.WriteFile(t, c.dir, "list.pem", c.root.CRL(1)))
		replace := func(file string, content []byte) {
			certtest.WriteFile(t, c.dir, file, content)
			c.RefreshTrust()
		}
		c.show(between.Issue("ann"), between)
		c.want("at first", "full")
		replace("list.pem", c.root.CRL(2, c.root.Issue("bob")))
		c.want("another client is revoked", "resumed")
		replace("list.pem", c.root.CRL(3, between))
		c.want("its CA is revoked", "revoked")
		c.want("with the ticket of the refused handshake", "revoked")
		replace("list.pem", c.root.CRL(4))
		c.want("no longer revoked", "resumed")
		replace("ca.pem", certtest.NewAuthority(t, "others", nil).PEM())
		c.want("its CA is removed", "unknown authority")
	})
}

// A node may leave the verification to package tls. Its tickets have chains, but no time of expiry.
func TestTicketsOfANodeThatVerifiesByPackageTLS(t *testing.T) {
	inEachMode(t, func(_ *testing.T, c *returningClient) {
		own, other := c.Config, c.listed().all[0].loaded.Load().config
		between := c.intermediate(newKey(), 10*time.Minute)
		c.show(between.Issue("ann"), between)
		c.want("at this node", "full")
		c.Config = other
		c.want("then at the other", "full")
		theirs := c.session
		c.Config = own
		c.want("back at this node", "resumed")
		time.Sleep(11 * time.Minute)
		c.session = theirs
		c.want("with their ticket after the chain's end", "has expired")
		c.want("with the ticket of that handshake", "has expired")
	})
}

func TestAnUnusableCertificateCountsAsInvalid(t *testing.T) {
	inEachMode(t, func(t *testing.T, c *returningClient) {
		ann := c.root.Issue("ann")
		withKey := func(key any) []byte {
			der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{NotAfter: ann.X509.NotAfter}, c.root.X509, key, c.root.Pair().PrivateKey)
			if err != nil {
				t.Fatal(err)
			}
			return der
		}
		huge := &rsa.PublicKey{N: new(big.Int).Lsh(big.NewInt(1), 9000), E: 3}
		const ecPublicKey, unknownKey = "\x2a\x86\x48\xce\x3d\x02\x01", "\x2a\x86\x48\xce\x3d\x02\x09"
		for want, der := range map[string][]byte{
			"failed to parse":        []byte("text"),
			"larger than":            withKey(huge),
			"invalid signature":      withKey(newKey().Public()),
			"unsupported public key": []byte(strings.Replace(string(ann.X509.Raw), ecPublicKey, unknownKey, 1)),
		} {
			c.show(ann)
			c.pair.Certificate[0] = der
			c.want(want, want)
			if AsInvalid(c.err) == nil {
				t.Errorf("%v is not taken for an invalid certificate", c.err)
			}
		}
	})
	for _, err := range []error{nil, io.EOF, ErrRevoked, errors.New("tls: no cipher suite")} {
		if invalid := AsInvalid(err); invalid != nil {
			t.Errorf("%v: got %v, want nil", err, invalid)
		}
	}
}
