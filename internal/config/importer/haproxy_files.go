package importer

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode"
)

// listFile returns the lines of a file that s names, without comments and empty lines. If the file
// cannot be read, it adds a blocking note and returns false.
func (h *haproxy) listFile(s *statement, name string) (lines []string, ok bool) {
	name = listPath(s, name)
	var list *source
	if info, err := os.Stat(name); err == nil && info.Mode().IsRegular() {
		list, _ = readSource(name)
	}
	if list == nil {
		h.notes.add(blocking, s.at, name, "cannot be read as a text file of up to 4 MiB, so its entries are missing: import on the machine that has it")
		return nil, false
	}
	h.notes.add(needless, s.at, name, "its entries are copied, so later changes belong in the new file")
	for _, line := range list.lines {
		if line = strings.TrimLeftFunc(strings.TrimRight(line, "\r"), unicode.IsSpace); line != "" && line[0] != '#' {
			lines = append(lines, line)
		}
	}
	return lines, true
}

// listPath returns where a file is that s names. A relative name is also tried beside the configuration.
func listPath(s *statement, name string) string {
	if _, err := os.Stat(name); err != nil && !filepath.IsAbs(name) {
		return filepath.Join(filepath.Dir(s.at.File), name)
	}
	return name
}

// certificateList returns the certificates of a crt-list, and the names for which it asks for client
// certificates. Without hasDefault, its first line also serves all names that no other line has.
func (h *haproxy) certificateList(bind *statement, name string, hasDefault bool) (paths []string, verified []verifiedName) {
	lines, _ := h.listFile(bind, name)
	for i, line := range lines {
		fields := strings.Fields(line)
		if path := h.certificate(bind, fields[0]); !slices.Contains(paths, path) {
			paths = append(paths, path)
		}
		rest := strings.Join(fields[1:], " ")
		switch names := h.verifiedNames(bind, rest); {
		case len(names) > 0 && (hasDefault || i > 0):
			verified = append(verified, names...)
			h.notes.add(needless, bind.at, "crt-list", "pen chooses a certificate by the names in it")
		case strings.Contains(rest, "verify "), strings.Contains(rest, "-file "):
			h.notes.add(blocking, bind.at, "crt-list", unverifiedNames)
		case rest != "":
			h.notes.add(missing, bind.at, "crt-list", "its options and filters are left out: pen chooses a certificate by the names in it")
		}
	}
	return paths, verified
}

// knownExtensions are the file extensions that need no warning in a directory of certificates: pen
// reads such a file, or haproxy skips it too.
var knownExtensions = words(".pem .crt .rsa .ecdsa .key .ocsp .issuer .sctl")

// certificate returns the path of a certificate or a directory of them.
func (h *haproxy) certificate(bind *statement, name string) string {
	path := h.file("crt-base", name)
	entries, _ := os.ReadDir(path) // none, unless it is a directory of this machine
	for _, e := range entries {
		if !e.IsDir() && e.Name()[0] != '.' && !knownExtensions[filepath.Ext(e.Name())] {
			h.notes.add(missing, bind.at, filepath.Join(path, e.Name()), "pen skips this file of the directory: rename it to NAME.pem")
		}
	}
	return path
}
