package report

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
)

// The report is one text in two files. The manual's page has its beginning, and detailsFile has the
// rest, from detailsTitle on. The names are relative to the page.
const (
	detailsFile  = "../bench/RESULTS.md"
	detailsTitle = "# Detailed results\n"
	chartFile    = "images/cpu-time.svg"
)

func beside(page, name string) string { return filepath.Join(filepath.Dir(page), name) }

// readPublished returns the text that publish has written.
func readPublished(file string) (string, error) {
	manual, manualErr := os.ReadFile(file)
	details, detailsErr := os.ReadFile(beside(file, detailsFile))
	return string(manual) + "\n" + string(details), errors.Join(manualErr, detailsErr)
}

// publish writes a page, its details and its chart. The summary and the chart are made from the text's
// own tables, so they also agree with rows that come from different runs.
func publish(file, text string) error {
	text, err := withSummary(text)
	if err != nil {
		return err
	}
	picture, err := drawChart(text)
	if err != nil {
		return err
	}
	manual, details, _ := strings.Cut(text, "\n"+detailsTitle)
	return errors.Join(
		writeFile(file, manual),
		writeFile(beside(file, detailsFile), detailsTitle+details),
		writeFile(beside(file, chartFile), picture),
	)
}

func writeFile(file, text string) error {
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	return os.WriteFile(file, []byte(text), 0o644)
}
