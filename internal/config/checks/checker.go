package checks

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"

	"pen/internal/config"
	"pen/state"
)

// Checker validates a whole configuration without starting anything (pen --check).
type Checker struct {
	Resolve        config.Resolver // nil: the system's
	ResolveTimeout time.Duration   // timeout for all DNS lookups together; 0: 12 seconds
	// Machine returns the problems that depend on this machine; nil: not checked. It is called last.
	Machine func(*config.Plan, Faults) []config.Problem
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
func (c Checker) Check(ctx context.Context, line *config.CommandLine) config.Report {
	var report config.Report
	var file []config.Statement
	if line.Local.File != "" {
		start, err := config.ParseStart(line.Local.File)
		file = start.Statements
		if errs, ok := errors.AsType[config.Errors](err); ok {
			report = append(report, errs.Findings()...)
		}
		report = append(report, start.Warnings.Findings()...)
	}
	if config.IsSiteFile(line.Local.File) {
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
	planner := config.Planner{Resolve: c.Resolve, ResolveTimeout: c.ResolveTimeout, Now: time.Now(), Local: line.Local, AllowUnresolved: line.Offline || c.Starting}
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
func (c Checker) Examine(plan *config.Plan, statements []config.Statement) config.Report {
	return c.examine(plan, statements, false)
}

func (c Checker) examine(plan *config.Plan, statements []config.Statement, broken bool) config.Report {
	a := checkRun{Checker: c, Plan: plan, positions: positionsOf(statements, plan.View), broken: broken}
	a.classic = areClassic(statements)
	a.saved = savedFiles(statements)
	a.run(statements)
	a.findings.AttachLines(statements)
	return a.findings
}

// A checkRun is one run of all checks: its input, its findings so far, and what it computes only once.
type checkRun struct {
	Checker
	*config.Plan
	positions map[position]config.Pos
	broken    bool            // earlier errors may have dropped some settings
	classic   bool            // the classic pen accepts all statements
	saved     map[string]bool // the files that `write` has generated; with "" if there is one
	findings  config.Report
	files     *config.Mentioned // for a command, the lines of the settings that it changes; else nil
	declined  map[position]bool // for a command, see declinedLimits
	addresses *config.AddressRules

	entriesOf   map[string][]*state.Service // see setting.entries
	ineffective map[position]bool           // idle settings, see idleLines
	routesOf    map[string]*serviceRoutes   // see routesOfService
	ways        ways
	behindTLS   map[string]bool                  // see View.BehindTLS
	writers     map[config.Pos]*config.Statement // see writerOf
	leaving     map[string]leavingRoutes         // see leavingRoutesOf
	inForce     []*config.Statement              // see linesInForce
}

func (c *checkRun) run(statements []config.Statement) {
	c.addresses = config.NewAddressRules(&c.Local, c.View)
	c.entriesOf = entriesByTarget(c.View)
	c.ways = waysOf(c.View)
	c.behindTLS = c.View.BehindTLS()
	c.ineffective = map[position]bool{}
	c.writers = writersOf(statements)
	idle := c.idleLines(statements)
	c.idleBesideKey(statements)
	if !c.Listening() && !c.onlyAddresses() && !c.broken {
		what := "no listener: add `listen PORT`"
		if c.Local.Clustered() { // the first leader seeds the cluster's settings
			what += "; all nodes have the same file, also a witness, which opens none"
		}
		c.errorf(position{}, "%s", what)
	}
	c.storedConfig(statements)
	faults := c.faultsIn(FaultyCluster, c.cluster)
	c.listeners()
	c.services()
	c.literalPaths(statements)
	c.acmeDNS()
	c.control()
	c.controlLoopback()
	c.httpPort("metrics", c.Local.Metrics)
	c.httpPort("web", c.Local.Web)
	faults |= c.faultsIn(FaultyLogs, c.logs)
	c.addIdle(idle)
	c.duplicates(statements)
	c.replacedRestrictions(statements)
	c.remainingClauses(statements)
	c.unroutedRestrictions(statements)
	c.defaultRoutesPastRedirect(statements)
	c.cutValues(statements)
	c.placeholders(statements)
	c.bareTimes(statements)
	c.unusedLists(statements)
	c.forwardedInTargets(statements)
	c.noHTTPErrors(statements)
	c.ignoredLines(statements)
	c.machine(faults)
}

// faultsIn runs the checks of a part, and returns that part if they find an error that stops every start.
func (c *checkRun) faultsIn(part Faults, check func()) Faults {
	before := len(c.findings)
	check()
	if c.findings[before:].Lenient().OK() {
		return 0
	}
	return part
}

// machine adds the problems that depend on the machine, each at the line of its keyword.
func (c *checkRun) machine(faults Faults) {
	if c.Machine == nil {
		return
	}
	if c.broken {
		faults |= FaultySyntax
	}
	for _, p := range c.Machine(c.Plan, faults) {
		at := position{service: p.Service, word: p.Keyword, index: p.Index}
		switch {
		case p.Strict:
			c.refusef(at, "%v", p.Err)
		case p.Warning:
			c.warnf(at, "%v", p.Err)
		default:
			c.errorf(at, "%v", p.Err)
		}
	}
}

// onlyAddresses reports whether the file has no servers, and sets up virtual addresses, a holder or
// stored_config, or is a site file. Such a file needs no listener. In a file with servers, a missing
// listener is a mistake.
func (c *checkRun) onlyAddresses() bool {
	return (len(c.Local.Virtual()) > 0 || c.Local.HasHolder() || c.Local.StoredConfig || config.IsSiteFile(c.Local.File)) &&
		!slices.ContainsFunc(c.View.Services, func(s *state.Service) bool { return len(s.Servers) > 0 })
}

// services runs the checks of each service, and those of the access lists.
func (c *checkRun) services() {
	for _, s := range c.View.Services {
		c.renumberedSlots(s)
		s = s.ByNumber()
		c.required(s)
		c.servers(s)
		c.modes(s)
		c.proxyHeader(s)
		c.tls(s)
		c.serverTLS(s)
		c.direct(s)
		c.health(s)
		c.clientLimits(s)
		c.queue(s)
		c.clientFrom(s)
		c.answers(s)
		c.rules(s)
		c.restrictions(s)
		c.routes(s)
		c.passthrough(s)
		c.targetCertificates(s)
		c.unaskedCAs(s)
		c.diverts(s)
		c.closedRoutes(s)
		c.routesWithoutNames(s)
		c.skippedRoutes(s)
		c.missedTargets(s)
		c.unlimitedTargets(s)
		c.largerBodyMax(s)
		c.forgeableIdentities(s)
		c.transparent(s)
		c.survive(s)
		c.serveStandby(s)
		c.reachability(s)
		c.sameMachines(s)
		c.unlikelyKey(s)
		c.follow(s)
		c.specialServers(s)
	}
	c.lists()
}

// adviseOfRefreshedNames extends the errors about names that a running node may accept. A check does
// not know which servers that node has.
func adviseOfRefreshedNames(errs config.Errors, names []config.UnresolvedName) {
	refreshed := map[config.Pos]bool{}
	for _, n := range names {
		refreshed[n.Pos] = n.Refreshed
	}
	for _, e := range errs {
		if refreshed[e.Pos] {
			e.What += "; a running pen accepts a name that a server of this service already has: " +
				"check with --offline, or with `penctl apply FILE check` or `penctl reload check`"
		}
	}
}

// areClassic reports whether there are statements, and the classic pen accepts all of them.
func areClassic(statements []config.Statement) bool {
	return len(statements) > 0 && !slices.ContainsFunc(statements, func(s config.Statement) bool { return !s.IsClassic() })
}
