package certs

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"pen/proxy/internal/files"
	"pen/state"
)

// Fault is what is wrong with the files of a service that uses TLS.
type Fault struct {
	Option  state.Option // the option under which the fault is reported
	Err     error
	Warning bool // the fault is only a warning, such as an expired certificate or a bad OCSP response
}

// maxFaults bounds the faults reported for ssl_certificate, and separately for ssl_sni_path.
const maxFaults = 100

// Inspect returns the faults of a service's TLS files, including the files in ssl_sni_path. If Check
// fails, its error is the only fault. Otherwise Inspect reports the faults that Check ignores because
// some clients can be served despite them.
func Inspect(sv *state.Service) (all []Fault) {
	if !sv.TLS.Enabled() && !sv.TLS.HasOwnCAs() {
		return nil
	}
	authorities := state.OptTLSCAFile
	if sv.TLS.CAFile == "" {
		authorities = state.OptTLSCAPath
	}
	switch err := Check(sv, nil); {
	case errors.As(err, new(crlError)):
		return []Fault{{Option: state.OptTLSCRLFile, Err: err}}
	case err != nil && !sv.TLS.Enabled():
		return []Fault{{Option: authorities, Err: err}}
	case err != nil:
		return []Fault{{Option: state.OptTLSCertificate, Err: err}}
	}
	fsys := files.From(sv.Files)
	listed, _ := listSources(fsys, &sv.TLS, nil) // Check has found no error above
	for _, src := range listed {
		for _, f := range src.inspect(state.OptTLSCertificate, authorities) {
			// The certificates share their CA files, so a fault that is already listed is skipped.
			if len(all) < maxFaults &&
				!slices.ContainsFunc(all, func(o Fault) bool { return o.Err.Error() == f.Err.Error() }) {
				all = append(all, f)
			}
		}
	}
	if sv.TLS.SNIPath == "" {
		return all
	}
	entries, err := fsys.ReadDir(sv.TLS.SNIPath)
	if err != nil {
		return append(all, Fault{Option: state.OptTLSSNIPath, Err: files.Error(sv.TLS.SNIPath, err)})
	}
	limit := len(all) + maxFaults
	for _, e := range entries {
		name, ok := strings.CutSuffix(e.Name(), ".crt")
		if !ok || e.IsDir() {
			continue
		}
		if all = append(all, inspectName(fsys, &sv.TLS, name)...); len(all) > limit {
			return append(all[:limit], Fault{
				Option: state.OptTLSSNIPath,
				Err:    fmt.Errorf("%s: there is more, which is not shown", sv.TLS.SNIPath),
			})
		}
	}
	return all
}

// inspectName examines the certificate of a server name. It skips a name with no dot and no key
// file: CA certificates may be in the same directory.
func inspectName(fsys files.Source, settings *state.TLS, name string) []Fault {
	files := namedSources(fsys, settings, name)
	if _, err := fsys.Stat(files.key); !strings.Contains(name, ".") && errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if asked := strings.TrimPrefix(name, wildcard+"."); !isHostName(asked) {
		err := fmt.Errorf("%s: no client asks for this name; files have a host name in lower case, and %s.example.com is for all names below example.com", files.certificate, wildcard)
		return []Fault{{Option: state.OptTLSSNIPath, Err: err, Warning: true}}
	}
	return files.inspect(state.OptTLSSNIPath, state.OptTLSSNIPath)
}

// inspect returns the faults of a certificate's files. of is the option that names the certificate, and
// authorities the option that names the CA files.
func (src *sources) inspect(of, authorities state.Option) (all []Fault) {
	b, err := src.load()
	if err != nil {
		return []Fault{{Option: of, Err: err}}
	}
	add := func(of state.Option, warning bool, errs []error) {
		for _, err := range errs {
			all = append(all, Fault{of, err, warning})
		}
	}
	add(of, false, b.faults)
	add(authorities, false, b.caFaults)
	add(of, true, b.warnings)
	return all
}

// NamedFiles returns the certificate files in ssl_sni_path.
func NamedFiles(sv *state.Service) (names []string) {
	entries, _ := files.From(sv.Files).ReadDir(sv.TLS.SNIPath) // Inspect reports the error
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), ".crt") {
			names = append(names, filepath.Join(sv.TLS.SNIPath, e.Name()))
		}
	}
	return names
}
