package daemon

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"pen/internal/config"
	"pen/proxy"
	"pen/state"
)

// A private key is usually readable by root only. After dropping privileges or entering the chroot,
// the process can not read it again. It then keeps the certificate it has, and does not refuse the
// rest of the configuration file for that.

// inspectFiles returns all problems with a service's certificates and other files.
func inspectFiles(s *state.Service) (all []config.Problem) {
	for _, f := range proxy.InspectFiles(s) {
		all = append(all, config.Problem{Keyword: f.Option.String(), Err: f.Err, Warning: f.Warning})
	}
	return all
}

// tlsProblems returns only the problem that keeps a service from speaking TLS. Other problems with
// its files do not stop a start.
func tlsProblems(s *state.Service) []config.Problem {
	if err := proxy.CheckTLS(s); err != nil {
		return []config.Problem{{Keyword: state.OptTLSCertificate.String(), Err: err}}
	}
	return nil
}

// checkFiles is inspectFiles for a running process: it ignores files that were loaded before and
// have only become unreadable.
func (d *daemon) checkFiles(s *state.Service) []config.Problem {
	return slices.DeleteFunc(inspectFiles(s), func(f config.Problem) bool {
		was := d.state.View().Service(s.Name)
		switch f.Keyword {
		case state.OptTLSCertificate.String():
			return d.notReadable(f.Err) && d.proxy.CanKeepTLS(s)
		case state.OptServerTLSCAFile.String():
			return d.notReadable(f.Err) && was != nil && was.ServerTLS == s.ServerTLS
		case state.OptErrorPage.String():
			return d.notReadable(f.Err) && was != nil && was.HTTP.ErrorPage == s.HTTP.ErrorPage
		case state.OptHealthPasswordFile.String():
			return d.notReadable(f.Err) && was != nil && was.Health.PasswordFile == s.Health.PasswordFile
		}
		return false
	})
}

// checkCertificates checks the certificates that a change names. Problems that existed before the
// change do not block it.
func (d *daemon) checkCertificates(before, after *state.View) error {
	var errs []error
	if file := after.Global.ACME.CAFile; file != before.Global.ACME.CAFile {
		_, err := d.certificates.LoadRoots(file)
		errs = append(errs, err)
	}
	for _, s := range after.Services {
		old := before.Service(s.Name)
		if old != nil && old.TLS == s.TLS {
			continue
		}
		known := map[string]bool{}
		if old != nil {
			for _, f := range d.checkFiles(old) {
				known[f.Err.Error()] = true
			}
		}
		for _, f := range d.checkFiles(s) {
			if !f.Warning && !known[f.Err.Error()] {
				errs = append(errs, fmt.Errorf("%s: %w", f.Keyword, f.Err))
			}
		}
	}
	return errors.Join(errs...)
}

// reloadFiles reloads certificates, error pages and passwords. The notes name those that are no
// longer readable.
func (d *daemon) reloadFiles() (notes []string, err error) {
	var errs []error
	for _, err := range splitErrors(d.proxy.ReloadFiles()) {
		if !d.notReadable(err) {
			errs = append(errs, err)
			continue
		}
		notes = append(notes, fmt.Sprintf("%v: it stays as it was read before", err))
		d.log.Warn("a file can not be read again: the one before stays in use", "err", err)
	}
	return notes, errors.Join(errs...)
}

// notReadable reports whether err is about a file that the process can not reach since it dropped
// privileges or entered the chroot.
func (d *daemon) notReadable(err error) bool {
	return errors.Is(err, fs.ErrPermission) || d.local.Load().Chroot != "" && errors.Is(err, fs.ErrNotExist)
}
