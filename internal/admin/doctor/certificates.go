package doctor

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"pen/internal/admin/facts"
	"pen/proxy"
)

// renewalTime is how long before expiry a certificate should have been renewed: 14 days, or a third
// of its lifetime if that is shorter.
func renewalTime(c *x509.Certificate) time.Duration {
	return min(14*24*time.Hour, c.NotAfter.Sub(c.NotBefore)/3)
}

// certificateProblems finds certificates that cannot be loaded, have expired or expire soon.
func certificateProblems(m *machine) (all []facts.Problem, err error) {
	var files []string
	if m.local.Web != "" && m.local.WebCert != "" {
		files = append(files, m.local.WebCert)
	}
	unusable := map[string]error{}
	for _, s := range m.view.Services {
		maps.Copy(unusable, proxy.UnusableCertificates(s))
		files = append(files, proxy.CertificateFiles(s)...)
		if s.TLS.SNIPath != "" {
			named, _ := filepath.Glob(filepath.Join(s.TLS.SNIPath, "*.crt"))
			files = append(files, named...)
		}
	}
	slices.Sort(files)
	var errs []error
	for _, name := range slices.Compact(files) {
		if err := unusable[name]; err != nil {
			all = append(all, facts.Problem{
				Text: err.Error(),
				Why:  "pen cannot load this certificate, so its clients get an older one or that of another name",
				Fix:  "repair or replace " + name + ", then penctl reload",
			})
			continue
		}
		cert, err := firstCertificate(name)
		if err != nil {
			if !errors.Is(err, fs.ErrPermission) { // reported by unreadableFiles
				errs = append(errs, err)
			}
			continue
		}
		if left := time.Until(cert.NotAfter); left < renewalTime(cert) {
			all = append(all, facts.Problem{
				Text: fmt.Sprintf("the certificate in %s %s", name, endText(left)),
				Why:  "browsers refuse a service whose certificate has expired",
				Fix:  "renew it (certbot renew), then penctl reload",
				File: name, Expires: cert.NotAfter.Unix(),
			})
		}
	}
	return all, errors.Join(errs...)
}

func endText(left time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case left < 0:
		return fmt.Sprintf("expired %d days ago", -left/day)
	case left < 2*day:
		return fmt.Sprintf("expires in %d hours", left/time.Hour)
	}
	return fmt.Sprintf("expires in %d days", left/day)
}

// firstCertificate returns the leaf certificate of a file; the rest is the chain.
func firstCertificate(name string) (*x509.Certificate, error) {
	text, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	for {
		block, rest := pem.Decode(text)
		if block == nil {
			return nil, fmt.Errorf("%s: no certificate", name)
		}
		if text = rest; block.Type != "CERTIFICATE" {
			continue
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		return c, nil
	}
}
