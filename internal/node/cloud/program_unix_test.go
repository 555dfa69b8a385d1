//go:build unix

package cloud

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestExitStatus(t *testing.T) {
	for _, c := range []struct {
		action       action
		script, want string
	}{
		{actionTake, `[ "$* $PEN_CLUSTER" = "take 192.0.2.1 7 db" ]`, "<nil>"},
		{actionTake, `exit 1`, "take 192.0.2.1: exit status 1"},
		{actionCheck, `exit 1`, errElsewhere.Error()},
		{actionCheck, `printf 'no\033token\nmore\n' >&2; exit 2`, `check 192.0.2.1: exit status 2: "no\x1btoken"`},
		{actionCheck, `kill -9 $$`, "check 192.0.2.1: signal: killed"},
		{action{"take", time.Millisecond}, `sleep 600`, "take 192.0.2.1: killed after 0 s"},
	} {
		file := filepath.Join(t.TempDir(), "program")
		if err := os.WriteFile(file, []byte("#!/bin/sh\n"+c.script+"\n"), 0o755); err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(programRunner(file, []string{"PEN_CLUSTER=db"})(t.Context(), c.action, "192.0.2.1", 7)); got != c.want {
			t.Errorf("%s: got %s, want %s", c.script, got, c.want)
		}
	}
}
