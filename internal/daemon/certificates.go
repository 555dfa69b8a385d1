package daemon

import (
	"context"
	"crypto/x509"
	"errors"
	"time"

	"pen/cluster"
	"pen/internal/config"
	"pen/internal/node/acme"
	"pen/state"
)

// newCertificateManager creates the manager that orders the certificates of `acme` while leads reports
// true. keys are the cluster keys; a zero key is skipped.
func (d *daemon) newCertificateManager(leads func() bool, keys ...cluster.Key) *acme.Manager {
	c := acme.Config{
		State:     d.state,
		Leads:     leads,
		Commit:    d.commitCertificate,
		UserAgent: "pen/" + d.version,
		Transport: d.host.CA,
		Log:       d.log,
	}
	c.Stored = func() *state.Files { return d.revisions.WithFiles(d.state.View()).Files() }
	c.Allowed = func() acme.Allowed {
		d.change.Lock()
		defer d.change.Unlock()
		// This includes what a reload in progress allows, since its commit starts an order at once.
		l := d.proxyLocal()
		return acme.Allowed{Programs: l.Programs, Keys: l.Passwords}
	}
	for _, key := range keys {
		if key != (cluster.Key{}) {
			c.Secrets = append(c.Secrets, key.Derive("acme private keys", 32))
		}
	}
	return acme.New(c)
}

func (d *daemon) commitCertificate(ctx context.Context, op state.Op) error {
	r, err := d.committer.record(ctx, state.Command{
		Time: d.clock.At(time.Now()),
		By:   d.Author("acme"),
		Ops:  []state.Op{op},
	})
	if err := errors.Join(err, r.Err); err != nil {
		return err
	}
	d.configure()
	return nil
}

// ordersCertificates reports whether this node is the one that orders. With virtual addresses it
// waits until it holds them: before, the CA could not reach a challenge.
func (m *member) ordersCertificates() bool {
	return !m.self.Witness &&
		m.standing().verdict(jobCertificates) != refused &&
		(!m.owner.HasAddresses() || m.owner.Role().Holds())
}

// loadACMERoots reads the CAs for acme_server while their files are within reach. The system's are
// read even without `acme`, which a reload may add.
func (d *daemon) loadACMERoots(local *config.Local, v *state.View) {
	if local.Chroot != "" {
		_, _ = x509.SystemCertPool() // package x509 keeps them
	}
	_, _ = d.certificates.LoadRoots(v.Global.ACME.CAFile) // an order reports the error
}
