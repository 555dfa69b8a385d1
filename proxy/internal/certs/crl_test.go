package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"log/slog"
	"math/big"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
	"weak"

	"pen/proxy/internal/certs/certtest"
	"pen/state"
	"pen/test/lib/tier"
)

func revokes(r *Revocations, c *certtest.Cert) bool {
	return r.Revokes([][]*x509.Certificate{{c.X509}})
}

func asDER(text []byte) []byte {
	b, _ := pem.Decode(text)
	return b.Bytes
}

func trusting(all ...*certtest.Cert) (cas []caCert) {
	for _, c := range all {
		cas = append(cas, caCert{Certificate: c.X509})
	}
	return cas
}

func TestRevocationLists(t *testing.T) {
	a, twin := certtest.NewAuthority(t, "a", nil), certtest.NewAuthority(t, "a", nil)
	middle := certtest.NewAuthority(t, "middle", a)
	low := certtest.NewAuthority(t, "low", middle)
	ann, bob, eve := a.Issue("ann"), twin.Issue("bob"), low.Issue("eve")
	ofAnn, ofBob := a.CRL(1, ann), twin.CRL(1, bob)
	inUTF8 := *a
	inUTF8.X509 = new(*a.X509)
	inUTF8.X509.RawSubject = bytes.Replace(a.X509.RawSubject, []byte{asn1.TagPrintableString, 1, 'a'}, []byte{asn1.TagUTF8String, 1, 'A'}, 1)
	forged := asDER(ofAnn)
	forged[len(forged)-1]++
	delta := a.SignCRL(&x509.RevocationList{Number: big.NewInt(2), ExtraExtensions: []pkix.Extension{{Id: deltaCRLIndicator, Value: []byte{2, 1, 1}}}})
	for name, c := range map[string]struct {
		file         []byte
		revoked, err string
	}{
		"no entries":             {file: a.CRL(1)},
		"two CAs":                {file: slices.Concat(ofAnn, a.PEM(), ofBob), revoked: "ann bob"},
		"two CAs in DER":         {file: slices.Concat(asDER(ofAnn), asDER(ofBob)), revoked: "ann bob"},
		"from Windows":           {file: []byte(byteOrderMark + strings.ReplaceAll(string(ofAnn), "\n", "\r\n")), revoked: "ann"},
		"serial of another CA":   {file: a.CRL(1, eve)},
		"beside its own list":    {file: slices.Concat(a.CRL(1, bob), twin.CRL(1)), revoked: "bob"},
		"a CA's other key":       {file: a.CRL(1, bob), revoked: "bob"},
		"another string type":    {file: inUTF8.CRL(1, ann), revoked: "ann"},
		"a CA above the issuer":  {file: a.CRL(1, middle), revoked: "eve"},
		"two lists of one CA":    {file: slices.Concat(ofAnn, a.CRL(2, middle)), revoked: "ann eve"},
		"empty":                  {err: "has no revocation list"},
		"a certificate":          {file: a.PEM(), err: "has no revocation list"},
		"truncated":              {file: slices.Concat(ofAnn, ofBob[:100]), err: "truncated"},
		"truncated DER":          {file: slices.Concat(asDER(ofAnn), asDER(ofBob)[:100]), err: "list 2 is truncated"},
		"without its first line": {file: slices.Concat(ofAnn, ofBob[10:]), err: "no beginning"},
		"PEM and DER":            {file: slices.Concat(ofAnn, asDER(ofBob)), err: "neither"},
		"forged":                 {file: forged, err: "no valid signature"},
		"unknown CA":             {file: certtest.NewAuthority(t, "b", nil).CRL(1), err: `"CN=b": its CA is unknown`},
		"delta":                  {file: delta, err: "delta"},
	} {
		r, err := newRevocations("crl", c.file, trusting(low, middle, a, twin))
		if (err != nil) != (c.err != "") || err != nil && !strings.Contains(err.Error(), c.err) {
			t.Errorf("%s: got error %v, want %q", name, err, c.err)
		}
		for _, client := range []*certtest.Cert{ann, bob, eve} {
			if who := client.X509.Subject.CommonName; revokes(r, client) != strings.Contains(c.revoked, who) {
				t.Errorf("%s: %s is revoked: %v, want only %q", name, who, revokes(r, client), c.revoked)
			}
		}
	}
}

func TestARebuiltCAMayRepeatARevokedSerialNumber(t *testing.T) {
	former, rebuilt := certtest.NewAuthority(t, "a", nil), certtest.NewAuthority(t, "a", nil)
	bob := rebuilt.Issue("bob").X509
	random := *bob
	random.SerialNumber = new(big.Int).Lsh(big.NewInt(1), 100)
	for name, c := range map[string]struct {
		client *x509.Certificate
		by     *certtest.Cert
		after  time.Duration // from the certificate's start to its revocation
		want   bool
	}{
		"a newer certificate":     {bob, former, -time.Second, false},
		"one of the same second":  {bob, former, 0, true},
		"a random serial number":  {&random, former, -time.Hour, true},
		"the list of its own key": {bob, rebuilt, -time.Hour, true},
	} {
		file := c.by.SignCRL(&x509.RevocationList{
			Number: big.NewInt(1),
			RevokedCertificateEntries: []x509.RevocationListEntry{
				{SerialNumber: c.client.SerialNumber, RevocationTime: c.client.NotBefore.Add(c.after)},
			},
		})
		own, err := newRevocations("crl", file, trusting(former, rebuilt))
		if err != nil {
			t.Fatal(err)
		}
		handedOver, err := ImportRevocations(ExportRevocations([]*Revocations{own}))
		if err != nil || own.has(c.client) != c.want || handedOver.has(c.client) != c.want {
			t.Errorf("%s: revoked %t, and %t in another process (%v); want %t", name, own.has(c.client), handedOver.has(c.client), err, c.want)
		}
	}
}

func TestRevocationListsOfOpenSSL(t *testing.T) {
	tier.NeedProgram(t, "openssl")
	ca := certtest.NewAuthority(t, "root", nil)
	ann, bob := ca.Issue("ann"), ca.Issue("bob")
	for version, more := range []string{"", "crlnumber = number\n"} {
		dir := t.TempDir()
		config := "[ca]\ndefault_ca = own\n[own]\ndatabase = index\ncertificate = ca\nprivate_key = ca\ndefault_md = sha256\ndefault_crl_days = 1\n" + more
		for name, content := range map[string][]byte{"ca": ca.Both(), "ann": ann.PEM(), "index": nil, "number": []byte("01\n"), "config": []byte(config)} {
			certtest.WriteFile(t, dir, name, content)
		}
		for _, args := range []string{"ca -config config -revoke ann", "ca -config config -gencrl -out pem", "crl -in pem -outform der -out der", "crl -in pem -text -out text"} {
			cmd := exec.Command("openssl", strings.Fields(args)...)
			cmd.Dir = dir
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Fatalf("openssl %s: %v\n%s", args, err, out)
			}
		}
		for _, form := range []string{"pem", "der", "text"} {
			data, _ := os.ReadFile(filepath.Join(dir, form))
			if r, err := newRevocations(form, data, trusting(ca)); err != nil || !revokes(r, ann) || revokes(r, bob) {
				t.Errorf("version %d as %s: error %v, ann revoked: %v, bob: %v", version+1, form, err, revokes(r, ann), revokes(r, bob))
			}
		}
	}
}

func TestALongListStaysInForce(t *testing.T) {
	ca, dir := certtest.NewAuthority(t, "root", nil), t.TempDir()
	ann, bob, past := ca.Issue("ann"), ca.Issue("bob"), time.Now().Add(-time.Hour)
	long := &x509.RevocationList{Number: big.NewInt(2), ThisUpdate: past, NextUpdate: past}
	for i := range int64(100_000) { // the last is ann's
		serial := new(big.Int).Add(ann.X509.SerialNumber, big.NewInt((99_999-i)<<40))
		long.RevokedCertificateEntries = append(long.RevokedCertificateEntries, x509.RevocationListEntry{SerialNumber: serial, RevocationTime: past})
	}
	sv := &state.Service{TLS: state.TLS{
		Certificate: certtest.WriteFile(t, dir, "site", ca.Issue("site").Both()), CAFile: certtest.WriteFile(t, dir, "ca", ca.PEM()),
		CRLFile: certtest.WriteFile(t, dir, "crl", ca.CRL(1)), Client: state.ClientCertificateRequired,
	}}
	log := slog.New(slog.DiscardHandler)
	store, err := New(log, sv, &Tickets{}, nil)
	if err != nil {
		t.Fatal(err)
	}
	check := func(when string, failed bool) {
		store.RefreshTrust()
		if r := store.Revocations(); !revokes(r, ann) || revokes(r, bob) || len(r.Outdated(time.Now())) != 1 || (r.Err != nil) != failed {
			t.Errorf("%s: ann revoked: %v, bob: %v, %v, error %v", when, revokes(r, ann), revokes(r, bob), r.Outdated(time.Now()), r.Err)
		}
	}
	certtest.WriteFile(t, dir, "crl", ca.SignCRL(long))
	check("outdated", false)
	certtest.WriteFile(t, dir, "crl", ca.CRL(3)[:100])
	check("damaged", true)
	if faults := Inspect(sv); len(faults) != 1 || faults[0].Option != state.OptTLSCRLFile {
		t.Errorf("Inspect = %v, want a fault of ssl_crl_file", faults)
	}
	os.Remove(sv.TLS.CRLFile)
	if store, err = New(log, sv, &Tickets{}, store); err != nil {
		t.Fatal(err)
	}
	check("out of reach", true)
}

func TestSwapCRLKeepsTheRestOfTheFile(t *testing.T) {
	a, b := certtest.NewAuthority(t, "a", nil), certtest.NewAuthority(t, "b", nil)
	a1, a2, b1 := a.CRL(1), a.CRL(2), b.CRL(1)
	got := SwapCRL(slices.Concat(a1, a.PEM(), b1), state.CRL{Lists: asDER(a1)}, state.CRL{Lists: asDER(a2)})
	if !bytes.Equal(got, slices.Concat(a.PEM(), a2, b1)) && !bytes.Equal(got, slices.Concat(a.PEM(), b1, a2)) {
		t.Errorf("got\n%s\nwant the certificate and the newest list of each CA", got)
	}
}

func TestAConnectionDoesNotKeepItsRevision(t *testing.T) {
	ca := certtest.NewAuthority(t, "root", nil)
	sv := &state.Service{Files: &state.Files{Data: map[string][]byte{"ca": ca.Both(), "crl": ca.CRL(1)}}}
	sv.TLS = state.TLS{Certificate: "stored:ca", CAFile: "stored:ca", CRLFile: "stored:crl", Client: state.ClientCertificateRequest}
	store, err := New(slog.New(slog.DiscardHandler), sv, &Tickets{}, nil)
	if err != nil {
		t.Fatal(err)
	}
	config, err := store.configForClient(&tls.ClientHelloInfo{})
	if err != nil {
		t.Fatal(err)
	}
	config.VerifyConnection(tls.ConnectionState{})
	revision := weak.Make(sv.Files)
	sv.Files = nil
	if runtime.GC(); revision.Value() != nil {
		t.Error("the revision is still in memory")
	}
	runtime.KeepAlive(config)
}

// Whatever is done to a file, it is refused or it revokes the same clients.
func FuzzRevocationLists(f *testing.F) {
	ca := certtest.NewAuthority(f, "root", nil)
	ann, bob := ca.Issue("ann"), ca.Issue("bob")
	list := ca.CRL(1, ann)
	read := CRLReader(&state.Files{Data: map[string][]byte{"ca": pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: trusting(ca)[0].Raw})}})
	newer := read(ca.CRL(2, bob))
	if len(newer) != 1 {
		f.Fatalf("found %d lists, want 1", len(newer))
	}
	f.Add([]byte{}, uint16(0), uint16(0))
	f.Add(asDER(list), uint16(0), uint16(1000))
	f.Add([]byte("\r\n"), uint16(24), uint16(1))
	f.Fuzz(func(t *testing.T, insert []byte, at, drop uint16) {
		for _, good := range [][]byte{list, asDER(list)} {
			from := min(int(at), len(good))
			file := slices.Concat(good[:from], insert, good[min(from+int(drop), len(good)):])
			kept := read(file)
			r, err := newRevocations("crl", file, trusting(ca))
			if err != nil {
				continue
			}
			if !revokes(r, ann) || revokes(r, bob) {
				t.Errorf("%q is accepted, and revokes other clients", file)
			}
			for id, crl := range newer {
				if r, err := newRevocations("crl", SwapCRL(file, kept[id], crl), trusting(ca)); err != nil || revokes(r, ann) || !revokes(r, bob) {
					t.Errorf("%q does not give way to a newer list: %v", file, err)
				}
			}
		}
	})
}
