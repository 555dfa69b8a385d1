package web

import (
	"crypto/tls"
	"errors"
	"fmt"
	"os"
)

// maxCertificateFile is the size limit of web_certificate, in bytes.
const maxCertificateFile = 4 << 20

// readCertificate reads a certificate with its chain and its key, all in one file.
func readCertificate(file string) (*tls.Certificate, error) {
	if file == "" {
		return nil, nil
	}
	c, err := loadKeyPair(file)
	if err != nil {
		return nil, fmt.Errorf("web_certificate %s: %w", file, err)
	}
	return &c, nil
}

// loadKeyPair is tls.LoadX509KeyPair for one file, which must not be able to block or use up the memory.
func loadKeyPair(file string) (tls.Certificate, error) {
	switch info, err := os.Stat(file); {
	case err != nil:
		return tls.Certificate{}, err
	case !info.Mode().IsRegular():
		return tls.Certificate{}, errors.New("is not a regular file")
	case info.Size() > maxCertificateFile:
		return tls.Certificate{}, fmt.Errorf("is longer than %d bytes", maxCertificateFile)
	}
	return tls.LoadX509KeyPair(file, file)
}
