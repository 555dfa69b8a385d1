package daemon

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"

	"pen/internal/config"
	"pen/internal/node/logs"
	"pen/internal/node/self"
	"pen/proxy"
	"pen/state"
	"pen/vip"
)

// Check runs all checks that a start with this command line would run, and starts nothing.
func Check(ctx context.Context, line *config.CommandLine) config.Report {
	c := newChecker(privilegesAsWarnings)
	needs := c.Needs
	// A running process does not ask for this: it may have dropped the capability, and has its ports.
	c.Needs = func(l *config.Local, v *state.View) []config.Problem {
		return slices.Concat(needs(l, v), lowPortWarnings(ctx, l, v), surviveCapabilityWarnings(l, v))
	}
	return c.Check(ctx, line)
}

// newChecker returns a checker that also inspects this machine; judge adjusts the severity of
// problems. A witness serves no clients, so the checks for serving are skipped there.
func newChecker(judge func([]config.Problem) []config.Problem) config.Checker {
	witness := false
	return config.Checker{
		Cluster: func(l *config.Local) []config.Problem { // called before the other checks
			witness = self.Witness(l)
			return judge(clusterProblems(l))
		},
		Files:       unless(&witness, inspectFiles),
		Transparent: unless(&witness, checkTransparent),
		Ports: func(s *state.Service) (listener, connections error) {
			if witness {
				return nil, nil
			}
			return proxy.CheckPorts(s)
		},
		Survive: func(s *state.Service, l *config.Local) []error {
			if witness {
				return nil
			}
			return checkSurvive(s, l)
		},
		GeoIP: unless(&witness, proxy.CheckGeoIP),
		Logs:  func(l *config.Local) []config.Problem { return judge(checkLogTargets(l)) },
		Needs: func(l *config.Local, v *state.View) []config.Problem { return judge(missingRequirements(l, v)) },
		Direct: func(s *state.Service, l *config.Local) []config.Problem {
			if err := checkDirect(l, s); err != nil && !witness {
				return judge([]config.Problem{{Keyword: "dsr_if", Err: err}})
			}
			return nil
		},
		Fits: unless(&witness, checkFileLimit),
	}
}

// unless wraps f so that it returns the zero value while *witness is set.
func unless[A, R any](witness *bool, f func(A) R) func(A) R {
	return func(a A) (none R) {
		if *witness {
			return none
		}
		return f(a)
	}
}

// addressErrorsAsWarnings turns errors about a virtual address into warnings, for a start. They may
// be temporary, and the cluster needs this node's vote.
func addressErrorsAsWarnings(all []config.Problem) []config.Problem {
	for i := range all {
		if _, now := errors.AsType[*vip.AddressError](all[i].Err); now {
			all[i].Warning = true
		}
	}
	return all
}

// checkLogTargets returns the logs that a start could not open. File names are relative to the
// chroot.
func checkLogTargets(l *config.Local) (all []config.Problem) {
	who, _ := targetUser(l)
	addProblem := func(word, target string) {
		var err error
		if word == "log" && config.NetworkLog(target) {
			err = logs.CheckLogHost(context.Background(), target)
		} else {
			err = who.CheckWritable(filepath.Join(l.Chroot, target), true)
		}
		if err != nil {
			all = append(all, config.Problem{Keyword: word, Err: fmt.Errorf("%s: %w", word, err)})
		}
	}
	if l.Log != "" {
		addProblem("log", l.Log)
	}
	if l.AccessLog != "" && l.AccessLog != config.LogToStderr && l.AccessLog != config.LogToSyslog {
		addProblem("access_log", l.AccessLog)
	}
	return all
}

// splitErrors takes joined errors apart.
func splitErrors(err error) []error {
	if err == nil {
		return nil
	}
	joined, ok := err.(interface{ Unwrap() []error })
	if !ok {
		return []error{err}
	}
	var all []error
	for _, e := range joined.Unwrap() {
		all = append(all, splitErrors(e)...)
	}
	return all
}

// checkStart checks the settings of a start. It logs warnings and returns errors.
func (d *daemon) checkStart(plan *config.Plan, statements []config.Statement) error {
	var errs []error
	c := newChecker(addressErrorsAsWarnings)
	c.Logs = nil  // an unwritable log does not stop the start, see logs.Clients
	c.Needs = nil // the start itself fails on what is missing
	if c.Files = tlsProblems; self.Witness(&plan.Local) {
		c.Files = nil
	}
	for _, f := range c.Examine(plan, statements) {
		if f.Severity == config.SeverityError {
			errs = append(errs, errors.New(f.String()))
		} else {
			d.log.Warn(f.String())
		}
	}
	return errors.Join(errs...)
}

// errorsAddedBy returns the errors that a change would add to the settings; --check and a start
// would refuse them too. Existing errors do not block a change.
func errorsAddedBy(now, then *state.View, local config.Local) error {
	plan := &config.Plan{View: then, Local: local}
	if (config.Checker{}).Examine(plan, nil).OK() { // as a rule: then the old settings need no look
		return nil
	}
	return configErrors(config.Checker{}, plan, nil, errorTexts(now, local))
}

// checkReload returns the errors in a reloaded file that a start would refuse, with their
// positions. It ignores existing errors, and `self`, which a running process can not change: the
// next start checks that.
func (d *daemon) checkReload(plan *config.Plan, statements []config.Statement) error {
	c := config.Checker{Logs: d.checkNewLogs}
	if d.hasListeners() {
		c.Files = d.checkFiles // the files are read again, too
	}
	anywhere := *plan
	anywhere.Local.Self = netip.AddrPort{}
	return configErrors(c, &anywhere, statements, errorTexts(d.state.View(), *d.local.Load()))
}

// checkNewLogs returns the newly configured logs that can not be opened. The process is already in
// its chroot, if there is one.
func (d *daemon) checkNewLogs(l *config.Local) []config.Problem {
	now, fresh := d.local.Load(), config.Local{}
	if l.Log != now.Log {
		fresh.Log = l.Log
	}
	if l.AccessLog != now.AccessLog {
		fresh.AccessLog = l.AccessLog
	}
	return checkLogTargets(&fresh)
}

// configErrors returns the errors in a plan, except those listed in known.
func configErrors(c config.Checker, plan *config.Plan, statements []config.Statement, known []string) error {
	var errs []error
	for _, f := range c.Examine(plan, statements) {
		if f.Severity == config.SeverityError && !slices.Contains(known, f.What) {
			errs = append(errs, f.Err())
		}
	}
	return errors.Join(errs...)
}

func errorTexts(v *state.View, local config.Local) []string {
	var all []string
	for _, f := range (config.Checker{}).Examine(&config.Plan{View: v, Local: local}, nil) {
		if f.Severity == config.SeverityError {
			all = append(all, f.What)
		}
	}
	return all
}
