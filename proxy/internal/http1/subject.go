package http1

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"slices"
	"strings"
)

// attributeNames has OpenSSL's names for common attributes that package pkix writes in hexadecimal.
// Servers compare subjects, so another entry would break them.
var attributeNames = map[string]string{
	"0.9.2342.19200300.100.1.1":  "UID",
	"0.9.2342.19200300.100.1.25": "DC",
	"1.2.840.113549.1.9.1":       "emailAddress",
	"2.5.4.4":                    "SN",
	"2.5.4.12":                   "title",
	"2.5.4.42":                   "GN",
}

var commonName = asn1.ObjectIdentifier{2, 5, 4, 3}

// readableSubject returns the subject as in RFC 4514, with attributeNames.
func readableSubject(c *x509.Certificate) string {
	var subject pkix.RDNSequence // c.Subject has lost the order
	if _, err := asn1.Unmarshal(c.RawSubject, &subject); err != nil {
		return c.Subject.String()
	}
	var names []string
	for _, set := range slices.Backward(subject) {
		var attributes []string
		for _, a := range set {
			attributes = append(attributes, readableAttribute(a))
		}
		names = append(names, strings.Join(attributes, "+"))
	}
	return strings.Join(names, ",")
}

func readableAttribute(a pkix.AttributeTypeAndValue) string {
	name, known := attributeNames[a.Type.String()]
	if !known {
		return pkix.RDNSequence{{a}}.String()
	}
	a.Type = commonName // so that pkix escapes the value as text
	return name + strings.TrimPrefix(pkix.RDNSequence{{a}}.String(), "CN")
}
