package config

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// include parses the file that the `include` statement s names, or all files that match its pattern.
// name is the file that contains s.
func (f *fileParser) include(s Statement, name string) {
	expand := expandInclude
	if f.revision != nil {
		expand = f.revision.expandInclude
	}
	paths, err := expand(s.Args[0].Text, name)
	if err != nil {
		f.addError(readError(err, s.ArgPos(0)))
	}
	for _, path := range paths {
		if !f.stopped {
			f.includeFile(s, path)
		}
	}
}

// expandInclude returns the files that an argument of `include` names, in the order of their names.
// Unlike filepath.Glob it fails if the directory cannot be read: a reload would otherwise remove the
// settings of all its files.
func expandInclude(arg, name string) (paths []string, err error) {
	path, pattern := includePath(arg, name), filepath.Base(arg)
	if _, err := os.Lstat(path); err == nil || !strings.ContainsAny(pattern, "*?[") {
		return []string{path}, nil
	}
	dir := filepath.Dir(path)
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("list the directory %s: %w", dir, errors.Unwrap(err))
	}
	for _, e := range entries {
		matches, err := filepath.Match(pattern, e.Name())
		if err != nil {
			return nil, fmt.Errorf("%s: %w", pattern, err)
		}
		if matches && !e.IsDir() && !strings.HasPrefix(e.Name(), ".") { // editors leave hidden copies
			paths = append(paths, filepath.Join(dir, e.Name()))
		}
	}
	return paths, nil
}

// includeFile parses another file, then restores the current service: a service block begun in the
// included file ends with it. Its defaults still apply to the services that follow.
func (f *fileParser) includeFile(s Statement, path string) {
	pos, service, open := f.pos, f.service, f.defaults.open
	defer func() {
		f.pos = pos
		f.service = service
		f.defaults.open = open
	}()
	switch {
	case slices.Contains(f.including, f.identity(path)):
		f.fail(s.Args[0].Column, fmt.Sprintf("%s includes itself", path), "", "")
	case len(f.including) >= MaxDepth:
		f.stop(s.Args[0].Column, fmt.Sprintf("files include one another more than %d deep", MaxDepth))
	case f.files >= MaxFiles:
		f.stop(s.Args[0].Column, fmt.Sprintf("more than %d files included", MaxFiles))
	default:
		f.files++
		f.open(path, s.ArgPos(0))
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

// identity returns the name by which a file that includes itself is recognized.
func (f *fileParser) identity(path string) string {
	if f.revision != nil {
		return path
	}
	return canonicalPath(path)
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
			one.What = "unknown keyword"
			one.Want = ""
		}
	}
	return err
}
