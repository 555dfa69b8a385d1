package doctor

import (
	"context"
	"sync"
	"time"

	"pen/internal/admin/facts"
	"pen/internal/base/ticks"
	"pen/internal/base/wait"
)

const (
	// often is the interval for checks that can impair a node, and for checks that have a finding, so
	// that a fix shows quickly. seldom is the interval for all other checks.
	often  = 2 * time.Second
	seldom = 30 * time.Second

	// A check pauses for costFactor times its CPU time, up to maxPause: a host may have a
	// hundred thousand firewall rules.
	costFactor = 200
	maxPause   = 5 * time.Minute

	// confirmAfter is how long an impairment must last. A script that loads a firewall rule by rule
	// closes ports for a moment, and moving the addresses would end all connections.
	confirmAfter = time.Second
	// startPhase is how long a node may need to meet the others.
	startPhase = 3 * time.Second
)

// latestFindings holds what each local check found when it last ran.
type latestFindings struct {
	mu      sync.Mutex // guards byCheck
	byCheck map[string][]facts.Problem
}

func (l *latestFindings) set(check string, found []facts.Problem) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byCheck == nil {
		l.byCheck = map[string][]facts.Problem{}
	}
	l.byCheck[check] = found
}

// Findings returns what the local checks found when they last ran, by Watch or by Examine. Their
// Node is empty.
func (d *Doctor) Findings() []facts.Problem {
	return d.findingsOf(func(c check) bool { return !c.quiet })
}

func (d *Doctor) findingsOf(wanted func(check) bool) (all []facts.Problem) {
	d.latest.mu.Lock()
	defer d.latest.mu.Unlock()
	for _, c := range d.checks {
		if wanted(c) {
			all = append(all, d.latest.byCheck[c.name]...)
		}
	}
	return all
}

// runCheck runs a local check and records its findings.
func (d *Doctor) runCheck(c check) ([]facts.Problem, error) {
	m := newMachine(d.Local(), d.View())
	m.routing = d.Routing
	m.passwordErrors = d.PasswordErrors
	m.announceErrors = d.AnnounceErrors
	if d.KernelPathErr != nil {
		m.kernelPathErr = d.KernelPathErr()
	}
	m.lacksSettings = d.KnowsSettings != nil && !d.KnowsSettings()
	found, err := c.run(m)
	for i := range found {
		found[i].Kind, found[i].Check = facts.CheckKind(c.name), c.name
	}
	d.latest.set(c.name, found)
	return found, err
}

// Watch runs the local checks periodically until ctx ends, and keeps SetImpaired informed. A check
// that cannot run has no findings; only Examine reports that.
func (d *Doctor) Watch(ctx context.Context) {
	due := make([]time.Time, len(d.checks))
	impaired := ""
	// What is wrong from the start must count before the node preempts the holder.
	_ = d.recheck() // a check that fails has no findings
	began, faulty := time.Now(), len(d.impairments()) > 0
	for {
		interval, confirm := often, confirmAfter
		if faulty && time.Since(began) < startPhase {
			interval, confirm = often/8, 0
		}
		for i, c := range d.checks {
			if start := time.Now(); !start.Before(due[i]) {
				var found []facts.Problem
				cost := cpuTime(func() { found, _ = d.runCheck(c) })
				urgent := c.impairs || len(found) > 0 || (c.dormant && len(d.impairments()) > 0)
				due[i] = start.Add(pause(cost, urgent) - often/2) // the nearest tick
			}
		}
		why := d.impairment(ctx, askImpairments)
		if impaired == "" && why != "" {
			if !wait.Sleep(ctx, confirm) {
				return
			}
			_ = d.recheck() // a check that fails has no findings
			why = d.impairment(ctx, askImpairmentsNow)
		}
		if why != impaired && d.SetImpaired != nil {
			impaired = why
			d.SetImpaired(why)
		}
		if !wait.Sleep(ctx, ticks.Until(interval)) {
			return
		}
	}
}

// pause returns the time between two runs of a check that takes that much CPU time.
func pause(cost time.Duration, urgent bool) time.Duration {
	interval := seldom
	if urgent {
		interval = often
	}
	return max(interval, min(costFactor*cost, maxPause))
}
