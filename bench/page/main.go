// Command page writes docs/benchmarks.md from one run. Its template starts the benchmarks in bin,
// and picks figures from their reports. If one is missing, the page stays as it was.
package main

import (
	"context"
	_ "embed"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"text/template"

	"pen/bench/internal/cli"
)

//go:embed page.tmpl
var page string

const reportDir = "bin/reports"

func main() { cli.Main("page", run) }

func run(ctx context.Context, args []string, _, stderr io.Writer) error {
	flags := flag.NewFlagSet("page", flag.ContinueOnError)
	flags.SetOutput(stderr)
	reuse := flags.Bool("reuse", false, "measure nothing, and use the reports in "+reportDir)
	if err := cli.Parse(flags, args); err != nil {
		return err
	}
	if err := os.MkdirAll(reportDir, 0o755); err != nil {
		return err
	}
	measure := func(name, program string, args ...string) (report, error) {
		file := filepath.Join(reportDir, name+".md")
		if *reuse {
			text, err := os.ReadFile(file)
			return report(text), err
		}
		cmd := exec.CommandContext(ctx, filepath.Join("bin", program), args...)
		cmd.Stderr = stderr
		cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) } // it has namespaces to remove
		text, err := cmd.Output()
		if err != nil {
			return "", fmt.Errorf("%s: %w", cmd, err)
		}
		return report(text), os.WriteFile(file, text, 0o644)
	}
	t, err := template.New("page").Funcs(template.FuncMap{"measure": measure}).Parse(page)
	if err != nil {
		return err
	}
	var text strings.Builder
	if err := t.Execute(&text, nil); err != nil {
		return err
	}
	return os.WriteFile("docs/benchmarks.md", []byte(wrap(text.String())), 0o644)
}
