package config

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
)

// include reads another file. What it is about afterwards is what it was about
// before: a service that the other file begins ends with it. Defaults that it has count for the
// services that follow.
func (f *fileParser) include(s Statement, name string) {
	pos, service, open := f.pos, f.service, f.defaults.open
	defer func() { f.pos, f.service, f.defaults.open = pos, service, open }()
	path := besideFile(s.Args[0].Text, name)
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

// besideFile is a path as the original takes it, from the working directory; what is
// not there may lie beside the file that asks for it.
func besideFile(path, name string) string {
	if filepath.IsAbs(path) {
		return path
	}
	if _, err := os.Stat(path); err == nil {
		return path
	}
	return filepath.Join(filepath.Dir(name), path)
}

// canonicalPath is the same for all names of a file, as far as that can be known.
func canonicalPath(path string) string {
	if real, err := filepath.EvalSymlinks(path); err == nil {
		path = real
	}
	if abs, err := filepath.Abs(path); err == nil {
		path = abs
	}
	return path
}
