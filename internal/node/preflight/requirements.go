package preflight

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"pen/internal/base/spool"
	"pen/internal/config"
	"pen/internal/health"
	"pen/internal/host/program"
	"pen/internal/node/acme"
	"pen/internal/node/privileges"
	"pen/proxy"
	"pen/state"
)

// missingRequirements returns what a start would need and not find on this machine: users,
// directories, addresses.
func missingRequirements(c *subject) (all []config.Problem) {
	l, v := c.local, c.view
	addProblem := func(word, path string, err error) {
		if err != nil {
			all = append(all, config.Problem{Keyword: word, Err: fmt.Errorf("%s: %w", word, err), Warning: isMadeAtStart(path, err)})
		}
	}
	who, err := targetUser(l)
	if err != nil { // any user may run the check
		all = append(all, config.Problem{Keyword: "user", Err: err, Warning: errors.Is(err, privileges.ErrOnlyRoot)})
	}
	if l.Chroot != "" {
		if err := isDirectory(l.Chroot); err != nil {
			addProblem("chroot", "", err)
			return all // all paths inside it are missing too
		}
	}
	if l.PidFile != "" {
		addProblem("pid_file", l.PidFile, who.CheckWritable(filepath.Join(l.Chroot, l.PidFile), true))
	}
	if l.WebStats != "" {
		addProblem("web_stats", l.WebStats, who.CheckWritable(filepath.Join(l.Chroot, l.WebStats), false))
	}
	if l.DataDir != "" {
		addProblem("data_dir", "", checkStateDir(l.DataDir))
	}
	if db := v.Global.GeoIPDB; who.Denied(db) != "" {
		err := fmt.Errorf("geoip_db: user %s cannot read %s: a new one takes effect only after a restart", l.User, db)
		all = append(all, config.Problem{Keyword: "geoip_db", Err: err, Warning: true})
	}
	all = append(all, unreadableByServiceUser(l, v)...)
	addProblem("control", l.Control, c.checkManagementPort(l, l.Control))
	addProblem("metrics", "", c.checkManagementPort(l, l.Metrics))
	addProblem("web", "", c.checkManagementPort(l, l.Web))
	addProblem("web", "", c.WebFiles(l))
	if err := c.Tokens(l.Tokens); err != nil {
		all = append(all, config.Problem{Keyword: "control_tokens", Err: err})
	}
	if !c.witness {
		all = append(all, acmeProblems(l, v)...)
		if l.NotifyServers != "" {
			addProblem("notify_servers", "", program.Check(filepath.Join(l.Chroot, l.NotifyServers)))
		}
		for _, s := range v.Services {
			all = append(all, missingForService(l, who, s)...)
		}
	}
	return all
}

// isMadeAtStart reports whether the missing path is probably created when the service starts:
// systemd makes such directories in /run.
func isMadeAtStart(path string, err error) bool {
	return errors.Is(err, fs.ErrNotExist) && (strings.HasPrefix(path, "/run/") || strings.HasPrefix(path, "/var/run/"))
}

func isDirectory(name string) error {
	info, err := os.Stat(name)
	if err == nil && !info.IsDir() {
		err = &os.PathError{Op: "open", Path: name, Err: syscall.ENOTDIR}
	}
	return err
}

// missingForService returns what the service s needs and this machine lacks: its listen address, its check
// program, or read access to its TLS files. who is the user that pen changes to, or nil.
func missingForService(l *config.Local, who *privileges.User, s *state.Service) (all []config.Problem) {
	addProblem := func(o state.Option, err error) {
		if err != nil {
			all = append(all, config.Problem{
				Service: s.Name,
				Keyword: o.String(),
				Err:     fmt.Errorf("%v: %w", o, err),
				Warning: isMadeAtStart(s.Listen.Path(), err),
			})
		}
	}
	switch path := s.Listen.Path(); {
	case path != "":
		addProblem(state.OptListen, checkSocketPath(path))
	case s.Listen.Text != "" && !config.Direct(s) && !slices.Contains(l.Virtual(), s.Listen.Addr.Addr()):
		if err := checkLocalAddress(s.Listen.Addr.Addr()); err != nil {
			addProblem(state.OptListen, err)
		} else if s.Protocol == state.TCP && (!s.Listen.Bare() || len(l.Virtual()) == 0) {
			// Only a warning: the other program may be stopped just before pen starts.
			if err := PortOwner(s.Listen.Addr, slices.Collect(s.FurtherPorts.All())...); err != nil {
				all = append(all, config.Problem{
					Service: s.Name,
					Keyword: state.OptListen.String(),
					Err:     fmt.Errorf("listen: %w", err),
					Warning: true,
				})
			}
		}
	}
	if c, err := health.ParseText(s.Health.Check); err == nil && c.Program() != "" {
		addProblem(state.OptHealth, program.Check(filepath.Join(l.Chroot, c.Program())))
	}
	if s.TLS.Enabled() || s.TLS.HasOwnCAs() {
		all = append(all, unreadableCertificates(l, who, s)...)
	}
	return all
}

// unreadableCertificates returns the TLS files of a service that pen's user can not read.
func unreadableCertificates(l *config.Local, who *privileges.User, s *state.Service) (all []config.Problem) {
	for _, f := range []struct {
		state.Option
		name string
	}{
		{state.OptTLSCertificate, who.Denied(proxy.CertificateAndKeyFiles(s)...)},
		{state.OptTLSKey, s.TLS.Key},
		{state.OptTLSCAFile, s.TLS.CAFile},
		{state.OptTLSCRLFile, s.TLS.CRLFile},
	} {
		if who.Denied(f.name) != "" {
			err := fmt.Errorf("%v: user %s cannot read %s: a renewal takes effect only after a restart", f.Option, l.User, f.name)
			all = append(all, config.Problem{Service: s.Name, Keyword: f.String(), Err: err, Warning: true})
		}
	}
	if s.TLS.SNIPath == "" {
		return all
	}
	certificates, _ := filepath.Glob(filepath.Join(s.TLS.SNIPath, "*.crt"))
	keys, _ := filepath.Glob(filepath.Join(s.TLS.SNIPath, "*.key"))
	if name := who.Denied(append(certificates, keys...)...); name != "" { // the first one is enough; the others are probably alike
		err := fmt.Errorf("%v: user %s cannot read %s, and it is read when a client asks for the name: chgrp and chmod 0640", state.OptTLSSNIPath, l.User, name)
		all = append(all, config.Problem{Service: s.Name, Keyword: state.OptTLSSNIPath.String(), Err: err})
	}
	return all
}

// targetUser returns the user that the process will become; nil if the user does not change.
func targetUser(l *config.Local) (*privileges.User, error) {
	u, err := privileges.Lookup(l.User)
	switch {
	case err != nil || u == nil:
		return nil, err
	case u.UID == os.Geteuid():
		return nil, nil
	case os.Geteuid() != 0:
		return nil, fmt.Errorf("user %s: %w", l.User, privileges.ErrOnlyRoot)
	}
	return u, nil
}

// checkSocketPath returns an error if a Unix socket can not be created at path.
func checkSocketPath(path string) error {
	if err := spool.CheckDirWritable(filepath.Dir(path)); err != nil {
		return &os.PathError{Op: "open", Path: path, Err: err}
	}
	return nil
}

// checkStateDir returns an error unless dir is a writable directory or can be created.
func checkStateDir(dir string) error {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	for at := dir; ; at = filepath.Dir(at) {
		info, err := os.Stat(at)
		switch {
		case errors.Is(err, fs.ErrNotExist) && at != filepath.Dir(at):
			continue
		case err == nil && !info.IsDir():
			err = &os.PathError{Op: "open", Path: at, Err: syscall.ENOTDIR}
		case err == nil && privileges.IsKernelDir(at):
			err = fmt.Errorf("%s is on a kernel file system", at)
		case err == nil:
			err = spool.CheckDirWritable(at)
		}
		if err == nil || at == dir {
			return err
		}
		return fmt.Errorf("%s cannot be created: %w", dir, err)
	}
}

// checkManagementPort returns an error if this process could not listen at text, the address of the
// control, metrics or web port.
func (m Machine) checkManagementPort(l *config.Local, text string) error {
	if text == "" {
		return nil
	}
	path, tcp, err := m.ResolvePort(l, text)
	if err != nil {
		return err
	}
	if path != "" {
		return checkSocketPath(path)
	}
	for _, at := range tcp {
		if err = checkLocalAddress(at.Addr()); err == nil {
			return nil // one usable address is enough
		}
	}
	return err
}

// checkLocalAddress returns an error if the kernel can not bind to a. It binds an ephemeral port,
// so it is in no program's way.
func checkLocalAddress(a netip.Addr) error {
	if a.IsUnspecified() {
		return nil
	}
	c, err := net.ListenTCP("tcp", net.TCPAddrFromAddrPort(netip.AddrPortFrom(a, 0))) // package net has no UDP under Wine 8
	if err == nil {
		return c.Close()
	}
	if errors.Is(err, syscall.EADDRNOTAVAIL) {
		return fmt.Errorf("this machine does not have the address %s", a)
	}
	if e, ok := errors.AsType[*os.SyscallError](err); ok {
		return e.Err
	}
	return err
}

// acmeProblems returns what keeps this machine from ordering certificates.
func acmeProblems(l *config.Local, v *state.View) (all []config.Problem) {
	if file := v.Global.ACME.CAFile; file != "" {
		if _, err := acme.ReadRoots(nil, file); err != nil {
			all = append(all, config.Problem{Keyword: state.OptACMECAFile.String(), Err: err})
		}
	}
	if l.Chroot == "" || len(v.ACMENames()) == 0 {
		return all
	}
	if _, err := os.Stat(filepath.Join(l.Chroot, "etc", "resolv.conf")); err != nil {
		err = fmt.Errorf("acme looks up its CA from inside the chroot: copy /etc/resolv.conf to %s", filepath.Join(l.Chroot, "etc"))
		all = append(all, config.Problem{Keyword: "chroot", Err: err, Warning: true})
	}
	return all
}
