package config

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
)

// Finding is an error or warning from Check. For the command line, Line is 0 and File is the
// option.
type Finding struct {
	File     string `json:"file"`
	Line     int    `json:"line"`
	Column   int    `json:"column"`
	Severity string `json:"severity"` // SeverityError or SeverityWarning
	What     string `json:"what"`
	Expected string `json:"expected,omitempty"`
	Hint     string `json:"hint,omitempty"`

	// Idle marks a finding about a line that has no effect where it stands.
	Idle bool `json:"-"`
	// Strict marks a fault that refuses only new text. A site that has stored it keeps running, and has a
	// standing problem. In a file that `write` has generated, it is a warning.
	Strict bool `json:"-"`
	// ClosingRoute is the `route` line that would stop the requests which this finding's route leads past a
	// closed name or path.
	ClosingRoute string `json:"-"`
	// Further counts the other lines that have this fault and no finding of their own. One more is a new fault.
	Further int `json:"-"`
	// OfServers marks a finding about settings that do not fit the servers of their service.
	OfServers bool `json:"-"`

	line string // see Error.line
}

// The severities. With an error pen does not start, but see Finding.Strict.
const (
	SeverityError   = "error"
	SeverityWarning = "warning"
)

// Report holds the findings of Check: syntax errors, then statements that can not be applied, then
// probable mistakes.
type Report []Finding

// Findings returns the errors as a report.
func (e Errors) Findings() (r Report) {
	for _, one := range e {
		r = append(r, Finding{
			File: one.File, Line: one.Line, Column: one.Column, Severity: SeverityError, What: one.What, Expected: one.Want, Hint: one.Hint,
		})
	}
	return r
}

// OK reports whether there is no error; warnings may be there.
func (r Report) OK() bool {
	return !slices.ContainsFunc(r, func(f Finding) bool { return f.Severity == SeverityError })
}

// Strict returns the findings that refuse only new text.
func (r Report) Strict() Report {
	return slices.DeleteFunc(slices.Clone(r), func(f Finding) bool { return !f.Strict })
}

// Lenient returns the report as it is for a stored text, in which strict findings are warnings.
func (r Report) Lenient() Report { return r.LenientFor(r) }

// AtStart returns the report as it is for the start of a node. One with a data directory may have stored
// the text, or may get it from its cluster, so it decides about strict findings when it knows its state.
func (r Report) AtStart(l *Local) Report {
	if l.DataDir == "" {
		return r
	}
	return r.Lenient()
}

// LenientFor is Lenient for those strict findings that known has too, perhaps at another line.
func (r Report) LenientFor(known Report) Report {
	left := map[string]int{}
	for _, f := range known.Strict() {
		left[f.What] += 1 + f.Further
	}
	r = slices.Clone(r)
	for i, f := range r {
		if f.Strict && left[f.What] > f.Further {
			left[f.What] -= 1 + f.Further
			r[i].Severity = SeverityWarning
		}
	}
	return r
}

// Err returns the errors, each with its position; nil if there are only warnings.
func (r Report) Err() error {
	var errs []error
	for _, f := range r {
		if f.Severity == SeverityError {
			errs = append(errs, f.Err())
		}
	}
	return errors.Join(errs...)
}

// String is one line: "file:line:column: error: what, expected this, did you mean that".
func (f Finding) String() string { return f.asError(f.Severity + ": " + f.What).Error() }

// Err converts the finding to an *Error, the type that the parser returns.
func (f Finding) Err() error { return f.asError(f.What) }

func (f Finding) asError(what string) *Error {
	return &Error{
		File: f.File, Line: f.Line, Column: f.Column,
		What: what,
		Want: f.Expected,
		Hint: f.Hint,
		line: f.line,
	}
}

// WriteText writes one line for each finding.
func (r Report) WriteText(w io.Writer) error {
	for _, f := range r {
		if _, err := fmt.Fprintln(w, f); err != nil {
			return err
		}
	}
	return nil
}

// WriteJSON writes the findings as an array; an empty one if there are none.
func (r Report) WriteJSON(w io.Writer) error {
	if r == nil {
		r = Report{}
	}
	out := json.NewEncoder(w)
	out.SetEscapeHTML(false)
	out.SetIndent("", "  ")
	return out.Encode(r)
}

// Problem is a configuration problem that depends on the machine, with the keyword that it
// concerns.
type Problem struct {
	Service string // empty: not specific to a service
	Keyword string
	Index   int // for a repeatable keyword such as vip; from 0
	Err     error
	Warning bool // does not prevent a start
	Strict  bool // see Finding.Strict
}
