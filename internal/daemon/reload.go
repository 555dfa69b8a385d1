package daemon

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"pen/internal/commands"
	"pen/internal/config"
	"pen/internal/dns"
	"pen/state"
)

// Reload reads the file again and takes it over whole, or changes nothing. What is told
// is for who asked: what has changed, and what can not.
//
// What becomes of a setting depends on what the file said when it was last read, what it says now, and
// what is in force:
//
//	last  now  in force   merged    classic
//	a     a    b          b         a         somebody has changed it since
//	a     c    b          c         c
//	a     -    b          default   default   a line was deleted
//	-     c    b          c         c
//	-     -    b          b         b
//
// Merged, which state.Merge works out, is for a state that outlives the process or is that of several
// nodes, see keepsState. A node alone that keeps nothing is a classic one: the file wins, as with the
// original. The settings of the process are in no state: there the file wins always, as at a start.
func (d *daemon) Reload(ctx context.Context, by string) (told []string, err error) {
	file := d.local.Load().File
	if file == "" {
		return nil, errors.New("there is no file to read again: start with -F FILE")
	}
	d.reloadMu.Lock()
	defer d.reloadMu.Unlock()
	statements, err := config.ParseFile(file)
	if err != nil {
		return nil, err
	}
	before, local := d.node.latest(ctx), d.local.Load()
	notes, err := d.applyFile(ctx, by, d.file.line.WithoutOverridden(statements))
	if err != nil {
		return nil, err
	}
	changes := append(config.Differences(before, d.state.View()), config.LocalDifferences(local, d.local.Load())...)
	facts := []any{"file", file, "by", by, "changes", len(changes)}
	if len(changes) > 0 {
		facts = append(facts, "what", strings.Join(commands.ChangeLines(changes, commands.MaxLoggedChanges), "; "))
	}
	d.log.Info("settings read again", facts...)
	return append(commands.ChangeLines(changes, commands.MaxReportedChanges), notes...), nil
}

// keepsState reports whether what was changed by hand is there after a restart, or on other nodes.
func keepsState(l *config.Local) bool { return l.DataDir != "" || l.Clustered() }

// applyFile brings the statements of a file into force, as one command, and then what is read with them.
// The notes are about what stays as it was.
func (d *daemon) applyFile(ctx context.Context, by string, statements []config.Statement) (notes []string, err error) {
	fresh := d.file.fresh()
	fresh.Resolve, fresh.AllowUnresolved = resolveOnce(config.SystemResolver), true // names of the command line are not what is read again
	plan, err := fresh.Plan(ctx, d.file.line.With(statements))
	if err != nil {
		return nil, err
	}
	if err := unresolvedIn(statements, plan.Unresolved); err != nil {
		return nil, err
	}
	before := d.state.View()
	if err := d.mergeFile(ctx, by, fresh, plan, statements); err != nil {
		return nil, err
	}
	overruled := overruledByOptions(d.file.line, &d.lastLocal, &plan.Local)
	d.lastLocal = plan.Local
	if notes, err = d.reloadFiles(); err != nil {
		return nil, err
	}
	change, words, more := d.node.fileRead(plan, before)
	movePorts, stay := d.movePorts(ctx, &plan.Local)
	d.change.Lock()
	now := *d.local.Load()
	change(&now)
	movePorts(&now)
	d.applyLocal(now)
	d.change.Unlock()
	notes = slices.Concat(notes, more, stay, overruled)
	if words = append(now.NeedsRestart(&plan.Local), words...); len(words) > 0 {
		notes = append(notes, strings.Join(words, ", ")+": as before until pen is started again")
		notes = slices.Concat(notes, whyRestart(words), nextStartErrors(&plan.Local, words))
		d.log.Warn("the file has changed what counts only at the start", "words", words)
	}
	return notes, nil
}

// overruledByOptions tells which changes of the file do not count, now or after a restart.
func overruledByOptions(line *config.CommandLine, last, now *config.Local) (notes []string) {
	for _, word := range slices.Sorted(maps.Keys(now.Filed)) {
		if now.Filed[word] != last.Filed[word] && line.Says(word) && !config.Lookup(word).Repeatable {
			notes = append(notes, word+": the command line of pen has it, too, and overrules the file")
		}
	}
	return notes
}

// unresolvedIn tells which names of the file have no address.
func unresolvedIn(file []config.Statement, names []config.UnresolvedName) error {
	var errs []error
	for _, n := range names {
		if slices.ContainsFunc(file, func(s config.Statement) bool { return s.Pos == n.Pos }) {
			errs = append(errs, fmt.Errorf("%v: resolve %s: %w", n.Pos, n.Name, n.Err))
		}
	}
	return errors.Join(errs...)
}

// maxMergeTries is how often a file is merged anew because another node's was read at
// the same time.
const maxMergeTries = 10

// mergeFile proposes what a file asks for, see Reload. After that the others' reload of the same file
// finds nothing to do.
func (d *daemon) mergeFile(ctx context.Context, by string, fresh config.Planner, plan *config.Plan, statements []config.Statement) error {
	for range maxMergeTries {
		now := d.state.View()
		var ops []state.Op
		var err error
		if keepsState(d.local.Load()) {
			ops, err = d.mergedOps(plan, statements)
		} else {
			ops, err = d.classicOps(ctx, now, fresh, plan, statements)
		}
		if err != nil {
			return err
		}
		err = d.Change(ctx, by, ops, d.applyReload(plan, statements), false)
		if err == nil || d.state.View().SeedSum() == now.SeedSum() {
			return err
		}
	}
	return errors.New("other files are read all the time: try again")
}

// mergedOps are what the file asks for otherwise than when one was last read.
func (d *daemon) mergedOps(plan *config.Plan, statements []config.Statement) ([]state.Op, error) {
	if err := d.checkReload(plan, statements); err != nil {
		return nil, err
	}
	c, err := d.file.seed(plan, "")
	if changeCount(c) == 0 && !d.local.Load().Clustered() {
		return nil, err
	} // and a node of a cluster may be behind
	return c.Ops, err
}

// classicOps are that, and on top all that the file says. Where it says nothing the command line counts.
func (d *daemon) classicOps(ctx context.Context, now *state.View, fresh config.Planner, plan *config.Plan, statements []config.Statement) ([]state.Op, error) {
	last, err := fresh.Plan(ctx, d.file.line.ForReload(statements))
	if err != nil {
		return nil, err
	}
	if last.View, err = dns.KeepAddresses(last.View, now); err != nil {
		return nil, err
	}
	c, err := d.file.seed(last, "")
	if err == nil {
		c, err = d.node.withLevel(c)
	}
	if err != nil {
		return nil, err
	}
	merged, err := now.Preview(c)
	if err != nil {
		return nil, err
	}
	said, err := config.Planner{
		View: merged, Local: *d.local.Load(), Now: d.clock.At(time.Now()).Time(), Rebuild: true, Resolve: fresh.Resolve,
	}.Plan(ctx, statements)
	if err == nil {
		err = d.checkReload(said, statements)
	}
	if err != nil {
		return nil, err
	}
	ops := append(state.Diff(now, said.View), failureOps(said.Ops)...)
	ops = append(ops, plan.Weights(now, ops)...)
	if !bytes.Equal(merged.Seed, now.Seed) {
		ops = append(ops, state.SetSeed{Seed: merged.Seed})
	}
	return ops, nil
}

// failureOps is what operations do that state.Diff leaves alone.
func failureOps(ops []state.Op) (all []state.Op) {
	for _, o := range ops {
		if s, ok := o.(state.SetServer); ok && setsFailure(o) {
			s.Fields &= state.FieldFailedAt | state.FieldOutUntil
			all = append(all, s)
		}
	}
	return all
}

// resolveOnce asks r about each name one time: the answers of a name server vary, and what one
// reading of a file comes to must not.
func resolveOnce(r config.Resolver) config.Resolver {
	var mu sync.Mutex
	answers := map[string]func() (netip.Addr, error){}
	return func(ctx context.Context, host string) (netip.Addr, error) {
		mu.Lock()
		ask := answers[host]
		if ask == nil {
			ask = sync.OnceValues(func() (netip.Addr, error) { return r(ctx, host) })
			answers[host] = ask
		}
		mu.Unlock()
		return ask()
	}
}

// applyReload changes the settings of this process as a file that was read again says. What
// matters only at start is left for the next one. The caller holds reloadMu.
func (d *daemon) applyReload(plan *config.Plan, statements []config.Statement) func(*config.Local) {
	before := d.lastLocal
	return func(l *config.Local) {
		l.MergeFile(&before, &plan.Local)
		l.Mentioned = plan.Mentioned
		setAll(statements)(l)
	}
}

// setAll carries out the settings of this process among the statements. Those
// that matter only at start are left for the next one.
func setAll(statements []config.Statement) func(*config.Local) {
	return func(l *config.Local) {
		for i := range statements {
			if !statements[i].Keyword.StartOnly {
				statements[i].Set(l)
			}
		}
	}
}
