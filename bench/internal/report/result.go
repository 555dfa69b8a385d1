// Package report saves the results of the benchmarks, and turns them into ratios, a listing and
// docs/benchmarks.md. It measures nothing.
package report

import (
	"encoding/json"
	"os"
	"path/filepath"
	"time"
)

// Role says why a program is measured.
type Role string

// The roles of contenders.
const (
	Subject  Role = "subject"  // the pen under test
	Control  Role = "control"  // the same program again
	Baseline Role = "baseline" // an older pen
	Peer     Role = "peer"
)

// A Contender is a program that was measured.
type Contender struct {
	Kind, Version string
	Role          Role
}

func (c Contender) label() string {
	if c.Role == Control {
		return "control"
	}
	return c.Kind + " " + c.Version
}

// Usage is what a proxy or a node has used in a round.
type Usage struct {
	CPU               float64 // seconds
	WakeUps           float64
	Written, Resident float64 // bytes
	Packed            float64 // bytes of compressed bodies
}

// Max returns the larger of each figure.
func (u Usage) Max(v Usage) Usage {
	return Usage{
		CPU:      max(u.CPU, v.CPU),
		WakeUps:  max(u.WakeUps, v.WakeUps),
		Written:  max(u.Written, v.Written),
		Resident: max(u.Resident, v.Resident),
		Packed:   max(u.Packed, v.Packed),
	}
}

// A Round is a period in which all contenders had the same work.
type Round struct {
	Seconds    float64
	Operations int     // of each contender
	Used       []Usage // by contender; in a cluster, by its holder
	Standby    []Usage // by contender, in a cluster only

	Direct  float64   // if Used is the whole machine's: its CPU seconds for the work without a proxy
	Latency []Latency // by contender, instead of Used
	Memory  []Memory  // the same
	Turns   []Turn    // the same
}

// A Result is one case, with either Rounds or Markdown.
type Result struct {
	Case       string
	Run        time.Time // the start of the run that it belongs to
	Machine    string
	Took       time.Duration
	RoundCount int
	Error      string // why the case has no figures
	Repeated   string // why a round was repeated

	Contenders []Contender // the subject first
	Rounds     []Round
	Markdown   Markdown
}

// A Store is a directory with the latest result of each case.
type Store string

func (s Store) file(name string) string { return filepath.Join(string(s), name+".json") }

// Save replaces the result of a case.
func (s Store) Save(r Result) error {
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(string(s), 0o755); err != nil {
		return err
	}
	return os.WriteFile(s.file(r.Case), text, 0o644)
}

// Load returns the result of a case. One that cannot be read counts as failed.
func (s Store) Load(name string) (r Result) {
	text, err := os.ReadFile(s.file(name))
	if err == nil {
		err = json.Unmarshal(text, &r)
	}
	if err != nil {
		return Result{Case: name, Error: err.Error()}
	}
	return r
}
