package doctor

import (
	"context"
	"slices"
	"sync"
	"time"

	"pen/internal/base/ticks"
	"pen/internal/base/wait"
)

const (
	// often is the interval of the checks that can impair a node, and of those with a finding, so
	// that a fix shows quickly. The others run seldom.
	often  = 2 * time.Second
	seldom = 30 * time.Second

	// A check pauses for costFactor times its own duration, up to maxPause: a host may have a
	// hundred thousand firewall rules.
	costFactor = 200
	maxPause   = 5 * time.Minute

	// confirmAfter is how long an impairment must last. A script that loads a firewall rule by rule
	// closes ports for a moment, and moving the addresses would end all connections.
	confirmAfter = time.Second
)

// latestFindings holds what each local check found when it last ran.
type latestFindings struct {
	mu      sync.Mutex // guards byCheck
	byCheck map[string][]Finding
}

func (l *latestFindings) set(check string, found []Finding) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byCheck == nil {
		l.byCheck = map[string][]Finding{}
	}
	l.byCheck[check] = found
}

// Findings returns what the local checks found when they last ran, by Watch or by Examine. Their
// Node is empty.
func (d *Doctor) Findings() (all []Finding) {
	d.latest.mu.Lock()
	defer d.latest.mu.Unlock()
	for _, c := range d.checks {
		all = append(all, d.latest.byCheck[c.name]...)
	}
	return all
}

// runCheck runs a local check and records its findings.
func (d *Doctor) runCheck(c check) ([]Finding, error) {
	found, err := c.run(newMachine(d.Local(), d.View()))
	for i := range found {
		found[i].Check = c.name
	}
	d.latest.set(c.name, found)
	return found, err
}

// Watch runs the local checks periodically until ctx ends, and keeps SetImpaired informed. A check
// that cannot run has no findings; only Examine reports that.
func (d *Doctor) Watch(ctx context.Context) {
	schedules := make([]schedule, len(d.checks))
	impaired := ""
	for {
		for i, c := range d.checks {
			if start := time.Now(); !start.Before(schedules[i].due) {
				found, _ := d.runCheck(c)
				schedules[i].ran(start, c.impairs || len(found) > 0)
			}
		}
		if impaired == "" && d.impairment() != "" && !d.recheck(ctx) {
			return
		}
		if why := d.impairment(); why != impaired && d.SetImpaired != nil {
			impaired = why
			d.SetImpaired(why)
		}
		if !wait.Sleep(ctx, ticks.Until(often)) {
			return
		}
	}
}

// recheck repeats the checks that can impair this node after confirmAfter. It reports false if ctx
// has ended.
func (d *Doctor) recheck(ctx context.Context) bool {
	if !wait.Sleep(ctx, confirmAfter) {
		return false
	}
	for _, c := range d.checks {
		if c.impairs {
			_, _ = d.runCheck(c) // the findings are recorded
		}
	}
	return true
}

// impairment returns why this node should not hold the virtual addresses, or "".
func (d *Doctor) impairment() string {
	all := d.Findings()
	if i := slices.IndexFunc(all, func(f Finding) bool { return f.Impairment != "" }); i >= 0 {
		return all[i].Impairment
	}
	return ""
}

// schedule says when a check runs next.
type schedule struct {
	due  time.Time
	took time.Duration // by the last run
}

// ran schedules the run after one that began at start. The cheaper of the last two runs counts,
// since one slow run may only mean that the machine was busy.
func (s *schedule) ran(start time.Time, urgent bool) {
	took, interval := time.Since(start), seldom
	if urgent {
		interval = often
	}
	pause := max(interval, min(costFactor*min(took, s.took), maxPause))
	s.due, s.took = start.Add(pause-often/2), took // the nearest tick
}
