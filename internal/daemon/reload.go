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

// Reload reads the file again and applies all of it, or nothing. It returns lines for the
// requester: what has changed, and what could not.
//
// What becomes of a setting depends on what the file said when it was last read, what it says now,
// and what is in force:
//
//	last  now  in force   merged    classic
//	a     a    b          b         a         changed at run time since
//	a     c    b          c         c
//	a     -    b          default   default   a line was deleted
//	-     c    b          c         c
//	-     -    b          b         b
//
// The merge, see state.Merge, is used when the state outlives the process or is shared by a
// cluster, see keepsState. On a standalone node without data_dir the file wins, as with the
// original ("classic"). Local settings are not in the state: for them the file always wins, as at a
// start.
func (d *daemon) Reload(ctx context.Context, by string) (reply []string, err error) {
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

// keepsState reports whether changes made at run time survive a restart or reach other nodes.
func keepsState(l *config.Local) bool { return l.DataDir != "" || l.Clustered() }

// applyFile applies the statements of a file as one command, then reloads certificates, cluster
// settings and ports. The notes say what stays unchanged.
func (d *daemon) applyFile(ctx context.Context, by string, statements []config.Statement) (notes []string, err error) {
	fresh := d.file.planner(resolveOnce(config.SystemResolver))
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
	change, words, more := d.node.applyReloadedFile(plan, before)
	movePorts, stay := d.movePorts(ctx, &plan.Local)
	d.setLocal(func(l *config.Local) {
		change(l)
		movePorts(l)
	})
	notes = slices.Concat(notes, more, stay, overruled)
	if words = append(d.local.Load().NeedsRestart(&plan.Local), words...); len(words) > 0 {
		notes = append(notes, strings.Join(words, ", ")+": as before until pen is started again")
		notes = slices.Concat(notes, config.WhyRestart(words), nextStartErrors(&plan.Local, words))
		d.log.Warn("the file has changed what counts only at the start", "words", words)
	}
	return notes, nil
}

// overruledByOptions returns a note for each change in the file that the command line overrides,
// also after a restart.
func overruledByOptions(line *config.CommandLine, last, now *config.Local) (notes []string) {
	for _, word := range slices.Sorted(maps.Keys(now.StartLines)) {
		if now.StartLines[word] != last.StartLines[word] && line.Sets(word) && !config.Lookup(word).Repeatable {
			notes = append(notes, word+": the command line of pen has it, too, and overrules the file")
		}
	}
	return notes
}

// unresolvedIn returns an error for each name in the file that has no address.
func unresolvedIn(file []config.Statement, names []config.UnresolvedName) error {
	var errs []error
	for _, n := range names {
		if slices.ContainsFunc(file, func(s config.Statement) bool { return s.Pos == n.Pos }) {
			errs = append(errs, fmt.Errorf("%v: resolve %s: %w", n.Pos, n.Name, n.Err))
		}
	}
	return errors.Join(errs...)
}

// maxMergeTries is how often a merge is tried when other nodes reload at the same time.
const maxMergeTries = 10

// mergeFile proposes the changes that a file asks for, see Reload. After that, a reload of the same
// file on another node changes nothing.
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

// mergedOps returns the operations for what has changed in the file since the seed.
func (d *daemon) mergedOps(plan *config.Plan, statements []config.Statement) ([]state.Op, error) {
	if err := d.checkReload(plan, statements); err != nil {
		return nil, err
	}
	c, err := d.file.seed(plan, "")
	if changeCount(c) == 0 && !d.node.viewMayLag() {
		return nil, err
	}
	return c.Ops, err
}

// classicOps returns the merged operations with every statement of the file applied on top. Where
// the file says nothing, the command line counts.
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

// failureOps returns the parts of ops that set FailedAt or OutUntil, which state.Diff ignores.
func failureOps(ops []state.Op) (all []state.Op) {
	for _, o := range ops {
		if s, ok := o.(state.SetServer); ok && setsFailure(o) {
			s.Fields &= state.FieldFailedAt | state.FieldOutUntil
			all = append(all, s)
		}
	}
	return all
}

// resolveOnce wraps r so that each name is resolved once: DNS answers vary, and one reload must use
// the same address throughout.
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

// applyReload returns the change that a reloaded file makes to the local settings. Start-only
// settings are skipped. The caller holds reloadMu.
func (d *daemon) applyReload(plan *config.Plan, statements []config.Statement) func(*config.Local) {
	before := d.lastLocal
	return func(l *config.Local) {
		l.MergeFile(&before, &plan.Local)
		l.Mentioned = plan.Mentioned
		setAll(statements)(l)
	}
}

// setAll returns a function that applies the local settings among the statements, except the
// start-only ones.
func setAll(statements []config.Statement) func(*config.Local) {
	return func(l *config.Local) {
		for i := range statements {
			if !statements[i].Keyword.StartOnly {
				statements[i].Set(l)
			}
		}
	}
}
