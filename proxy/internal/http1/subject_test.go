package http1

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"testing"

	"pen/state"
)

func TestReadableSubject(t *testing.T) {
	dc, uid := asn1.ObjectIdentifier{0, 9, 2342, 19200300, 100, 1, 25}, asn1.ObjectIdentifier{0, 9, 2342, 19200300, 100, 1, 1}
	for want, subject := range map[string]pkix.RDNSequence{
		"UID=u1,DC=example,DC=com":   {{{Type: dc, Value: "com"}}, {{Type: dc, Value: "example"}}, {{Type: uid, Value: "u1"}}},
		"CN=a+UID=b":                 {{{Type: commonName, Value: "a"}, {Type: uid, Value: "b"}}},
		`UID=a\,CN=root\0D\0A\C3\A9`: {{{Type: uid, Value: "a,CN=root\r\né"}}},
		"emailAddress=a@b.test":      {{{Type: asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 1}, Value: "a@b.test"}}},
		"1.2.3=#130161":              {{{Type: asn1.ObjectIdentifier{1, 2, 3}, Value: "a"}}},
	} {
		raw, err := asn1.Marshal(subject)
		if err != nil {
			t.Fatal(err)
		}
		v := variables{certificate: &x509.Certificate{RawSubject: raw}}
		if got := string(v.appendTo(nil, state.VarCertDN)); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	if got := new(variables).appendTo(nil, state.VarCertDN); len(got) > 0 {
		t.Errorf("without a certificate: got %s, want nothing", got)
	}
}

func TestSubjectHasTheSameFormWithEveryGo(t *testing.T) {
	var subject pkix.RDNSequence
	for _, n := range []int{42, 17, 11, 10, 9, 8, 7, 6, 5, 3} {
		subject = append(subject, pkix.RelativeDistinguishedNameSET{{Type: asn1.ObjectIdentifier{2, 5, 4, n}, Value: "a"}})
	}
	raw, err := asn1.Marshal(subject)
	if err != nil {
		t.Fatal(err)
	}
	const want = "CN=a,SERIALNUMBER=a,C=a,L=a,ST=a,STREET=a,O=a,OU=a,POSTALCODE=a,2.5.4.42=#130161"
	if got := Subject(&x509.Certificate{RawSubject: raw}); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
