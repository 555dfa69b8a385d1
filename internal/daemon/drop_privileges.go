package daemon

import (
	"errors"
	"os"
	"path/filepath"

	"pen/internal/config"
	"pen/internal/privileges"
	"pen/internal/spool"
	"pen/state"
)

// makeFiles makes the files that the user whom the process becomes will write, where
// that user could not: in /run and /var/log as a rule. Whoever can not be helped here
// gets the error when the file is opened.
func (d *daemon) makeFiles(local *config.Local, who *privileges.User) {
	if who == nil {
		return
	}
	who.MakeFile(local.Chroot, local.PidFile, 0o644)
	for _, name := range d.logs.Files(local) {
		who.MakeFile(local.Chroot, name, spool.Mode)
	}
}

// dropPrivileges hands the state and the listeners over, shuts the process into the jail and makes it the
// user that it shall be, for good, with no more privileges than v needs.
func (d *daemon) dropPrivileges(local *config.Local, who *privileges.User, v *state.View) error {
	if who != nil {
		if err := errors.Join(d.state.Chown(who.UID, who.GID), d.proxy.Chown(who.UID, who.GID)); err != nil {
			return err
		}
	}
	reachable, err := d.node.afterDrop(local)
	if err != nil {
		return err
	}
	if local.Chroot != "" {
		if err := privileges.Chroot(local.Chroot); err != nil {
			return err
		}
	}
	if who != nil {
		if err := who.Become(privileges.Needed(local, v)...); err != nil {
			return err
		}
	}
	return errors.Join(reachable(), d.checkServersNotifier(local))
}

// afterDrop returns a function that tells, when the process is in its jail and its
// user, what will be out of its reach there when it is needed.
func (m *member) afterDrop(l *config.Local) (func() error, error) {
	dir := filepath.Join(l.DataDir, "cluster")
	was, err := os.Stat(dir)
	return func() error {
		errs := []error{privileges.CheckDataDir(dir, was)}
		if m.vip != nil {
			errs = append(errs, privileges.CheckGuard())
		}
		if m.notify != nil {
			errs = append(errs, checkNotify(l.Notify))
		}
		return errors.Join(errs...)
	}, err
}
