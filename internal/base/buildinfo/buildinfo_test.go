package buildinfo

import (
	"regexp"
	"runtime/debug"
	"testing"
)

func TestVersion(t *testing.T) {
	if got := Version(""); !regexp.MustCompile(`^\d+\.\d+\.\d+(-rc\d+)?(\+[0-9a-f]{7}(\.dirty)?)?$`).MatchString(got) {
		t.Errorf("got %q, want the number of the file VERSION", got)
	}
	if got := Version("9.9"); got != "9.9" {
		t.Errorf("got %q, want what the linker has set", got)
	}
}

func TestCommitStandsBesideTheNumber(t *testing.T) {
	revision := debug.BuildSetting{Key: "vcs.revision", Value: "0a1b2c3d4e5f"}
	for want, settings := range map[string][]debug.BuildSetting{
		"1.2.3":               {{Key: "GOOS", Value: "linux"}},
		"1.2.3+0a1b2c3":       {revision, {Key: "vcs.modified", Value: "false"}},
		"1.2.3+0a1b2c3.dirty": {revision, {Key: "vcs.modified", Value: "true"}},
	} {
		if got := withCommit("1.2.3", settings); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
