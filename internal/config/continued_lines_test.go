package config

import (
	"fmt"
	"strings"
	"testing"

	"pen/state"
)

func TestLongListsAreReadStoredAndWritten(t *testing.T) {
	var names, paths []string
	for i := range state.MaxACMENames {
		names = append(names, fmt.Sprintf("%s%03d.test", strings.Repeat(strings.Repeat("a", 60)+".", 4), i))
		paths = append(paths, absPath("/"+names[i]))
	}
	first := planned(t, "listen 443\nacme "+strings.Join(names, " \\ # one\r\n# none\n")+"\nservice default ssl_certificate \\\n"+strings.Join(paths, "\t\\\n "))
	settings := &planned(t, writtenPlan(t, first)).View.Services[0].TLS
	equal(t, "names", strings.Fields(settings.ACME), names)
	equal(t, "paths", settings.CertificatePaths(), paths)
	encoded, _ := state.Command{Ops: first.Ops}.Append(nil)
	if _, err := state.Decode(encoded); err != nil {
		t.Error(err)
	}
}

func TestMistakesInContinuedLines(t *testing.T) {
	for text, want := range map[string]string{
		"acme a.test \\":                   "f:1:1: nothing follows",
		"acme a.test \\\n\nhttp\n":         "f:2:1: nothing follows",
		"acme a.test \\\n# b.test":         "f:2:1: nothing follows",
		"http\nacme \\\na*.test\n":         `f:2:6: acme "a*.test"`,
		"acme \\\na.test\ntimeout \\\n1\n": `f:3:9: "\\" for timeout`,
	} {
		if _, err := ParseReader("f", strings.NewReader(text)); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", text, err, want)
		}
	}
}
