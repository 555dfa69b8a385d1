// Package buildinfo names the version of the programs. The number is in the file VERSION and
// nowhere else; the Makefile and the packages read it from there.
package buildinfo

import (
	"cmp"
	_ "embed"
	"runtime/debug"
	"strings"
)

//go:embed VERSION
var number string

// Version returns linked, the version that the linker has set, if there is one. Otherwise it returns
// the number with the commit that the go command has recorded, if any: "1.2.0+0a1b2c3", with
// ".dirty" for uncommitted changes. That is one word, since it is a column of tables.
func Version(linked string) string {
	var settings []debug.BuildSetting
	if info, ok := debug.ReadBuildInfo(); ok {
		settings = info.Settings
	}
	return cmp.Or(linked, withCommit(strings.TrimSpace(number), settings))
}

func withCommit(number string, settings []debug.BuildSetting) string {
	var commit, dirty string
	for _, s := range settings {
		switch {
		case s.Key == "vcs.revision":
			commit = s.Value[:min(len(s.Value), 7)]
		case s.Key == "vcs.modified" && s.Value == "true":
			dirty = ".dirty"
		}
	}
	if commit == "" {
		return number
	}
	return number + "+" + commit + dirty
}
