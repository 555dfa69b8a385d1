package config

import "path/filepath"

// IsSiteFile reports whether a file is called site.conf, the manual's name for the file that is given
// to `penctl apply`.
func IsSiteFile(name string) bool { return filepath.Base(name) == "site.conf" }

// localLinesIn warns of the lines of a site's file that `penctl apply` would refuse.
func localLinesIn(file []Statement) (r Report) {
	for i := range file {
		if s := &file[i]; s.Keyword.Kind == KindLocal && len(r) < MaxErrors {
			r = append(r, Finding{
				File: s.Pos.File, Line: s.Pos.Line, Column: s.Pos.Column, Severity: SeverityWarning,
				What: s.Keyword.Name + " is a setting of the node, which penctl apply refuses: it belongs in each node's own file",
			})
		}
	}
	return r
}
