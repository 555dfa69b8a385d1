package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"io"
	"strings"
)

// event is a line of go test -json.
type event struct {
	Action, Package, Test, Output string
	Elapsed                       float64 // seconds
}

// printPlain prints what go test would without -json, and copies the events to kept, each in one
// write. Lines that are not events are printed unchanged.
func printPlain(out, kept io.Writer, in io.Reader) error {
	running := map[string][]event{}
	defer func() { // go test was killed
		for _, events := range running {
			io.WriteString(out, failureText(events))
		}
	}()
	for lines := bufio.NewReader(in); ; {
		line, err := lines.ReadBytes('\n')
		if err != nil {
			out.Write(line)
			if errors.Is(err, io.EOF) {
				return nil
			}
			return err
		}
		var e event
		if json.Unmarshal(line, &e) != nil || e.Action == "" {
			out.Write(line)
			continue
		}
		if _, err := kept.Write(line); err != nil {
			return err
		}
		switch events := running[e.Package]; {
		case e.Package == "": // from the compiler
			io.WriteString(out, e.Output)
		case e.Test == "" && e.Action == "fail":
			io.WriteString(out, failureText(events))
			delete(running, e.Package)
		case e.Test == "" && (e.Action == "pass" || e.Action == "skip"):
			io.WriteString(out, lastOutput(events))
			delete(running, e.Package)
		default:
			running[e.Package] = append(events, e)
		}
	}
}

// lastOutput returns the line with a package's result.
func lastOutput(events []event) (line string) {
	for _, e := range events {
		if e.Output != "" {
			line = e.Output
		}
	}
	return line
}

// failureText returns the output of a failed package, test by test, without the tests that passed.
func failureText(events []event) string {
	var tests []string
	output, result := map[string][]string{}, map[string]string{}
	for _, e := range events {
		if _, known := output[e.Test]; !known && e.Test != "" {
			tests = append(tests, e.Test)
		}
		switch {
		case e.Test != "" && strings.HasPrefix(e.Output, "--- ") && strings.Contains(e.Output, ": "+e.Test+" ("):
			result[e.Test], e.Output = e.Output, ""
		case strings.HasPrefix(e.Output, "=== "):
			e.Output = ""
		}
		output[e.Test] = append(output[e.Test], e.Output)
	}
	var b strings.Builder
	for _, test := range tests {
		text := strings.Join(output[test], "")
		switch {
		case strings.HasPrefix(result[test], "--- FAIL"):
			b.WriteString(strings.Repeat("    ", strings.Count(test, "/")) + result[test] + text)
		case result[test] == "" && text != "", bypassesLog(text):
			b.WriteString("=== NAME  " + test + "\n" + text)
		}
	}
	return b.String() + strings.Join(output[""], "")
}

// bypassesLog reports whether text has a line that t.Log did not write. A panic or a data race is
// attributed to whichever test wrote last, even if that test passes.
func bypassesLog(text string) bool {
	for line := range strings.Lines(text) {
		if !strings.HasPrefix(line, "    ") {
			return true
		}
	}
	return false
}
