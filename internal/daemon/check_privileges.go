package daemon

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"pen/internal/admin/control"
	"pen/internal/config"
	"pen/internal/node/privileges"
	"pen/internal/node/self"
	"pen/proxy/direct"
	"pen/state"
	"pen/vip"
)

// checkAsService is an environment variable that tells --check that it runs as the service's user,
// so an unreadable file is an error. It is no flag because an older program would refuse that
// during a downgrade.
const checkAsService = "PEN_CHECK_AS_SERVICE"

// privilegesAsWarnings turns missing privileges into warnings: the user who checks a file need not
// have those of the process that will use it. The packages vip and direct test for the capabilities
// that they need.
func privilegesAsWarnings(all []config.Problem) []config.Problem {
	for i := range all {
		_, lacks := errors.AsType[*vip.CapabilityError](all[i].Err)
		denied := errors.Is(all[i].Err, fs.ErrPermission) && os.Geteuid() != 0 && os.Getenv(checkAsService) == ""
		if lacks || denied || errors.Is(all[i].Err, direct.ErrCapability) {
			all[i].Warning = true
		}
	}
	return all
}

// lowPortWarnings warns of ports that the user who runs the check could not bind.
func lowPortWarnings(ctx context.Context, l *config.Local, v *state.View) (all []config.Problem) {
	check := func(service, word string, port uint16) {
		if err := privileges.CheckLowPort(port); err != nil {
			all = append(all, config.Problem{Service: service, Keyword: word, Err: fmt.Errorf("%s: %w", word, err), Warning: true})
		}
	}
	for _, m := range []struct{ word, address string }{{"control", l.Control}, {"metrics", l.Metrics}, {"web", l.Web}} {
		if m.address == "" {
			continue
		}
		if a, err := control.Resolve(ctx, localAddress(l, m.address)); err == nil && len(a.TCP) > 0 {
			check("", m.word, a.TCP[0].Port())
		}
	}
	if me, err := self.Of(l); err == nil && l.Clustered() {
		check("", "peers", me.Addr.Port())
	}
	if self.Witness(l) {
		return all // it opens no listeners
	}
	for _, s := range v.Services {
		if !config.Direct(s) {
			check(s.Name, state.OptListen.String(), s.Listen.Addr.Port())
		}
	}
	return all
}

// serviceUser is the user that the systemd unit runs pen as.
const serviceUser = "pen"

// unreadableByServiceUser warns of files that root, who runs the check, can read but the service's
// user can not. It skips settings with `user`, which are not meant for that unit.
func unreadableByServiceUser(l *config.Local, v *state.View) (all []config.Problem) {
	if l.User != "" || os.Geteuid() != 0 {
		return nil
	}
	who, err := privileges.Lookup(serviceUser)
	if err != nil {
		return nil // the service is not installed here
	}
	addProblem := func(service, word, name string) {
		if name != "" && who.Denied(name) != "" {
			err := fmt.Errorf("the service runs as user %s, who can not read %s: chown root:%[1]s %[2]s && chmod 0640 %[2]s", serviceUser, name)
			all = append(all, config.Problem{Service: service, Keyword: word, Err: err, Warning: true})
		}
	}
	addProblem("", "", l.File)
	addProblem("", "cluster_key", l.ClusterKey)
	addProblem("", state.OptACMECAFile.String(), v.Global.ACME.CAFile)
	for _, s := range v.Services {
		addProblem(s.Name, state.OptTLSCertificate.String(), s.TLS.Certificate)
		addProblem(s.Name, state.OptServerTLSCAFile.String(), s.ServerTLS.CAFile)
		addProblem(s.Name, state.OptErrorPage.String(), s.HTTP.ErrorPage)
		if s.TLS.Key != s.TLS.Certificate {
			addProblem(s.Name, state.OptTLSKey.String(), s.TLS.Key)
		}
	}
	return all
}
