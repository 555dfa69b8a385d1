package config

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"pen/state"
)

// Planner turns statements into one command. Nothing is changed by it.
type Planner struct {
	Resolve  Resolver      // nil: the system's
	Patience time.Duration // for all names together; 0: 5 seconds
	View     *state.View   // the state as it is; nil: that of a new machine
	Local    Local         // the settings as they are
	Now      time.Time
	// Rebuild empties each access list that the statements add to before they
	// do, so that reading a file again does not add its entries twice. All else
	// is additive, as in the original.
	Rebuild bool
	// AllowUnresolved says that what names stand for may be missing: a name server that is not
	// there yet, or does not know a name any more, must not keep pen from its work.
	AllowUnresolved bool
	// Running says that the process has started: what matters only at start is
	// noted for Write, and otherwise stays as it is. Rebuild implies it.
	Running bool
}

// Plan is what statements come to.
type Plan struct {
	Ops     []state.Op
	View    *state.View // the state as it will be
	Local   Local
	Replies string // of the statements of files and of -O, as the original prints them at start

	// Unresolved are the names that had no address, where that is no error.
	Unresolved []UnresolvedName

	// DefaultLimits are the limits, and in a cluster the hash, that the services have if they are new, because the statements
	// name none. A plan for a state that runs has them among its Ops; one for a new machine has
	// not, since whoever merges it knows which services are new.
	DefaultLimits []state.Set

	// Mentioned is what the statements are about, for Write.
	Mentioned *Mentioned

	explicitWeights explicitWeights // see Weights
}

// UnresolvedName is a name for which nobody could tell an address.
type UnresolvedName struct {
	Pos
	Name string
	Err  error
}

// Listening reports whether any service has a listener.
func (p *Plan) Listening() bool {
	return slices.ContainsFunc(p.View.Services, func(s *state.Service) bool { return s.Listen.Text != "" })
}

const (
	defaultPatience = 5 * time.Second
	maxRefusals     = 20 // of the machine, each costs a pass
)

// Plan resolves all names at once and checks the whole; it is for all statements
// or for none. The error is of type Errors and has every statement that can not
// be carried out.
func (p Planner) Plan(ctx context.Context, statements []Statement) (*Plan, error) {
	plan, errs := p.plan(ctx, statements)
	if len(errs) > 0 {
		return nil, errs
	}
	return plan, nil
}

// Ops are the changes that one statement of the control port asks for, as
// Statement.Ops; a service that it adds to a cluster gets its first choice. The
// error is a *Refused.
func (p Planner) Ops(ctx context.Context, s *Statement) ([]state.Op, error) {
	ops, err := s.Ops(ctx, p.Resolve, p.View, p.Now)
	first := defaultHash{clustered: p.Local.Clustered(), level: p.View.Level()}
	exists := func(name string) bool { return p.View.Service(name) != nil }
	return first.insertInto(limits{}.insertInto(ops, first.clustered, p.View.Level(), exists), exists), err
}

// step is the operations of one statement.
type step struct {
	statement *Statement
	ops       []state.Op
}

// plan leaves out what can not be carried out.
func (p Planner) plan(ctx context.Context, statements []Statement) (*Plan, Errors) {
	if p.View == nil {
		p.View = state.New().View()
	}
	if p.Patience == 0 {
		p.Patience = defaultPatience
	}
	ctx, cancel := context.WithTimeout(ctx, p.Patience)
	defer cancel()

	plan := &Plan{Local: p.settings(statements), Mentioned: newMentioned(statements), explicitWeights: explicitWeights{}}
	first := newDefaultHash(plan.Local.Clustered(), p.View.Level(), statements)
	d := planDraft{services: map[string]*serviceDraft{}, view: p.View, first: first}
	said := newLimits(statements)
	if p.Running || p.Rebuild {
		d.limits = said
	}
	e := &environment{
		ctx: ctx, resolve: resolveAll(ctx, p.Resolve, statements), now: p.Now,
		view: p.View, allowUnresolved: p.AllowUnresolved,
		blacklist:   func(name string) int { return d.service(name).blacklist },
		port:        func(name string) uint16 { return d.service(name).port },
		servers:     d.servers,
		namedServer: func(service, name string) int { return d.service(service).find(name) },
	}
	if p.Running || p.Rebuild {
		e.setting = settingsOf(p.View)
	}
	d.findPorts(e, statements)

	var errs Errors
	var steps []step
	if first.clustered && !p.Running && !p.Rebuild && len(state.Ops(p.View)) == 0 {
		steps = append(steps, step{ops: first.opsFor(state.DefaultService)})
	}
	if p.Rebuild {
		steps = append(steps, step{ops: clearLists(statements)})
	}
	for i := range statements {
		s := &statements[i]
		ops, err := d.step(e, s)
		if err != nil {
			errs = append(errs, &Error{Pos: s.Pos, What: err.Error(), Err: err})
			continue
		}
		plan.explicitWeights.said(s, ops)
		if len(ops) > 0 {
			steps = append(steps, step{s, ops})
		}
	}
	if p.AllowUnresolved {
		plan.Unresolved = unresolvedNames(e, statements)
	}
	if p.Running || p.Rebuild {
		steps = append(steps, step{ops: plan.Weights(p.View, flatten(steps))})
	}
	plan.apply(p, steps, &errs)
	for _, s := range plan.View.Services {
		plan.DefaultLimits = append(plan.DefaultLimits, said.forService(s.Name)...)
		if len(first.opsFor(s.Name)) > 0 {
			plan.DefaultLimits = append(plan.DefaultLimits, hashMachine(s.Name))
		}
	}
	plan.reply(statements)
	return plan, errs
}

// settings are those of this process as the statements leave them.
func (p Planner) settings(statements []Statement) Local {
	l := p.Local
	filed := map[string]string{}
	for i := range statements {
		s := &statements[i]
		if !s.Keyword.StartOnly || !p.Running && !p.Rebuild {
			s.Set(&l)
		}
		if s.Keyword.StartOnly && s.context == InFile {
			s.rememberStart(filed, filepath.Dir(l.File))
		}
	}
	if len(filed) > 0 {
		l.Filed = maps.Clone(p.Local.Filed)
		if l.Filed == nil {
			l.Filed = map[string]string{}
		}
		maps.Copy(l.Filed, filed)
	}
	l.fillDefaults()
	return l
}

// rememberStart remembers what a file has said about the start; home is the directory of
// the one that is written.
func (s *Statement) rememberStart(filed map[string]string, home string) {
	text := strings.Join(append([]string{s.what()}, s.texts(0)...), " ")
	if before := filed[s.Keyword.Name]; s.Keyword.Repeatable && before != "" {
		text = before + "\n" + text
	}
	if s.Keyword.Name == "cluster_key" {
		text = relocateKeyPath(text, s.dir, home)
	}
	filed[s.Keyword.Name] = text
}

// reply gathers the answers. They are read when all is done, so of a setting that
// is given twice the last value is told twice.
func (p *Plan) reply(statements []Statement) {
	var b strings.Builder
	for i := range statements {
		if s := &statements[i]; !s.quiet && s.context != InControl {
			b.WriteString(s.Reply(p.View, &p.Local))
		}
	}
	p.Replies = b.String()
}

// apply tries the steps on the state. What the machine refuses is left out.
func (p *Plan) apply(from Planner, steps []step, errs *Errors) {
	p.View = from.View
	for range maxRefusals {
		view, err := from.View.Preview(state.Command{Time: state.At(from.Now), Ops: flatten(steps)})
		if err == nil {
			p.View, p.Ops = view, flatten(steps)
			return
		}
		e := &Error{What: err.Error(), Err: err}
		*errs = append(*errs, e)
		refused, ok := errors.AsType[*state.OpError](err)
		if !ok {
			return
		}
		bad := stepOf(steps, refused.Index)
		if steps[bad].statement == nil {
			return
		}
		e.Pos = steps[bad].statement.Pos
		rest := steps[bad+1:]
		if list := steps[bad].list(); list != nil { // what follows it there would be refused, too
			rest = slices.DeleteFunc(rest, func(s step) bool { other := s.list(); return other != nil && *other == *list })
		}
		steps = append(steps[:bad], rest...)
	}
}

// stepOf is the step that an operation belongs to.
func stepOf(steps []step, op int) int {
	return slices.IndexFunc(steps, func(s step) bool { op -= len(s.ops); return op < 0 })
}

// list is the access list that a step adds an entry to; nil: none.
func (s step) list() *state.List {
	if s.statement == nil || s.statement.Keyword.Name != "acl" || s.statement.No {
		return nil
	}
	l := s.statement.Args[0].list()
	return &l
}

func flatten(steps []step) []state.Op {
	var all []state.Op
	for _, s := range steps {
		all = append(all, s.ops...)
	}
	return all
}

// serviceDraft is as much of a service as later statements depend on.
type serviceDraft struct {
	blacklist int
	servers   int
	port      uint16
	names     map[int]string // of servers
}

func (s *serviceDraft) find(name string) int {
	for i := range s.servers {
		if s.names[i] == name {
			return i
		}
	}
	return state.None
}

// planDraft follows what the statements before have done.
type planDraft struct {
	view     *state.View
	services map[string]*serviceDraft
	first    defaultHash
	limits   limits   // nil: new services have none beside the defaults
	gone     []string // services that a statement has removed
}

// service returns the draft of a service, whether it exists or not.
func (p *planDraft) service(name string) *serviceDraft {
	o := p.services[name]
	if o == nil {
		s := serviceOr(p.view, name)
		o = &serviceDraft{blacklist: s.Blacklist, servers: len(s.Servers), port: s.Listen.Addr.Port(), names: map[int]string{}}
		for i := range s.Servers {
			if called := s.Servers[i].Name; called != "" {
				o.names[i] = called
			}
		}
		p.services[name] = o
	}
	return o
}

// exists reports whether a service is there after the statements so far.
func (p *planDraft) exists(name string) bool {
	return !slices.Contains(p.gone, name) && (p.services[name] != nil || p.view.Service(name) != nil)
}

func (p *planDraft) servers(name string) int {
	if !p.exists(name) {
		return -1
	}
	return p.service(name).servers
}

// findPorts looks for the listeners that will be, since a server without a port
// takes theirs wherever it stands.
func (p *planDraft) findPorts(e *environment, statements []Statement) {
	ports := map[string]uint16{}
	for _, s := range statements {
		if s.Keyword.Name != "listen" || len(s.Args) == 0 {
			continue
		}
		if l, err := e.listen(s.Args[0].Text); err == nil {
			ports[s.Service] = l.Addr.Port()
		}
	}
	e.port = func(name string) uint16 {
		if port, ok := ports[name]; ok {
			return port
		}
		return p.service(name).port
	}
}

// step returns the operations of one statement. In a file a service comes
// into being with the first statement about it.
func (p *planDraft) step(e *environment, s *Statement) ([]state.Op, error) {
	switch {
	case s.Keyword.Kind != KindReplicated:
		return nil, nil
	case s.Keyword.PerService && s.context == InControl && !p.exists(s.Service):
		return nil, notFoundError(fmt.Errorf("no service %s", s.Service))
	}
	ops, err := s.operations(e)
	if err != nil || len(ops) == 0 {
		return nil, err
	}
	if s.Keyword.PerService && !p.exists(s.Service) {
		ops = slices.Insert(ops, 0, state.Op(state.AddService{Service: s.Service}))
	}
	if p.limits != nil {
		ops = p.limits.insertInto(ops, p.first.clustered, p.view.Level(), p.exists)
	}
	ops = p.first.insertInto(ops, p.exists)
	for _, op := range ops {
		p.update(op)
	}
	return ops, nil
}

// update keeps the outlines right.
func (p *planDraft) update(op state.Op) {
	switch op := op.(type) {
	case state.AddService:
		p.service(op.Service)
		p.gone = slices.DeleteFunc(p.gone, func(name string) bool { return name == op.Service })
	case state.RemoveService:
		p.services[op.Service] = &serviceDraft{blacklist: state.Defaults().Blacklist, names: map[int]string{}}
		if op.Service != state.DefaultService {
			p.gone = append(p.gone, op.Service)
		}
	case state.Set:
		if op.Option == state.OptBlacklist {
			p.service(op.Service).blacklist = op.Value.Int()
		}
	case state.SetServer:
		s := p.service(op.Service)
		s.servers = max(s.servers, op.Index+1)
		if op.Fields&state.FieldName != 0 {
			s.names[op.Index] = op.Server.Name
		}
	case state.RemoveServer:
		delete(p.service(op.Service).names, op.Index)
		if s := p.service(op.Service); op.Index == s.servers-1 && op.Index >= 0 {
			s.servers--
		}
	}
}
