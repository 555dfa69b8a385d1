package checks

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"pen/internal/config"
	"pen/internal/config/internal/fixture"
	"pen/state"
)

var update = flag.Bool("update", false, "write the findings in testdata/rows anew; read what has changed")

// parts are the pieces of files that many rows share.
var parts = strings.NewReplacer(
	"$S", "server a 10.0.0.1:80",
	"$tcp", "listen 80; server a 10.0.0.1:80",
	"$web", "listen 80; http; server a 10.0.0.1:80",
	"$tls", "listen 443; ssl_certificate /c.pem",
	"$dsr", "listen 10.0.0.10:80; dsr_if eth0",
	"$office", "acl office permit 192.0.2.0/24",
	"$b", "service b; server a 10.0.0.2:80",
	"$closed", "service closed; respond 403",
	"$three", "cluster c; cluster_key /k; peers 10.0.0.11 10.0.0.12 10.0.0.13",
	"$pair", "cluster c; cluster_key /k; peers 10.0.0.11 10.0.0.12",
	"$vip", "cluster c; cluster_key /k; peers 10.0.0.11 10.0.0.12 10.0.0.13; vip 10.0.0.10/24",
	"$saved", generated+"now",
)

// Each file in testdata/rows is named after a source file. A row is a configuration whose lines are separated by
// "; ", perhaps followed by " => " and a command. All its findings stand below it, indented. Most rows differ from a
// neighbour in one thing, so that each condition of a check is seen both ways.
func TestRows(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("the rows have paths and keywords of Linux")
	}
	files, _ := filepath.Glob("testdata/rows/*.txt") // the pattern is valid
	if len(files) == 0 {
		t.Fatal("no rows")
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) { testRows(t, file) })
	}
}

func testRows(t *testing.T, file string) {
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var got strings.Builder
	for row := range strings.Lines(string(want)) {
		if strings.HasPrefix(row, "\t") {
			continue
		}
		got.WriteString(row)
		if row = strings.TrimSpace(row); row != "" {
			t.Run("", func(t *testing.T) { got.WriteString(findingsOfRow(t, parts.Replace(row))) })
		}
	}
	if !*update {
		fixture.Equal(t, file, got.String(), string(want))
	} else if err := os.WriteFile(file, []byte(got.String()), 0o644); err != nil {
		t.Fatal(err)
	}
}

// findingsOfRow returns a line for each finding. It marks those with "?" that are left out after an error of syntax,
// since the line that was dropped may be what they miss.
func findingsOfRow(t *testing.T, row string) (text string) {
	t.Helper()
	file, command, isCommand := strings.Cut(row, " => ")
	p, statements := load(t, strings.ReplaceAll(file, "; ", "\n"))
	if isCommand {
		for _, f := range judgeCommand(t, p, command) {
			text += fmt.Sprintf("\t%s: %s\n", kindOf(f), f.What)
		}
		return text
	}
	afterError := Checker{}.examine(p, statements, true)
	for _, f := range (Checker{}).Examine(p, statements) {
		kind := kindOf(f)
		if !slices.Contains(afterError, f) && !f.Idle {
			kind += "?"
		}
		text += fmt.Sprintf("\t%d %s: %s\n", f.Line, kind, f.What)
	}
	return text
}

func kindOf(f config.Finding) string {
	kind := f.Severity
	if f.Strict && f.Severity == config.SeverityError {
		kind = "fault"
	}
	if f.Idle {
		kind = "idle " + kind
	}
	return kind
}

// judgeCommand returns the findings about a command to a node that has started with the plan.
func judgeCommand(t *testing.T, p *config.Plan, command string) config.Report {
	t.Helper()
	s, reply := config.ParseControl(command)
	if s == nil {
		t.Fatalf("%s: %+v", command, reply)
	}
	p.Local.Mentioned = p.Mentioned
	node := planner
	node.View = p.View
	node.Local = p.Local
	ops, err := node.Ops(t.Context(), s)
	if err != nil {
		t.Fatalf("%s: %v", command, err)
	}
	return Judge(s, p.View, state.Command{Ops: ops}, &p.Local)
}
