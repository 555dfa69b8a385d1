package daemon

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"pen/internal/admin/commands"
	"pen/internal/config"
	"pen/internal/config/checks"
	"pen/internal/node/reload"
	"pen/internal/node/revision"
	"pen/proxy"
	"pen/state"
)

// A strict finding (config.Finding.Strict) refuses new text, and never stops a site that has stored it.
// This file says for each way into the state which text is new, and collects the faults that are in force.

// An examinedText is a configuration text with its findings.
type examinedText struct {
	plan     *config.Plan
	findings config.Report
	sum      [sha256.Size]byte // of its statements, so comments do not count
	written  time.Time         // when the newest of a node's own files was written
}

func examineText(plan *config.Plan, statements []config.Statement) *examinedText {
	return examineWith(checks.Checker{}, plan, statements)
}

// examineWith examines a text with checker, and also looks for CA files in the directories that it names.
func examineWith(checker checks.Checker, plan *config.Plan, statements []config.Statement) *examinedText {
	lines := sha256.New()
	for i := range statements {
		fmt.Fprintf(lines, "%q %q\n", statements[i].Service, statements[i].Text)
	}
	checker.HasNamedCAs = proxy.HasNamedCAs
	t := &examinedText{plan: plan, findings: checker.Examine(plan, statements)}
	lines.Sum(t.sum[:0])
	return t
}

// examineOwnText is examineText for the files of this node, whose addresses must also fit this machine.
func (f *fileSettings) examineOwnText(plan *config.Plan, statements []config.Statement) *examinedText {
	t, seen := examineWith(f.machine, plan, statements), map[string]bool{}
	for i := range statements {
		name := statements[i].Pos.File
		if seen[name] {
			continue
		}
		seen[name] = true
		if info, err := os.Stat(name); err == nil && info.ModTime().After(t.written) {
			t.written = info.ModTime()
		}
	}
	return t
}

// refusal returns the errors for which the text would be refused as a new one.
func (t *examinedText) refusal() error { return t.findings.Strict().Err() }

// withheldEdit returns the refusal of a node's file if it would change the stored settings, and else nil.
func (t *examinedText) withheldEdit(now reload.State) error {
	refusal := t.refusal()
	if refusal == nil || usesRevisions(&t.plan.Local, now.View) {
		return nil
	}
	if isEdit, err := now.IsEdit(t.plan); !isEdit && err == nil {
		return nil
	}
	return refusal
}

// judgeReload refuses a file with faults, unless it is the one in force.
func (f *fileSettings) judgeReload(text *examinedText, now reload.State) error {
	if text.sum != f.own.Load().sum {
		return text.refusal()
	}
	return text.withheldEdit(now)
}

// judgeDraft refuses a new revision for its faults. A replace or an unchanged text answers only for those
// that it adds. last is the current text, or nil.
func judgeDraft(r revision.Request, draft *revision.Draft, text, last *examinedText) error {
	faults := slices.DeleteFunc(text.findings.Strict(), isAboutOwnFile)
	switch {
	case r.Rollback:
		return nil
	case last != nil && (r.Replaces() || !draft.NewText):
		return faults.LenientFor(last.findings).Err()
	}
	return faults.Err()
}

// judgeRenewal is judgeDraft for a revision with the text of now. It reuses that plan, so it needs no DNS.
func (f *fileSettings) judgeRenewal(r revision.Request, draft *revision.Draft, now *state.View) error {
	last, _ := f.revisionText(now) // an unreadable revision can be replaced
	if last == nil {
		return nil
	}
	text := examineText(withFiles(last.plan, draft.Files), draft.Statements)
	return judgeDraft(r, draft, text, last)
}

// isAboutOwnFile reports whether a finding among those of a revision is about the node's own file.
func isAboutOwnFile(f config.Finding) bool { return f.File == "" }

// judgeIncluded refuses an included file for the faults that it adds to the settings now.
func judgeIncluded(text *examinedText, now *state.View) error {
	return text.findings.Strict().LenientFor(faultsOfState(checks.Checker{}, now, &text.plan.Local)).Err()
}

// faultsOfState returns the faults that the settings show without a text.
func faultsOfState(checker checks.Checker, v *state.View, l *config.Local) config.Report {
	return checker.Examine(&config.Plan{View: v, Local: *l}, nil).Strict()
}

// withFiles returns a copy of a revision's plan whose services have the revision's files.
func withFiles(plan *config.Plan, files *state.Files) *config.Plan {
	whole := *plan
	whole.View = plan.View.WithFiles(files)
	return &whole
}

// revisionText returns the text of the revision of v; nil if there is none.
func (f *fileSettings) revisionText(v *state.View) (*examinedText, error) {
	if v.Revision().Number == 0 {
		return nil, nil
	}
	files, err := f.revisions.Open(v)
	if err != nil {
		return nil, err
	}
	return f.lastRevision.get(v.Revision().ID, func() (*examinedText, error) {
		statements, err := revision.Statements(files)
		if err != nil {
			return nil, err
		}
		planner := f.planner(config.NoLookup)
		planner.Local = *f.local.Load()
		plan, err := planner.Plan(context.Background(), statements)
		if err != nil {
			return nil, err
		}
		return examineText(withFiles(plan, files), statements), nil
	})
}

// sharedLines returns what the text of the shared settings of v mentions.
func (f *fileSettings) sharedLines(v *state.View) (*config.Mentioned, error) {
	text, err := f.revisionText(v)
	if err != nil {
		return nil, err
	}
	if text == nil {
		text = f.own.Load()
	}
	return text.plan.Mentioned, nil
}

// textSecrets returns the secrets of the lines that have findings, in the node's file and in the revision.
func (f *fileSettings) textSecrets() config.Secrets {
	secrets := f.own.Load().findings.Secrets()
	if text, _ := f.revisionText(f.now().View); text != nil { // an unreadable revision has no findings
		secrets = append(secrets, text.findings.Secrets()...)
	}
	return secrets
}

// faultsKey changes whenever the faults in force may have.
type faultsKey struct {
	own, revision *examinedText
	seed          [sha256.Size]byte
	lastChange    *state.Change
}

// faults returns the faults of the files and of this machine that are in force.
func (d *daemon) faults() commands.Faults {
	found := d.file.faults()
	v := d.state.View()
	lacksDatabase := v.Global.GeoIPDB != "" && d.hasListeners() && !d.proxy.GeoIP().Known
	if !d.local.Load().Clustered() { // a member reports it as the reason why it is ineligible
		found.Unapplied = d.configureFailure()
	}
	found.NoCountries = lacksDatabase && config.DeniesCountries(v)
	return found
}

// faults returns the faults that are in force, and whether the node's file has an edit that they hold back.
func (f *fileSettings) faults() commands.Faults {
	now := f.now()
	key := faultsKey{own: f.own.Load(), seed: now.View.SeedSum()}
	key.revision, _ = f.revisionText(now.View) // an unreadable revision is a problem of its own
	if changes := now.View.Changes(); len(changes) > 0 {
		key.lastChange = &changes[len(changes)-1]
	}
	found, _ := f.lastFaults.get(key, func() (found commands.Faults, _ error) {
		found.Lines = key.own.findings.Strict()
		if key.revision != nil {
			found.Lines = append(found.Lines, slices.DeleteFunc(key.revision.findings.Strict(), isAboutOwnFile)...)
		}
		known := map[string]bool{}
		for _, line := range found.Lines {
			known[line.What] = true
		}
		for _, f := range faultsOfState(f.machine, now.View, f.local.Load()) {
			if !known[f.What] {
				known[f.What] = true
				found.Lines = append(found.Lines, f)
			}
		}
		found.Lines = config.SecretsOf(now.View).HideFindings(found.Lines)
		if lines, err := f.sharedLines(now.View); err == nil {
			found.Withheld = lines.LackingHealthDefaults(now.View, f.local.Load())
		}
		found.Unmerged = len(now.View.Seed) > 0 && key.own.withheldEdit(now) != nil
		return found, nil
	})
	return found
}

// A lastResult keeps the result of a computation for its latest key. It is safe for concurrent use.
type lastResult[K comparable, V any] struct {
	mu     sync.Mutex
	key    K                 // guarded by mu
	result func() (V, error) // guarded by mu
}

func (l *lastResult[K, V]) get(key K, compute func() (V, error)) (V, error) {
	l.mu.Lock()
	if l.result == nil || l.key != key {
		l.key = key
		l.result = sync.OnceValues(compute)
	}
	result := l.result
	l.mu.Unlock()
	return result()
}
