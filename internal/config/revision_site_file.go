package config

import "path/filepath"

// IsSiteFile reports whether a file is called site.conf, the manual's name for the file that is given
// to `penctl apply`.
func IsSiteFile(name string) bool { return filepath.Base(name) == "site.conf" }
