package web

import (
	"crypto/tls"
	"fmt"
)

// readCertificate reads a certificate with its chain and its key, all in one file.
func readCertificate(file string) (*tls.Certificate, error) {
	if file == "" {
		return nil, nil
	}
	c, err := tls.LoadX509KeyPair(file, file)
	if err != nil {
		return nil, fmt.Errorf("web_certificate %s: %w", file, err)
	}
	return &c, nil
}
