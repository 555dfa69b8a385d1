package daemon

import (
	"fmt"
	"os"

	"pen/internal/config"
	"pen/internal/privileges"
	"pen/state"
)

// serviceUser is who the unit runs pen as.
const serviceUser = "pen"

// hiddenFromService are the files that root reads, who looks at a configuration, and that the
// service could not, which never is root. Settings that name a user are not the service's.
func hiddenFromService(l *config.Local, v *state.View) (all []config.Problem) {
	if l.User != "" || os.Geteuid() != 0 {
		return nil
	}
	who, err := privileges.Lookup(serviceUser)
	if err != nil {
		return nil // there is no service here
	}
	doubt := func(service, word, name string) {
		if name != "" && who.Denied(name) != "" {
			err := fmt.Errorf("the service runs as user %s, who can not read %s: chown root:%[1]s %[2]s && chmod 0640 %[2]s", serviceUser, name)
			all = append(all, config.Problem{Service: service, Keyword: word, Err: err, Warning: true})
		}
	}
	doubt("", "", l.File)
	doubt("", "cluster_key", l.ClusterKey)
	for _, s := range v.Services {
		doubt(s.Name, state.OptTLSCertificate.String(), s.TLS.Certificate)
		doubt(s.Name, state.OptServerTLSCAFile.String(), s.ServerTLS.CAFile)
		doubt(s.Name, state.OptErrorPage.String(), s.HTTP.ErrorPage)
		if s.TLS.Key != s.TLS.Certificate {
			doubt(s.Name, state.OptTLSKey.String(), s.TLS.Key)
		}
	}
	return all
}
