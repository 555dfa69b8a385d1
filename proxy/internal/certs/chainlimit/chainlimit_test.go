package chainlimit

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"pen/proxy/internal/certs/certtest"
)

func TestThisReleaseOfGoIsReviewed(t *testing.T) {
	if !isReviewed {
		t.Error("a client's chain can stall an event loop; see reviewed.go")
	}
}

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

// authorities returns n self-signed certificates of one name, each with its own key.
func authorities(t *testing.T, name string, n int) (c chain) {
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

// outcome returns "valid", or the alert that a client gets.
func outcome(t *testing.T, version uint16, roots *x509.CertPool, c chain, isLimited bool) string {
	t.Helper()
	pair := c[0].Pair()
	for _, cert := range c[1:] {
		pair.Certificate = append(pair.Certificate, cert.X509.Raw)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	client := make(chan error)
	go func() {
		conn, err := tls.Dial("tcp", listener.Addr().String(), &tls.Config{
			InsecureSkipVerify:   true,
			MaxVersion:           version,
			GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil },
		})
		if err == nil {
			_, err = conn.Read(make([]byte, 1))
			conn.Close()
		}
		client <- err
	}()
	bare, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer bare.Close()
	cfg := &tls.Config{
		Certificates: []tls.Certificate{certtest.NewAuthority(t, "server", nil).Pair()},
		ClientAuth:   tls.RequireAndVerifyClientCert,
		ClientCAs:    roots,
	}
	server, before := tls.Server(bare, cfg), roots.Clone()
	if isLimited {
		Apply(cfg, server)
	}
	_, refusal := server.Write([]byte{0})
	if !roots.Equal(before) || (refusal == nil && !cfg.ClientCAs.Equal(before)) {
		t.Error("roots without a key are left in a pool")
	}
	if err := <-client; err != nil {
		return strings.TrimPrefix(err.Error(), "remote error: tls: ")
	}
	return "valid"
}

func TestOnlyACostlyChainIsCutShort(t *testing.T) {
	root, stranger := certtest.NewAuthority(t, "root", nil), certtest.NewAuthority(t, "stranger", nil)
	between := certtest.NewAuthority(t, "between", root)
	ann := between.Issue("ann")
	expired := certtest.Sign(t, &x509.Certificate{NotAfter: time.Now().Add(-time.Minute)}, between)
	newKey, newRootKey := certtest.NewAuthority(t, "between", between), certtest.NewAuthority(t, "root", root)
	bundle := authorities(t, "unrelated", 60) // fills more than one record
	const valid, unknown, bad = "valid", "unknown certificate authority", "bad certificate"
	for _, c := range []struct {
		what            string
		shown           chain
		unlimited, want string
	}{
		{"a leaf", below(t, root, 0), valid, valid},
		{"two intermediates and the root", append(below(t, root, 2), root), valid, valid},
		{"the longest chain", below(t, root, maxChecks), valid, valid},
		{"one more", below(t, root, maxChecks+1), valid, bad},
		{"an intermediate's new key", chain{newKey.Issue("ann"), newKey, between, root}, valid, valid},
		{"a bundle before the issuer", slices.Concat(chain{ann}, bundle, chain{between}), valid, valid},
		{"a bundle and a root's new key", slices.Concat(chain{newRootKey.Issue("ann"), newRootKey}, bundle), valid, valid},
		{"a bundle and the last check", slices.Concat(below(t, root, maxChecks-1), bundle), valid, valid},
		{"a bundle and one check more", slices.Concat(below(t, root, maxChecks), bundle), valid, bad},
		{"a stranger", append(below(t, stranger, 2), stranger), unknown, unknown},
		{"a stranger with a bundle", slices.Concat(below(t, stranger, 1), bundle), unknown, unknown},
		{"expired, with a bundle", slices.Concat(chain{expired, between}, bundle), "expired certificate", "expired certificate"},
		{"sixty false issuers", slices.Concat(chain{ann}, authorities(t, "between", 60)), unknown, bad},
		{"sixty false issuers and the true one", slices.Concat(chain{ann}, authorities(t, "between", 60), chain{between}), valid, valid},
		{"two cross-signed", crossSigned(t, 2), unknown, unknown},
		{"three cross-signed", crossSigned(t, 3), unknown, bad},
	} {
		for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
			for isLimited, want := range map[bool]string{false: c.unlimited, true: c.want} {
				if got := outcome(t, version, root.Pool(), c.shown, isLimited); got != want {
					t.Errorf("%s, %s, limited %t: got %q, want %q", c.what, tls.VersionName(version), isLimited, got, want)
				}
			}
		}
	}
}

func TestACheapChainGetsTheRootsThemselves(t *testing.T) {
	root := certtest.NewAuthority(t, "root", nil)
	roots := root.Pool()
	four := below(t, root, 4)
	twin := func() *certtest.Cert { return certtest.NewAuthority(t, four[1].X509.Subject.CommonName, four[2]) }
	for _, c := range []struct {
		what  string
		shown chain
		want  bool
	}{
		{"the longest chain", below(t, root, maxChecks), true},
		{"one more", below(t, root, maxChecks+1), false},
		{"two paths of four", slices.Concat(four, chain{twin()}), true},
		{"three of them", slices.Concat(four, chain{twin(), twin()}), false},
		{"the costliest short chain", crossSigned(t, maxShort-1), true},
		{"one more of these", crossSigned(t, maxShort), false},
	} {
		if got := Roots(roots, c.shown.parsed()) == roots; got != c.want {
			t.Errorf("%s: got %t, want %t", c.what, got, c.want)
		}
	}
}

// A client chooses how its messages are cut into records, and so when the buffer slides or grows.
func FuzzTheLastMessageIsStillInTheBuffer(f *testing.F) {
	f.Add([]byte{10, 3, 200, 7, 0, 255, 64, 1, 255, 255, 4, 90})
	f.Fuzz(func(t *testing.T, sizes []byte) {
		var b bytes.Buffer
		for pair := range slices.Chunk(sizes, 2) {
			message, record := int(pair[0])+1, int(pair[len(pair)-1])+1
			for b.Len() < message {
				piece := make([]byte, record)
				rand.Read(piece)
				b.Write(piece)
			}
			want := b.Next(message)
			if got := alreadyRead(b); !bytes.HasSuffix(got, want) {
				t.Fatalf("got %x, want it to end with %x", got, want)
			}
		}
	})
}

func FuzzCertificatesIn(f *testing.F) {
	f.Add([]byte{0, 0, 4, 0, 0, 1, 'a'})
	f.Add([]byte{0, 0, 0, 8, 0, 0, 1, 'a', 0, 2, 'x', 'y'})
	f.Fuzz(func(t *testing.T, body []byte) {
		for _, der := range certificatesIn(typeCertificate, body) {
			if !bytes.Contains(body, der) {
				t.Errorf("got %x, which is not in %x", der, body)
			}
		}
	})
}

func TestExtensionsOfAnEntryHideNoCertificate(t *testing.T) {
	body := []byte{0, 0, 0, 14, 0, 0, 1, 'a', 0, 2, 'x', 'y', 0, 0, 1, 'b', 0, 0}
	if got := fmt.Sprintf("%s", certificatesIn(typeCertificate, body)); got != "[a b]" {
		t.Errorf("got %s, want [a b]", got)
	}
	if got := certificatesIn(typeCertificate+1, body); got != nil {
		t.Errorf("another message: got %s, want none", got)
	}
}
