package config

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"time"

	"pen/state"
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

// Checker validates a whole configuration without starting anything (pen --check).
type Checker struct {
	Resolve        Resolver      // nil: the system's
	ResolveTimeout time.Duration // timeout for all DNS lookups together; 0: 12 seconds
	// Machine returns the problems that depend on this machine; nil: not checked. It is called last.
	Machine func(*Plan, Faults) []Problem
	// HasNamedCAs reports whether a service's ssl_sni_path has a file NAME.ca; nil: not checked.
	HasNamedCAs func(*state.Service) bool
	// Starting makes Check judge as a start or an upgrade does.
	Starting bool
}

// Faults are the parts of the settings in which errors were found. Checking such a part against the
// machine would only report consequences of the same errors.
type Faults uint8

// The parts of the settings that can be faulty.
const (
	FaultySyntax  Faults = 1 << iota // settings may be missing anywhere
	FaultyCluster                    // the keywords of the cluster
	FaultyLogs                       // log and access_log
)

// Check checks the command line and its configuration file, and returns all findings.
func (c Checker) Check(ctx context.Context, line *CommandLine) Report {
	var report Report
	var file []Statement
	if line.Local.File != "" {
		start, err := ParseStart(line.Local.File)
		file = start.Statements
		if errs, ok := errors.AsType[Errors](err); ok {
			report = append(report, errs.Findings()...)
		}
		report = append(report, start.Warnings.Findings()...)
	}
	if IsSiteFile(line.Local.File) {
		report = append(report, localLinesIn(file)...)
	}
	report = append(report, line.Warnings.Findings()...)
	report = append(report, line.Conflicts(file)...)
	statements := line.With(file)
	if line.Offline {
		c.Machine = nil
		c.HasNamedCAs = nil
		c.Resolve = func(context.Context, string) ([]netip.Addr, error) { return nil, errors.New("not looked up") }
	}
	planner := Planner{Resolve: c.Resolve, ResolveTimeout: c.ResolveTimeout, Now: time.Now(), Local: line.Local, AllowUnresolved: line.Offline || c.Starting}
	plan, errs := planner.PlanPartly(ctx, statements)
	if !line.Offline && !c.Starting {
		adviseOfRefreshedNames(errs, plan.Unresolved)
	}
	report = append(report, errs.Findings()...)
	report = append(report, c.examine(plan, statements, !report.OK())...)
	if c.Starting {
		return report.AtStart(&plan.Local)
	}
	return report
}

// Examine checks an existing plan for invalid settings and probable mistakes.
func (c Checker) Examine(plan *Plan, statements []Statement) Report {
	return c.examine(plan, statements, false)
}

func (c Checker) examine(plan *Plan, statements []Statement, broken bool) Report {
	a := checkRun{Checker: c, Plan: plan, positions: positionsOf(statements, plan.View), broken: broken}
	a.classic = areClassic(statements)
	a.saved = savedFiles(statements)
	a.run(statements)
	a.findings.AttachLines(statements)
	return a.findings
}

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
