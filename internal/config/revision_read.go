package config

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"pen/internal/base/textfmt"
	"pen/state"
)

// Limits of a revision, including its configuration texts and all files that they name.
const (
	MaxRevisionBytes = 1 << 20
	MaxRevisionFiles = 1000
)

// An Upload is what penctl sends after `apply -`, `replace -` and `edit -`, as JSON.
type Upload struct {
	Main  string            `json:"main,omitempty"` // for apply: the name of the main configuration file
	Base  int               `json:"base,omitempty"` // for edit: the revision that was edited
	Files map[string][]byte `json:"files"`

	Absent  []string `json:"absent,omitempty"`  // for apply: the files that the sender lacks, and may lack
	Lineage string   `json:"lineage,omitempty"` // for replace: the certbot directory that Files come from
}

// The files in one of certbot's directories.
const (
	LineageCertificate = "fullchain.pem"
	LineageKey         = "privkey.pem"
)

// A FileSource has the files from which a revision is read. A name is clean, has slashes, and is
// absolute or starts in the directory of the main text.
type FileSource interface {
	// Read returns a file, or more than MaxRevisionBytes of it. text says that it will be parsed.
	Read(name string, text bool) ([]byte, error)
	// List returns the sorted base names of the files in a directory.
	List(dir string) ([]string, error)
}

// ReadRevision parses a text of shared settings as ParseFile does, and collects its includes and the
// files that it names. It reads only from the source. The statements refer to the files by
// state.StoredPrefix.
func ReadRevision(main string, from FileSource) ([]Statement, *state.Files, error) {
	c := &collector{from: from}
	statements, err := c.parse(main)
	return statements, &c.Files, err
}

// A collector keeps what the parser reads of a FileSource.
type collector struct {
	state.Files
	from FileSource
	size int

	mayLack []string // the keywords whose files need not exist
	absent  []string // the files of these keywords that were not found
}

func (c *collector) parse(main string) ([]Statement, error) {
	c.Files = state.Files{Main: main, Texts: map[string][]byte{}, Data: map[string][]byte{}}
	f := fileParser{parser: newParser(InFile), revision: c}
	f.open(main, Pos{File: main})
	return f.statements, f.errs.orNil()
}

// take reads a file from the source, adds it to the revision, and returns its contents. text is set for
// a configuration file, as opposed to data such as a certificate.
func (c *collector) take(name string, text bool) ([]byte, error) {
	into := c.Data
	if text {
		into = c.Texts
	}
	if b, ok := into[name]; ok {
		return b, nil
	}
	switch {
	case strings.HasPrefix(name, "../"):
		return nil, fmt.Errorf("%s is outside the directory of %s: give its absolute path", name, c.Main)
	case name != textfmt.Printable(name) || strings.Contains(name, " ") || len(name) > state.MaxText:
		return nil, fmt.Errorf("the file name %q is too long, or has a blank or an unprintable character: rename the file", name)
	}
	b, err := c.from.Read(name, text)
	if err != nil {
		return nil, err
	}
	if c.size+len(b) > MaxRevisionBytes || len(c.Texts)+len(c.Data) == MaxRevisionFiles {
		return nil, fmt.Errorf("with %s the revision exceeds its limit of %d bytes in %d files: "+
			"keep a larger site in files on each node; penctl help stored_config says how to go back to those", name, MaxRevisionBytes, MaxRevisionFiles)
	}
	c.size, into[name] = c.size+len(b), b
	return b, nil
}

// storedName returns the name within the revision of the file that arg refers to. text is the name of
// the configuration file that contains arg.
func storedName(arg, text string) string {
	if name, ok := strings.CutPrefix(arg, state.StoredPrefix); ok || path.IsAbs(arg) {
		return path.Clean(name)
	}
	return path.Join(path.Dir(text), arg)
}

// list returns the files of a directory that are not hidden, and match one of the patterns.
func (c *collector) list(dir string, patterns ...string) (names []string, err error) {
	all, err := c.from.List(dir)
	for _, name := range all {
		if !strings.HasPrefix(name, ".") &&
			slices.ContainsFunc(patterns, func(p string) bool {
				ok, _ := path.Match(p, name)
				return ok
			}) {
			names = append(names, path.Join(dir, name))
		}
	}
	return names, err
}

// expandInclude returns the files of the source that an argument of `include` names. text is the name
// of the including file.
func (c *collector) expandInclude(arg, text string) ([]string, error) {
	name := storedName(arg, text)
	pattern := path.Base(name)
	if !strings.ContainsAny(pattern, "*?[") {
		return []string{name}, nil
	}
	if _, err := path.Match(pattern, ""); err != nil {
		return nil, fmt.Errorf("%s: %w", pattern, err)
	}
	return c.list(path.Dir(name), pattern)
}

// openStored parses a configuration file of a revision. Errors in reading it are reported at from.
func (f *fileParser) openStored(name string, from Pos) {
	if b, err := f.revision.take(name, true); err != nil {
		f.addError(&Error{Pos: from, What: err.Error(), Err: err})
	} else {
		f.read(name, bytes.NewReader(b))
	}
}

// adopt makes s a statement of the revision. It adds the files that s names to the revision, and
// rewrites the arguments to refer to these copies. It refuses node-local settings.
func (c *collector) adopt(s *Statement) error {
	s.Stored = true
	s.Generated = false
	k := s.Keyword
	if k.Kind == KindLocal {
		return fmt.Errorf("%s is a setting of the node: it belongs in each node's own file, beside stored_config", k.Name)
	}
	fileArg := s.restrictionFileArg()
	if s.No && fileArg >= 0 { // the name identifies the line to remove
		s.Args[fileArg].Text = state.StoredPrefix + storedName(s.Args[fileArg].Text, s.Pos.File)
	}
	if k.Kind != KindReplicated || s.No || len(k.Args) == 0 {
		return nil
	}
	for i := range s.Args {
		switch arg := &s.Args[i].Text; {
		case k.Args[min(i, len(k.Args)-1)].Type != TypePath && i != fileArg:
		case k.Name != "geoip_db" && k.Name != "acme_dir":
			name := storedName(*arg, s.Pos.File)
			if err := c.takeFor(k.Name, name); err != nil {
				return fmt.Errorf("%s: %w", k.Name, err)
			}
			*arg = state.StoredPrefix + name
		case path.IsAbs(*arg):
			*arg = path.Clean(*arg)
		default:
			return fmt.Errorf("%s stays on each node: give its absolute path", k.Name)
		}
	}
	return nil
}

// directoryPatterns has the keywords that accept a directory, and the files that they read there.
var directoryPatterns = map[string][]string{
	"ssl_certificate": {"*.pem", "*.crt", "*.rsa", "*.ecdsa"},
	"ssl_sni_path":    {"*.crt"},
	"ssl_ca_path":     {"*"},
}

// takeFor adds all files that a keyword reads for the argument arg: the file or the matching files of
// the directory, and their companions.
func (c *collector) takeFor(keyword, arg string) error {
	names := []string{arg}
	if found, _ := c.list(arg, directoryPatterns[keyword]...); len(found) > 0 { // else reading it reports the error
		names = found
	}
	for _, name := range names {
		b, err := c.take(name, false)
		if errors.Is(err, fs.ErrNotExist) && name == arg && slices.Contains(c.mayLack, keyword) {
			c.absent = append(c.absent, name)
			return nil
		}
		if err != nil {
			return err
		}
		for _, other := range companions(keyword, name, b) {
			if _, err := c.take(other, false); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
	}
	return nil
}

// companions returns the files that the proxy looks for beside a certificate.
func companions(keyword, name string, contents []byte) []string {
	stem := strings.TrimSuffix(name, path.Ext(name))
	switch {
	case keyword == "ssl_sni_path":
		return []string{stem + ".key", stem + ".ca", stem + ".ocsp"}
	case keyword != "ssl_certificate":
		return nil
	case bytes.Contains(contents, []byte("PRIVATE KEY-----")):
		return []string{name + ".ocsp"}
	}
	return append([]string{name + ".ocsp"}, KeyFiles(name)...)
}

// KeyFiles returns where the proxy looks for the key that a certificate's file lacks, in that order.
func KeyFiles(certificate string) []string {
	names := []string{certificate + ".key", strings.TrimSuffix(certificate, path.Ext(certificate)) + ".key"}
	if path.Base(certificate) == LineageCertificate {
		names = append(names, path.Join(path.Dir(certificate), LineageKey))
	}
	return names
}
