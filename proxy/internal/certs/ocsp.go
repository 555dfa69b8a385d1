package certs

import (
	"encoding/asn1"
	"errors"
	"fmt"

	"pen/proxy/internal/files"
)

// readOCSP reads an OCSP response.
func readOCSP(name string) ([]byte, error) {
	b, err := files.Read(name, maxOCSP)
	if err != nil {
		return nil, err
	}
	if err := checkOCSP(b); err != nil {
		return nil, fmt.Errorf("OCSP response %s: %w", name, err)
	}
	return b, nil
}

// checkOCSP checks only the envelope of an OCSP response (RFC 6960, 4.2.1): that it parses and has
// the status "successful". The client verifies the content.
func checkOCSP(b []byte) error {
	var response struct {
		Status asn1.Enumerated
		Bytes  asn1.RawValue `asn1:"optional,explicit,tag:0"`
	}
	rest, err := asn1.Unmarshal(b, &response)
	switch {
	case err != nil || len(rest) > 0:
		return errors.New("is not a DER-encoded OCSP response")
	case response.Status != 0:
		return fmt.Errorf("OCSP responder error %d", response.Status)
	}
	return nil
}
