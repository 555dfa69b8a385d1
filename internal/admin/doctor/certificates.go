package doctor

import (
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"time"

	"pen/internal/admin/facts"
	"pen/proxy"
	"pen/state"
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
		files = append(files, proxy.AllCertificateFiles(s)...)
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
		cert, err := proxy.ReadLeaf(m.view.Files(), name)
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
				Fix:  "renew it (certbot renew), then " + loadCommand(name),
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

// loadCommand returns the command that puts a new version of a file in force.
func loadCommand(file string) string {
	if name, stored := strings.CutPrefix(file, state.StoredPrefix); stored {
		return "penctl replace " + name + "=FILE, and name the new key too if it has its own file; for certbot: penctl replace /etc/letsencrypt/live/NAME"
	}
	return "penctl reload"
}
