package revision

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"pen/internal/config"
	"pen/proxy"
	"pen/state"
)

// A pair is a server certificate of a revision, with its key. file and key are names in Files.Data.
type pair struct {
	file, key string // the same, if one file has both
	leaf      *x509.Certificate
}

// pairsOf returns the server certificates of the current revision of v, which has these files.
func pairsOf(v *state.View, files *state.Files) (all []pair, _ error) {
	seed, err := v.SeedSettings()
	if err != nil || files.Main == "" {
		return nil, err
	}
	for _, s := range seed.WithFiles(files).Services {
		for i, file := range proxy.AllCertificateFiles(s) {
			p := pair{file: dataName(file)}
			p.leaf = leafOf(files.Data[p.file])
			if p.leaf == nil {
				continue
			}
			if i == 0 && s.TLS.Key != "" && slices.Contains(s.TLS.CertificatePaths(), file) {
				p.key = dataName(s.TLS.Key)
			} else {
				p.key = cmp.Or(keyBeside(files.Data, p.file), p.file)
			}
			all = append(all, p)
		}
	}
	return all, nil
}

// dataName returns the key in Files.Data of a file that the settings name.
func dataName(file string) string {
	return path.Clean(filepath.ToSlash(strings.TrimPrefix(file, state.StoredPrefix)))
}

// keyBeside returns the file in which the proxy finds a certificate's key without ssl_key, or "".
func keyBeside(files map[string][]byte, certificate string) string {
	for _, name := range append([]string{certificate}, config.KeyFiles(certificate)...) {
		if hasKey(files[name]) {
			return name
		}
	}
	return ""
}

func hasKey(contents []byte) bool { return bytes.Contains(contents, []byte("PRIVATE KEY-----")) }

// leafOf returns the first certificate in the contents of a file, or nil.
func leafOf(contents []byte) *x509.Certificate {
	leaf, _ := proxy.ReadLeaf(&state.Files{Data: map[string][]byte{"file": contents}}, state.StoredPrefix+"file")
	return leaf
}

// wildcardOf returns the wildcard that covers a name.
func wildcardOf(name string) string {
	_, domain, _ := strings.Cut(name, ".")
	return "*." + domain
}

// shareAName reports whether some host is covered by both lists of names.
func shareAName(a, b []string) bool {
	return slices.ContainsFunc(a, func(x string) bool {
		return slices.ContainsFunc(b, func(y string) bool { return state.ShareAHost(x, y) })
	})
}
