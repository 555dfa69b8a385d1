package program

import (
	"fmt"
	"strings"
	"testing"
)

func TestFilesAreProgramsAndNotData(t *testing.T) {
	for command, want := range map[string]string{
		"/a,/data":                           "[/a] []",
		"/bin/bash,-eo,pipefail,/a b,/data":  "[/bin/bash /a b] []",
		"/bin/env,A=/b,/v/python3.11,-u,/a":  "[/bin/env /v/python3.11 /a] []",
		"sudo,-u,db,timeout,-s,KILL,2s,/a":   "[/a] [sudo timeout]",
		"/bin/env,-i,curl,-o,/dev/null":      "[/bin/env] [curl]",
		"/bin/sh,-ec,/a>/dev/null; /b":       "[/bin/sh /a] [the code after sh -ec]",
		"/bin/sh,-c,/a$B":                    "[/bin/sh] [the code after sh -c]",
		"/bin/perl,-ne,/up/i and exit,/data": "[/bin/perl] [the code after perl -ne]",
		"/bin/python3,-mjson.tool,/data":     "[/bin/python3] [the code after python3 -mjson.tool]",
		"/bin/perl,-I":                       "[/bin/perl] []",
	} {
		if got := fmt.Sprint(Files(strings.Split(command, ","))); got != want {
			t.Errorf("%s: got %s, want %s", command, got, want)
		}
	}
}
