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

	"pen/internal/admin/commands"
	"pen/internal/config"
	"pen/internal/node/dns"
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
// Every node merges, see state.Merge. A standalone node without data_dir ("classic") then applies
// the file's statements on top, so that the file wins, as with the original. So does every
// standalone node with a file that `write` has saved, including the defaults that it omits. Local
// settings are not in the state: for them the file always wins, as at a start.
func (d *daemon) Reload(ctx context.Context, by string, forced bool) (reply []string, err error) {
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
	d.hooks.catchUp(ctx)
	before, local := d.state.View(), d.local.Load()
	notes, err := d.applyFile(ctx, by, d.file.line.WithoutOverridden(statements), forced)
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

// isClassic reports whether changes made at run time neither survive a restart nor reach other
// nodes.
func isClassic(l *config.Local) bool { return l.DataDir == "" && !l.Clustered() }

// applyFile applies the statements of a file as one command, then reloads certificates, cluster
// settings and ports. The notes say what stays unchanged.
func (d *daemon) applyFile(ctx context.Context, by string, statements []config.Statement, forced bool) (notes []string, err error) {
	fresh := d.file.planner(resolveOnce(config.SystemResolver))
	plan, err := fresh.Plan(ctx, d.file.line.With(statements))
	if err != nil {
		return nil, err
	}
	if err := unresolvedIn(statements, plan.Unresolved); err != nil {
		return nil, err
	}
	if err := d.hooks.reloading(&plan.Local); err != nil {
		return nil, err
	}
	// A new server is checked as soon as it is in the state, and needs its password by then.
	d.proxy.AllowPasswords(slices.Concat(d.local.Load().PasswordUses, plan.Local.PasswordUses))
	before := d.state.View()
	if err := d.mergeFile(ctx, by, fresh, plan, statements, forced); err != nil {
		return nil, err
	}
	overruled := overruledByOptions(d.file.line, &d.lastLocal, &plan.Local)
	d.lastLocal = plan.Local
	if notes, err = d.reloadFiles(); err != nil {
		return nil, err
	}
	change, words, more := d.hooks.reloaded(plan, before)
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
func (d *daemon) mergeFile(ctx context.Context, by string, fresh config.Planner, plan *config.Plan, statements []config.Statement, forced bool) error {
	complete, err := d.withSavedDefaults(statements)
	if err != nil {
		return err
	}
	for range maxMergeTries {
		now := d.state.View()
		ops, err := d.reloadOps(ctx, now, fresh, plan, statements, complete)
		if err != nil {
			return err
		}
		// In fallback a file that changes no shared setting needs no force: certificates are renewed.
		if !slices.ContainsFunc(ops, changesSettings) && errors.Is(d.committer.changeable(false), errFallback) {
			ops = nil
		}
		err = d.Change(ctx, by, ops, d.applyReload(plan, complete), forced)
		if err == nil || d.state.View().SeedSum() == now.SeedSum() {
			return err
		}
	}
	return errors.New("other files are read all the time: try again")
}

// changesSettings reports whether an operation does more than keep track of the files.
func changesSettings(op state.Op) bool {
	switch op.(type) {
	case state.IfSeed, state.SetSeed:
		return false
	}
	return true
}

// reloadOps returns the operations that a reload applies to the view now, if the result passes the
// checks. complete is statements with the defaults that a saved file omits.
func (d *daemon) reloadOps(ctx context.Context, now *state.View, fresh config.Planner, plan *config.Plan, statements, complete []config.Statement) (ops []state.Op, err error) {
	want, classic := plan, isClassic(d.local.Load())
	if classic {
		if want, err = d.planWithFileLast(ctx, now, fresh, statements); err != nil {
			return nil, err
		}
	}
	merge, err := d.file.seed(want, "")
	if err != nil {
		return nil, err
	}
	switch {
	case classic, config.Saved(statements) && !d.local.Load().Clustered():
		if want, err = d.applyOnTop(ctx, now, merge, fresh.Resolve, complete); err != nil {
			return nil, err
		}
		ops = append(state.Diff(now, want.View), failureOps(want.Ops)...)
		ops = append(ops, plan.Weights(now, ops)...)
		if !bytes.Equal(want.View.Seed, now.Seed) {
			ops = append(ops, state.SetSeed{Seed: want.View.Seed})
		}
	case changeCount(merge) > 0 || d.local.Load().Clustered(): // where the view may be behind: IfSeed finds out
		ops = merge.Ops
	}
	return ops, d.checkReload(want, statements)
}

// planWithFileLast returns the plan in which the file overrides the command line. With that as the
// seed, deleting a line brings back what the command line says.
func (d *daemon) planWithFileLast(ctx context.Context, now *state.View, fresh config.Planner, statements []config.Statement) (*config.Plan, error) {
	plan, err := fresh.Plan(ctx, d.file.line.ForReload(statements))
	if err != nil {
		return nil, err
	}
	plan.View, err = dns.KeepAddresses(plan.View, now)
	return plan, err
}

// applyOnTop returns the plan for the statements, applied to the result of a merge.
func (d *daemon) applyOnTop(ctx context.Context, now *state.View, merge state.Command, r config.Resolver, statements []config.Statement) (*config.Plan, error) {
	merge, err := d.committer.withLevel(merge)
	if err != nil {
		return nil, err
	}
	merged, err := now.Preview(merge)
	if err != nil {
		return nil, err
	}
	return config.Planner{View: merged, Local: *d.local.Load(), Now: d.clock.At(time.Now()).Time(), Rebuild: true, Resolve: r}.Plan(ctx, statements)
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
