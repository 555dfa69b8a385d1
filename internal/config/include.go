package config

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
)

// include parses another file, then restores the current service: a service block begun in the
// included file ends with it. Its defaults still apply to the services that follow.
func (f *fileParser) include(s Statement, name string) {
	pos, service, open := f.pos, f.service, f.defaults.open
	defer func() { f.pos, f.service, f.defaults.open = pos, service, open }()
	path := includePath(s.Args[0].Text, name)
	switch {
	case slices.Contains(f.including, canonicalPath(path)):
		f.fail(s.Args[0].Column, fmt.Sprintf("%s includes itself", path), "", "")
	case len(f.including) >= MaxDepth:
		f.stop(s.Args[0].Column, fmt.Sprintf("files include one another more than %d deep", MaxDepth))
	case f.files >= MaxFiles:
		f.stop(s.Args[0].Column, fmt.Sprintf("more than %d files included", MaxFiles))
	default:
		f.files++
		f.open(path, s.at(0))
	}
}

// includePath resolves path against the working directory, as the original does, or, if it does not
// exist there, against the directory of the including file.
func includePath(path, name string) string {
	if filepath.IsAbs(path) {
		return path
	}
	if _, err := os.Stat(path); err == nil {
		return path
	}
	return filepath.Join(filepath.Dir(name), path)
}

// canonicalPath returns the absolute path without symbolic links, as far as it can be resolved.
func canonicalPath(path string) string {
	if real, err := filepath.EvalSymlinks(path); err == nil {
		path = real
	}
	if abs, err := filepath.Abs(path); err == nil {
		path = abs
	}
	return path
}

// ParseIncluded is ParseFile for the command `include` on the control port, whose sender is trusted
// less than the node's own file.
func ParseIncluded(file string) ([]Statement, error) {
	statements, err := ParseFile(file)
	if err != nil {
		return nil, redactFileContent(err)
	}
	for i := range statements {
		if err := statements[i].refuseOwnFileOnly(); err != nil {
			return nil, err
		}
	}
	return statements, nil
}

// redactFileContent removes quoted file content from err where the line resembles no statement. The
// file may be a key, and a user who may name it may not be allowed to read it.
func redactFileContent(err error) error {
	all, _ := errors.AsType[Errors](err)
	for _, one := range all {
		if one.foreign {
			one.What, one.Want = "unknown keyword", ""
		}
	}
	return err
}
