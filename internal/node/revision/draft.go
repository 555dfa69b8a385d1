package revision

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"pen/internal/base/notice"
	"pen/internal/config"
	"pen/state"
)

// A Request asks for a new revision.
type Request struct {
	// Upload is a whole revision if it has a Main, and else lies over the current one.
	config.Upload

	Rollback bool
	To       int  // the revision to go back to; 0: the previous one
	Keep     bool // a rollback keeps the current TLS files
	Anyway   bool // a rollback takes the old files of users and keys, however far back it goes
}

// Applies reports whether the request is an apply.
func (r Request) Applies() bool { return r.Main != "" }

// Replaces reports whether the request is a replace.
func (r Request) Replaces() bool { return !r.Applies() && !r.Rollback && r.Base == 0 }

// Target returns the revision to which a rollback goes from the current one.
func (r Request) Target(current int) int { return cmp.Or(r.To, current-1) }

// A Draft is a revision that has been parsed. If it has NewText, it needs SetUses.
type Draft struct {
	Files      *state.Files
	Statements []config.Statement
	NewText    bool // its settings may differ from the current revision's

	Notices []notice.Notice // say where the draft's files differ from the request's
	Undone  []state.Edit    // edits that the draft takes back, perhaps without the requester's knowledge

	// Objections say why a file of users, keys or texts cannot have been made from the one in force.
	Objections []string

	source  overlay
	setBack string       // a file that takes a kept revocation list back, even if its contents stay
	current *state.Files // empty if there is none, or it cannot be read

	ownCRLFiles [][]byte // in force before the first revision
	editable    editableFiles
	parsed      []parsedText
}

// Draft returns the revision that a request of that author asks for, given the revisions of v.
func (k *Keeper) Draft(v *state.View, r Request, by string) (*Draft, error) {
	d, err := k.chooseFiles(v, r)
	if err != nil {
		return nil, err
	}
	d.Statements, d.Files, err = config.ReadRevision(cmp.Or(r.Main, d.source.base.Main), d.source)
	if err != nil {
		return nil, err
	}
	d.parsed = append(d.parsed, parsedText{d.Files, lineFilesIn(d.Statements)})
	if !r.Rollback {
		if err := k.checkListsSupplied(v, d); err != nil {
			return nil, err
		}
	}
	named := r.Files
	if r.Applies() {
		named = nil
	}
	if err := d.keepRevocations(named); err != nil {
		return nil, err
	}
	d.NewText = !sameText(d.Files, d.current)
	if !d.NewText {
		d.Files.Pages = d.current.Pages
		d.Files.Passwords = d.current.Passwords
	}
	switch {
	case r.Rollback:
		inheritSuperseded(d.Files, d.current, d.source.base)
		d.Files.Edits = d.source.base.Edits
	case r.Applies():
		inheritSuperseded(d.Files, d.current, d.source.base)
		pinLocalVersions(d.Files, r.Files)
		d.Files.Edits = slices.DeleteFunc(slices.Clone(d.current.Edits), func(e state.Edit) bool {
			return !hasFile(d.source.base, e.File)
		})
		d.tellOfAbsentFiles(r.Files)
	default:
		recordAmendment(d.current, d.Files, state.Revision{Number: v.Revision().Number + 1, By: by}, r.Replaces())
		if err := d.checkAllUsed(); err != nil {
			return nil, err
		}
		d.objectToUnrelatedFiles()
	}
	d.Files.Earlier = d.earlierVersions(r)
	k.trackSecrets(v, d, r.Rollback)
	d.tellOfEntries(r.Rollback)
	if r.Applies() || (r.Replaces() && d.NewText) {
		d.Undone = undoneEdits(d.current, d.Files)
	}
	return d, nil
}

// Restored returns the files of a backup as the revision after current, which may be nil. Of each
// revocation list they have the newer one.
func Restored(current, backup *state.Files) (*state.Files, []notice.Notice, error) {
	d := &Draft{Files: new(*backup), current: cmp.Or(current, &state.Files{})}
	d.Files.Data = maps.Clone(backup.Data)
	d.Files.Earlier = nil // any version may have been applied since
	err := d.keepRevocations(nil)
	if backup.Removed != nil || d.current.Removed != nil {
		d.Files.Removed = removedAfter(slices.Concat(backup.Removed, d.current.Removed), d.credentials(d.current), d.credentials(d.Files))
	}
	if current != nil {
		d.tellOfEntries(true)
	}
	return d.Files, d.Notices, err
}

// chooseFiles returns a draft that knows where to take each file from.
func (k *Keeper) chooseFiles(v *state.View, r Request) (*Draft, error) {
	now := v.Revision().Number
	current, unreadable := k.Numbered(v, now)
	d := &Draft{
		source:   overlay{maps.Clone(r.Files), &state.Files{}},
		current:  cmp.Or(current, &state.Files{}),
		editable: editableFiles{},
	}
	pairs, err := pairsOf(v, d.current)
	switch {
	case err != nil:
	case r.Rollback && r.To == 0 && now == 1:
		err = errors.New("revision 1 is the first: there is nothing to go back to")
	case r.Rollback:
		d.source.base, err = k.Numbered(v, r.Target(now))
		if err == nil && r.Keep {
			d.source.base = withTLSFiles(d.source.base, d.current)
		}
		if err == nil && !r.Anyway && r.Target(now) < now-1 {
			d.source.base = d.withCurrentUsers(d.source.base, r.To)
		}
	case r.Base != 0 && r.Base != now:
		err = fmt.Errorf("you have edited revision %d, but the current one is %d: edit that", r.Base, now)
	case r.Applies():
		d.source.base = &state.Files{
			Texts:      map[string][]byte{},
			Data:       map[string][]byte{},
			Superseded: map[string][]uint64{},
		}
		if now == 0 {
			d.ownCRLFiles = ownCRLFiles(v)
		} else if unreadable != nil {
			d.tell(notice.KindWarning, "revision %d cannot be read, so only your files count: "+
				"if replace has installed newer certificates or revocation lists, install them again", now)
		}
		err = k.keepReplaced(v, d)
		d.warnOfMovedCopies()
		d.keepCertificates(pairs, r.Absent)
		d.keepLineFiles(r.Absent)
	default:
		d.source.base = current
		err = unreadable
		if err == nil && r.Lineage != "" {
			err = d.placeLineage(pairs, r.Lineage)
		}
	}
	if err == nil && r.Replaces() {
		err = d.checkSameSites(pairs)
	}
	return d, err
}

func (d *Draft) checkAllUsed() error {
	used := Names(d.Files)
	for _, name := range slices.Sorted(maps.Keys(d.source.supplied)) {
		if !slices.Contains(used, name) {
			return fmt.Errorf("the revision uses no file %q: give NAME=FILE, with a name from penctl revisions files", name)
		}
	}
	return nil
}

func (d *Draft) tell(kind notice.Kind, format string, args ...any) {
	d.Notices = append(d.Notices, notice.Notice{Kind: kind, Text: fmt.Sprintf(format, args...)})
}

// Names returns the names of all files: the main text, the other texts, and the rest.
func Names(f *state.Files) []string {
	texts := slices.DeleteFunc(slices.Sorted(maps.Keys(f.Texts)), func(name string) bool { return name == f.Main })
	return slices.Concat([]string{f.Main}, texts, slices.Sorted(maps.Keys(f.Data)))
}

// sentFiles returns the pages and the passwords, as the settings name them.
func sentFiles(f *state.Files) []string {
	names := slices.Clone(f.Pages)
	for _, use := range f.Passwords {
		names = append(names, use.File)
	}
	return names
}

// withTLSFiles returns a copy of old that has the TLS files of current: the data files that neither
// revision uses as a page or a password.
func withTLSFiles(old, current *state.Files) *state.Files {
	other := append(sentFiles(old), sentFiles(current)...)
	mixed := *old
	mixed.Data = maps.Collect(maps.All(old.Data))
	for name, b := range current.Data {
		if !slices.Contains(other, state.StoredPrefix+name) {
			mixed.Data[name] = b
		}
	}
	return &mixed
}

// SetUses records which files the plan of Statements sends to clients and servers. It refuses a new use
// of a file that the request has not supplied.
func (d *Draft) SetUses(plan *config.Plan) error {
	permit := func(file string, had bool, use string) error {
		name := strings.TrimPrefix(file, state.StoredPrefix)
		if _, supplied := d.source.supplied[name]; supplied || had {
			return nil
		}
		return d.notSupplied(name, use)
	}
	for _, s := range plan.View.Services {
		for _, page := range s.PageFiles() {
			if err := permit(page, slices.Contains(d.source.base.Pages, page), "a page for clients"); err != nil {
				return err
			}
			d.Files.Pages = append(d.Files.Pages, page)
		}
	}
	for _, u := range plan.Local.PasswordUses {
		if err := permit(u.File, slices.Contains(d.source.base.Passwords, u),
			fmt.Sprintf("the %s password for %s port %d", u.Protocol, u.Host, u.Port)); err != nil {
			return err
		}
	}
	d.Files.Passwords = plan.Local.PasswordUses
	return nil
}

// notSupplied returns the error for a new use of a file that the request has not supplied.
func (d *Draft) notSupplied(name, use string) error {
	if d.source.base.Main == "" { // an apply
		return fmt.Errorf("%s was not supplied as %s: your copy is outdated or missing, so put the current version in its place", name, use)
	}
	return fmt.Errorf("%s was not supplied as %s: supply it again, by adding %[1]s=FILE to the command", name, use)
}

// Changes returns a line for each file that the draft adds (+), removes (-) or changes (~).
func (d *Draft) Changes() []string {
	if lines := changedFiles(d.current, d.Files); len(lines) > 0 || d.setBack == "" {
		return lines
	}
	return []string{"~ " + d.setBack}
}

func sameText(a, b *state.Files) bool {
	return a.Main == b.Main && maps.EqualFunc(a.Texts, b.Texts, bytes.Equal)
}

func changedFiles(from, to *state.Files) []string {
	return append(changes(from.Texts, to.Texts), changes(from.Data, to.Data)...)
}

func changes(from, to map[string][]byte) (lines []string) {
	for _, name := range slices.Sorted(maps.Keys(from)) {
		if _, stays := to[name]; !stays {
			lines = append(lines, "- "+name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(to)) {
		if old, had := from[name]; !had {
			lines = append(lines, "+ "+name)
		} else if !bytes.Equal(old, to[name]) {
			lines = append(lines, "~ "+name)
		}
	}
	return lines
}

// An overlay is a config.FileSource in which supplied files take precedence over a revision's files.
type overlay struct {
	supplied map[string][]byte
	base     *state.Files
}

// Read parses only what was a text before: an error would quote a key.
func (o overlay) Read(name string, text bool) ([]byte, error) {
	kept := o.base.Data
	if text {
		kept = o.base.Texts
	}
	for _, files := range []map[string][]byte{o.supplied, kept} {
		if b, ok := files[name]; ok {
			return b, nil
		}
	}
	if o.base.Main == "" { // an apply
		return nil, fmt.Errorf("%s: %w, and the current revision has no such file for that use either", name, fs.ErrNotExist)
	}
	return nil, fmt.Errorf("%s: %w in the revision: supply it by adding %[1]s=FILE to the command", name, fs.ErrNotExist)
}

func (o overlay) List(dir string) (names []string, _ error) {
	for _, files := range []map[string][]byte{o.supplied, o.base.Texts, o.base.Data} {
		for name := range files {
			if path.Dir(name) == dir {
				names = append(names, path.Base(name))
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}
