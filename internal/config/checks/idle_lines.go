package checks

import (
	"slices"
	"strings"
	"sync"

	"pen/internal/base/textfmt"
	"pen/internal/config"
	"pen/state"
)

// A line is idle if it has no effect where it stands. Each keyword declares its preconditions in its
// config.Traits, needs.go tests them, and this file reports the lines whose preconditions are not met.

// A setting is a keyword in a service.
type setting struct {
	*state.Service
	word string
	all  *checkRun
}

// options returns the state options that the setting's keyword sets.
func (s *setting) options() []state.Option { return optionsByKeyword()[s.word] }

// keywords are all keywords, sorted by name.
var keywords = sync.OnceValue(config.Keywords)

var optionsByKeyword = sync.OnceValue(func() map[string][]state.Option {
	all := map[string][]state.Option{}
	for _, o := range state.Options() {
		word := config.KeywordOf(o).Name
		all[word] = append(all[word], o)
	}
	for _, k := range keywords() {
		for _, other := range k.StandsFor {
			all[k.Name] = append(all[k.Name], all[other]...)
		}
	}
	return all
})

// unset holds the settings of a service without any line.
var unset = state.Defaults()

// differs reports whether o has another value than its default.
func (s *setting) differs(o state.Option) bool {
	if o.Global() {
		return s.all.View.Global.Get(o) != new(state.Global).Get(o)
	}
	return s.Get(o) != unset.Get(o) &&
		!slices.Contains(state.NewServiceLimits(s.Name), state.Set{Service: s.Name, Option: o, Value: s.Get(o)})
}

// isOn reports whether the setting differs from its default. A list of rules is on if it is not empty.
// Any other keyword without state options always counts as on.
func (s *setting) isOn() bool {
	switch s.word {
	case "header":
		return len(s.Headers) > 0
	case "health_header":
		return len(s.HealthHeaders) > 0
	case "divert":
		return len(s.Diverts) > 0
	case "server":
		return slices.ContainsFunc(s.Servers, func(v state.Server) bool { return v.Host != "" })
	case "auth", "path":
		return len(s.Restrictions) > 0
	}
	return len(s.options()) == 0 || slices.ContainsFunc(s.options(), s.differs)
}

// isSameIn reports whether others is not empty, and the setting has the same value in all of them.
func (s *setting) isSameIn(others []*state.Service) bool {
	return len(others) > 0 && len(s.options()) > 0 && !slices.ContainsFunc(others, func(other *state.Service) bool {
		return slices.ContainsFunc(s.options(), func(o state.Option) bool { return other.Get(o) != s.Get(o) })
	})
}

// entries returns the other services that listen and have a route to the setting's service.
func (s *setting) entries() []*state.Service { return s.all.entriesOf[s.Name] }

// listeners returns the services through whose listeners clients reach the setting's service.
func (s *setting) listeners() []*state.Service {
	if s.Listen.Text == "" {
		return s.entries()
	}
	return append(slices.Clip(s.entries()), s.Service)
}

// targets returns the other services with servers to which the setting's service has a route.
func (s *setting) targets() []*state.Service {
	return slices.DeleteFunc(s.all.View.Reachable(s.Service), func(to *state.Service) bool {
		return to.Name == s.Name || !to.HasServers()
	})
}

func entriesByTarget(v *state.View) map[string][]*state.Service {
	all := map[string][]*state.Service{}
	for _, s := range v.Services {
		for to := range s.RouteTargets() {
			if known := all[to]; s.Listen.Text != "" &&
				to != s.Name &&
				(len(known) == 0 || known[len(known)-1] != s) {
				all[to] = append(known, s)
			}
		}
	}
	return all
}

// routesAllAway reports whether no client is left for the service's own servers.
func (s *setting) routesAllAway() bool {
	if s.Listen.Text == "" || !s.Routes["*"].Exists() || len(s.entries()) > 0 {
		return false
	}
	for _, r := range s.Routes {
		if r.Answer == "" && r.To == s.Name {
			return false
		}
	}
	return true
}

// forwards reports whether the service sends clients to its own servers. A service that has no servers
// and does nothing else with its clients is assumed to get servers later, by commands.
func (s *setting) forwards() bool {
	return s.Abuse != nil || (!s.routesAllAway() && (s.Emergency != nil || !s.Serverless()))
}

// isParked reports whether the service has servers or an answer, but gets no clients, like the spare half of a
// blue/green pair. Its idle lines are not meant for another service, so no client misses them.
func (s *setting) isParked() bool {
	couldServe := s.HasServers() || s.HTTP.AnswersAll() || s.HTTP.ErrorPage != ""
	return s.Name != state.DefaultService && couldServe && len(s.listeners()) == 0
}

// isRepeated reports whether the setting is on the wrong side of a route, but the services on the right
// side have the same value, so that it applies to the clients anyway.
func (s *setting) isRepeated(k *config.Keyword) bool {
	if k.Side == config.AtHandshake {
		asksNobody := func(from *state.Service) bool { return !from.TLS.AsksClients() }
		return s.Listen.Text == "" && s.isSameIn(s.entries()) && !slices.ContainsFunc(s.entries(), asksNobody)
	}
	return (k.Side == config.AtListener && s.Listen.Text == "" && s.isSameIn(s.entries())) ||
		(k.Side == config.AtServers && !s.forwards() && s.isSameIn(s.targets()))
}

// whyIdle returns why the setting has no effect, as the part of the message that follows the keyword.
// It returns "" if the setting has an effect.
func (s *setting) whyIdle(k *config.Keyword) string {
	if why := s.whyMisplaced(k); why != "" {
		return why
	}
	return s.lacks(k.Awaits)
}

// whyMisplaced is whyIdle without what the setting awaits.
func (s *setting) whyMisplaced(k *config.Keyword) string {
	if why := onItsSide(k.Side)(s); why != "" {
		return why
	}
	if why := itsEngine(s); why != "" {
		return why
	}
	return s.lacks(k.Needs...)
}

// belongsIn returns a message suffix that names the services in which a line would take effect.
func belongsIn(services []*state.Service) string {
	const some = 3
	var names []string
	for _, s := range services {
		names = append(names, s.Name)
	}
	switch {
	case len(names) == 0:
		return ""
	case len(names) == 1:
		return ": it belongs in service " + names[0]
	case len(names) > some:
		names = append(names[:some], "others")
	}
	return ": it belongs in the services " + textfmt.And(names)
}

// required reports an error for each setting of a service that lacks what its keyword requires. It
// does not look at statements, so it also covers settings made by commands.
func (c *checkRun) required(service *state.Service) {
	for _, k := range keywords() {
		s := setting{service, k.Name, c}
		if why := s.lacks(k.Requires); why != "" && s.isOn() {
			c.errorf(position{s.Name, s.word, 0}, "%s %s", s.word, why)
		}
	}
}

// A verdict says whether a line of a file has an effect. A line of `defaults` has a copy in each
// service, but only one verdict.
type verdict struct {
	line *config.Statement
	why  string // why the line is idle, from the first of its weightiest copies; empty: a copy has an effect
	kind idleKind
}

// An idleKind says what follows from an idle line. Among the copies of a line, the greatest decides.
type idleKind uint8

const (
	idleSpare    idleKind = iota // a warning: no client misses the line
	idleFault                    // a strict finding
	idleAwaiting                 // a warning, see config.Traits.Awaits
)

// lineKey identifies all copies of one line. Copies come from `defaults`, and from `write`, which saves
// a line of `defaults` in each service.
type lineKey struct {
	config.Pos
	text string
}

// idleLines returns a finding for each line that has no effect in any service. It also marks each idle
// setting in c.ineffective, which suppresses other warnings about it.
func (c *checkRun) idleLines(statements []config.Statement) (all config.Report) {
	if c.broken { // the dropped line may be the one that is needed
		return nil
	}
	var verdicts []*verdict
	byLine := map[lineKey]*verdict{}
	for _, line := range c.linesInForce(statements) {
		v := c.judge(line)
		key := lineKey{line.Pos, line.Canonical()}
		if line.Generated && line.Keyword.CanBeDefault() && line.Keyword.Name != "route" { // a route is saved only where it acts
			key.Pos = config.Pos{}
		} else if !line.Inherited {
			key.text += " " + line.Service // options have no line numbers
		}
		switch first := byLine[key]; {
		case v == nil:
		case first == nil:
			verdicts, byLine[key] = append(verdicts, v), v
		case v.why == "":
			first.why = ""
		case v.kind > first.kind && first.why != "":
			*first = *v
		}
	}
	for _, v := range slices.Concat(verdicts, unusedDefaults(statements), c.unusedDefaultRoutes(statements), c.idleNoHeaders(statements)) {
		if v.why != "" {
			all = append(all, c.idleFinding(v))
		}
	}
	return all
}

// linesInForce is findLinesInForce for the statements that c checks, which it goes through only once.
func (c *checkRun) linesInForce(statements []config.Statement) []*config.Statement {
	if c.inForce == nil {
		c.inForce = findLinesInForce(statements)
	}
	return c.inForce
}

// findLinesInForce returns one statement for each setting that has a side or needs, and that is not turned
// off again. It is the setting's last statement, or for `server` the service's first.
func findLinesInForce(statements []config.Statement) (all []*config.Statement) {
	index := map[position]int{}
	for i := range statements {
		s := &statements[i]
		if k := s.Keyword; (k.Side == config.Anywhere && len(k.Needs) == 0 && k.Awaits == 0) || s.AsksValue() {
			continue
		}
		if s.WhyIgnored() != "" {
			continue // it has its own warning
		}
		if j, known := index[positionOf(s)]; !known {
			index[positionOf(s)], all = len(all), append(all, s)
		} else if s.Keyword.Name != "server" {
			all[j] = s
		}
	}
	return slices.DeleteFunc(all, func(s *config.Statement) bool { return s.No })
}

// judge returns the verdict on a statement in its own service. It returns nil if the service is gone,
// the setting is off or repeated on the right side of a route, or the line is a route of `defaults`.
func (c *checkRun) judge(line *config.Statement) *verdict {
	s := setting{c.View.Service(line.Service), line.Keyword.Name, c}
	if !line.Keyword.PerService {
		s.Service = config.ServiceOrEmpty(c.View, state.DefaultService)
	}
	if s.Service == nil || !s.isOn() || s.isRepeated(line.Keyword) || line.IsDefaultRoute() {
		return nil
	}
	v := &verdict{line, s.whyIdle(line.Keyword), idleFault}
	if v.why == "" {
		return v
	}
	if at := positionOf(line); s.word != "server" { // the first server's own faults still count
		c.ineffective[at] = true
		for _, spelled := range line.Keyword.StandsFor {
			c.ineffective[position{at.service, spelled, 0}] = true
		}
	}
	guards := line.Keyword.Guards || (s.word == "route" && c.routeRestrictsMore(line.Route(), s.Service))
	switch {
	case s.whyMisplaced(line.Keyword) == "":
		v.kind = idleAwaiting
	case s.isParked(), line.Generated && !guards: // `write` also saves what a command has left idle
		v.kind = idleSpare
	}
	return v
}

// restrictsMore reports whether the service `to` may refuse clients that the service `other` admits.
func (c *checkRun) restrictsMore(to, other *state.Service) bool {
	if to == nil {
		return false
	}
	for _, k := range keywords() {
		if s := (setting{to, k.Name, c}); k.Guards &&
			k.Side == config.AtClients &&
			k.Name != "divert" && // it does not apply to routed clients
			s.isOn() &&
			!s.isSameIn([]*state.Service{other}) {
			return true
		}
	}
	return refusesAll(to) || requiresMore(to, other)
}

// routeRestrictsMore is restrictsMore for the service or the answer of a route.
func (c *checkRun) routeRestrictsMore(r state.Route, other *state.Service) bool {
	return isRefusal(r.OwnAnswer()) || c.restrictsMore(c.View.Target(r), other)
}

// unusedDefaults returns the verdicts on the lines of each `defaults` that no service follows.
func unusedDefaults(statements []config.Statement) (all []*verdict) {
	for i := range statements {
		for _, line := range statements[i].UnusedDefaults {
			line.Inherited = true
			if !line.No {
				all = append(all, &verdict{&line, "has no effect: no new service follows", idleFault})
			}
		}
	}
	return all
}

// idleNoHeaders returns the verdicts on the `no header` lines that have no rule to delete. A command has
// its own errors for that.
func (c *checkRun) idleNoHeaders(statements []config.Statement) (all []*verdict) {
	ruled, reported := map[position]bool{}, map[config.Pos]bool{} // a line of `defaults` has a copy in each service
	for i := range statements {
		line := &statements[i]
		if line.Keyword.Name != "header" || len(line.Args) == 0 || line.Context == config.InControl {
			continue
		}
		if s := c.View.Service(line.Service); line.No && !ruled[positionOf(line)] && !reported[line.Pos] && s != nil {
			v := c.judgeNoHeader(line, s)
			reported[line.Pos] = v.why != ""
			all = append(all, v)
		}
		ruled[positionOf(line)] = true
	}
	return all
}

// judgeNoHeader returns the verdict on a `no header` line of s that deletes no rule.
func (c *checkRun) judgeNoHeader(line *config.Statement, s *state.Service) *verdict {
	rule := line.HeaderRule()
	drops := func(from *state.Service) bool { return config.DropsHeader(from, rule.Name) }
	owners := slices.DeleteFunc(slices.Clone(c.entriesOf[s.Name]), func(from *state.Service) bool {
		return len(from.Headers.Of(rule.Header())) == 0
	})
	switch {
	case len(s.Headers.Of(rule.Header())) > 0: // a later line has the rule
	case !rule.Response && slices.ContainsFunc((&setting{s, "header", c}).listeners(), drops):
		return &verdict{line, config.WhyStillDropped(rule.Name), idleFault}
	case len(owners) > 0 && !line.Inherited && s.Listen.Text == "":
		return &verdict{line, "has no effect on the rules of a listening service" + belongsIn(owners), idleFault}
	}
	return &verdict{line: line}
}

func (c *checkRun) idleFinding(v *verdict) config.Finding {
	at := positionOf(v.line)
	if !strings.HasPrefix(at.word, "route ") {
		at.word = v.line.Keyword.Name
	}
	if v.line.No {
		at.word = "no " + at.word
	}
	what := config.InService(at.service, at.word+" "+v.why)
	if v.line.Inherited {
		what = "defaults: " + at.word + " " + v.why
	}
	f := c.finding(v.kind == idleFault, v.line.Pos, what)
	f.Idle = true
	return f
}

// addIdle adds the findings of idleLines, except for lines that have an error already.
func (c *checkRun) addIdle(idle config.Report) {
	wrong := map[config.Pos]bool{}
	for _, f := range c.findings {
		if f.Severity == config.SeverityError {
			wrong[config.Pos{File: f.File, Line: f.Line, Column: f.Column}] = true
		}
	}
	c.findings = append(c.findings, slices.DeleteFunc(idle, func(f config.Finding) bool {
		return wrong[config.Pos{File: f.File, Line: f.Line, Column: f.Column}]
	})...)
}

// CommentOutIdle turns the lines for which a file would be refused as idle into comments. A sound site has
// such settings: each service gets all lines of `defaults`, and `no health` leaves those of its check.
func CommentOutIdle(lines []string, v *state.View, l *config.Local) {
	statements, _ := config.ParseReader("config", strings.NewReader(strings.Join(lines, "\n"))) // a line that is too long stays as it is
	for _, f := range (Checker{}).Examine(&config.Plan{View: v, Local: *l}, statements) {
		if !f.Idle || !f.Strict || f.Line == 0 {
			continue
		}
		if line := lines[f.Line-1]; !strings.HasPrefix(line, "server ") && !strings.HasPrefix(line, idlePrefix) {
			lines[f.Line-1] = idlePrefix + line
		}
	}
}

// idlePrefix begins the comments of CommentOutIdle.
const idlePrefix = "# no effect: "

// unusedDefaultRoutes returns a verdict for each route of `defaults`. The verdict's reason is empty if
// some service takes the route.
func (c *checkRun) unusedDefaultRoutes(statements []config.Statement) (all []*verdict) {
	byLine := map[config.Pos]*verdict{}
	for i := range statements {
		line := &statements[i]
		if !line.IsDefaultRoute() || line.No || c.View.Service(line.Service) == nil {
			continue
		}
		s := c.View.Service(line.Service)
		if byLine[line.Pos] == nil {
			byLine[line.Pos] = &verdict{line, "has no effect: no service that follows has listen and http", idleFault}
			all = append(all, byLine[line.Pos])
		}
		if takesDefaultRoutes(s) {
			byLine[line.Pos].why = ""
		}
	}
	return all
}
