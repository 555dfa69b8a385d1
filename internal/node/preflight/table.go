package preflight

import (
	"errors"

	"pen/internal/config"
	"pen/internal/config/checks"
	"pen/proxy"
	"pen/state"
	"pen/vip"
)

// A check is one thing that a machine may lack, and what that means on each of the four paths. The
// change that a reload proposes is a command, so it passes that column after its own.
type check struct {
	name                          string
	run                           func(*subject) []config.Problem
	check, start, reload, command severity
	scope                         scope
	unless                        checks.Faults // it does not run after errors in these parts
}

// A severity says what becomes of the problems of a check. Zero is invalid, so that a new check
// cannot forget a path.
type severity uint8

const (
	skip severity = iota + 1
	warn
	refuse // except for what the check itself calls a warning

	refuseUnlessDenied  // like refuse, but a missing privilege only warns, see lacksPrivilege
	refuseUnlessAddress // and a virtual address only warns: that may pass, and the cluster needs the vote
)

// A scope says on which nodes a check runs.
type scope uint8

const (
	anyNode scope = iota
	serving       // not on a witness, which has no clients
)

const syntax = checks.FaultySyntax

var allChecks = []check{
	// name, function; --check, start, reload, command; nodes; unless
	{"cluster", clusterProblems, refuseUnlessDenied, refuseUnlessAddress, skip, skip, anyNode, syntax | checks.FaultyCluster},
	{"network", networkFaults, refuse, refuse, skip, skip, serving, syntax | checks.FaultyCluster}, // for a reload, see Machine.Faults
	{"open files", fileLimitProblems, refuse, refuse, skip, refuse, serving, 0},
	{"dsr_if", eachService(directProblems), refuseUnlessDenied, refuseUnlessAddress, skip, refuse, serving, syntax},

	// A start needs only the certificate. A reload reads all files again, and a command reads the files
	// that it names.
	{"files", eachService(inspectFiles), refuse, skip, refuse, skip, serving, syntax},
	{"certificate", eachService(tlsProblems), skip, refuse, skip, skip, serving, syntax},
	{"changed acme_ca_file", changedACMERoots, skip, skip, skip, refuse, serving, 0},
	{"keys of acme", acmeKeyProblems, refuse, warn, skip, refuse, serving, syntax},
	{"hook of acme_dns", dnsHookProblems, refuse, warn, skip, refuse, serving, syntax},
	{"files of lines", eachService(lineFileProblems), refuse, warn, refuse, skip, serving, syntax},
	{"idle lines in files", idleLineProblems, refuse, warn, skip, skip, serving, syntax},
	{"changed files of lines", eachService(changedLineFiles), skip, skip, skip, refuse, serving, 0},
	{"changed files", eachService(changedFiles), skip, skip, skip, refuse, serving, 0},

	{"transparent", eachService(transparentProblems), warn, warn, skip, skip, serving, syntax},
	{"survive", eachService(surviveProblems), warn, warn, skip, skip, serving, syntax},
	{"ephemeral ports", eachService(localPortProblems), warn, warn, skip, skip, serving, syntax},
	{"CPU quota", cpuQuotaProblems, warn, warn, skip, skip, serving, syntax | checks.FaultyCluster},
	{"geoip_db", geoIPProblems, refuse, refuse, skip, skip, serving, 0},

	// An unwritable log does not stop a start, see logs.Clients. A command opens its log itself.
	{"logs", logProblems, refuseUnlessDenied, skip, refuse, skip, anyNode, checks.FaultyLogs},
	// The start itself fails on what is missing.
	{"requirements", missingRequirements, refuseUnlessDenied, skip, skip, skip, anyNode, 0},
	// These are about the user who checks. A running process may have dropped its capabilities.
	{"low ports", lowPortWarnings, warn, skip, skip, skip, anyNode, 0},
	{"capabilities of survive", surviveCapabilityWarnings, warn, skip, skip, skip, serving, 0},
}

// subject is what a check looks at.
type subject struct {
	Machine
	local   *config.Local
	view    *state.View
	witness bool
	running *Process // nil: --check or a start

	// Many services may name the same files, which are read only once for each check.
	tlsFaults results[tlsFiles, []proxy.FileFault]
	tlsErrors results[tlsFiles, error]
	lineFiles results[lineFile, checkedLineFile]
}

// results has the outcome of a check for each of its inputs so far.
type results[K comparable, V any] map[K]V

// of returns the outcome for key, and calls check if there is none yet.
func (r *results[K, V]) of(key K, check func() V) V {
	if *r == nil {
		*r = results[K, V]{}
	}
	if _, known := (*r)[key]; !known {
		(*r)[key] = check()
	}
	return (*r)[key]
}

// run runs the checks of one path, whose column on selects.
func (s *subject) run(on func(*check) severity, faults checks.Faults) (all []config.Problem) {
	for i := range allChecks {
		c := &allChecks[i]
		if on(c) == skip || (c.scope == serving && s.witness) || c.unless&faults != 0 {
			continue
		}
		for _, p := range c.run(s) {
			p.Warning = p.Warning || on(c).onlyWarns(p.Err)
			all = append(all, p)
		}
	}
	return all
}

func (s severity) onlyWarns(err error) bool {
	_, aboutAddress := errors.AsType[*vip.AddressError](err)
	return s == warn || (s == refuseUnlessDenied && lacksPrivilege(err)) || (s == refuseUnlessAddress && aboutAddress)
}

// eachService turns a check of one service into a check of all services.
func eachService(run func(*subject, *state.Service) []config.Problem) func(*subject) []config.Problem {
	return func(c *subject) (all []config.Problem) {
		for _, s := range c.view.Services {
			for _, p := range run(c, s) {
				p.Service = s.Name
				all = append(all, p)
			}
		}
		return all
	}
}

// problem returns err as the problem of a keyword; none for nil.
func problem(keyword string, err error) []config.Problem {
	if err == nil {
		return nil
	}
	return []config.Problem{{Keyword: keyword, Err: err}}
}
