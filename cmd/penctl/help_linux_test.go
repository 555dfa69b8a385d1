package main

import (
	"path/filepath"
	"strings"
	"testing"

	"pen/internal/config"
)

func TestHelpOnATerminalNeedsNoPen(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "ctl")
	for _, c := range []struct {
		command, want string
		status        int
	}{
		{"help timeout", config.Help("timeout"), done},
		{"help all", config.Help(""), done},
		{"help cluster drain", config.Help("cluster"), done},
		{"help nonsense drain", config.Help("nonsense"), refused},
		{"help nonsense", config.Help("nonsense"), refused},
		{"help maxconn", config.Help("maxconn") + "hint: " + config.HelpHint("maxconn") + "\n", refused},
	} {
		if got, status := typed(t, missing, c.command); got != c.want || status != c.status {
			t.Errorf("%s: got %d and %q, want %d and %q", c.command, status, got, c.status, c.want)
		}
	}
}

func TestHelpInAScriptReportsAMissingPen(t *testing.T) {
	var stdout, stderr strings.Builder
	status := run(t.Context(), []string{"help", "timeout"}, filepath.Join(t.TempDir(), "ctl"), &stdout, &stderr)
	if status != unreachable || stdout.Len() > 0 {
		t.Errorf("got %d, %q and %q, want %d and only an error", status, &stdout, &stderr, unreachable)
	}
}

func TestARunningPenAnswersHelpItself(t *testing.T) {
	const refusal = "error: help: unknown keyword \"drain\"\n"
	at := answerer(t, map[string]string{
		"help timeout": "the entry of another version\n",
		"help maxconn": "a keyword of another version\n",
		"help drain":   refusal,
	})
	for command, want := range map[string]string{
		"help timeout": "the entry of another version\n",
		"help maxconn": "a keyword of another version\n",
		"help drain":   refusal + "hint: " + config.HelpHint("drain") + "\n",
	} {
		if got, _ := typed(t, at, command); got != want {
			t.Errorf("%s: got %q, want %q", command, got, want)
		}
	}
	var piped strings.Builder
	run(t.Context(), []string{"help", "drain"}, at, &piped, &piped)
	if got := piped.String(); got != refusal {
		t.Errorf("in a pipe: got %q, want %q", got, refusal)
	}
}
