package config

import (
	"maps"
	"path/filepath"
	"strings"
)

// relocateKeyPath rewrites a line with one path from a file in directory from for a file in
// directory to: a relative path becomes absolute.
func relocateKeyPath(text, from, to string) string {
	word, path, _ := strings.Cut(text, " ")
	if path == "" || filepath.IsAbs(path) || sameDir(from, to) {
		return text
	}
	abs, err := filepath.Abs(filepath.Join(from, path))
	if err != nil || checkText(word, abs) != nil {
		return text
	}
	return word + " " + abs
}

// sameDir reports whether two paths lead to one directory.
func sameDir(a, b string) bool { return a == b || canonicalPath(a) == canonicalPath(b) }

// forFile returns l adjusted for being saved to path.
func (l Local) forFile(path string) Local {
	for _, k := range table {
		if text := l.StartLines[k.Name]; k.keepsRelativePath && text != "" {
			l.StartLines = maps.Clone(l.StartLines)
			l.StartLines[k.Name] = relocateKeyPath(text, filepath.Dir(l.File), filepath.Dir(path))
		}
	}
	return l
}
