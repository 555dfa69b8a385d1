package revision

import (
	"bytes"
	"fmt"
	"maps"
	"slices"

	"pen/internal/base/notice"
	"pen/internal/config"
	"pen/state"
)

// The files of `path` and `auth` lines hold users, keys, or a list of texts. Their contents do not tell
// which: any two words could be a name and a key, and only texts may be shown.

// lineFiles has a line that reads each such file of a revision, by the name in Files.Data.
type lineFiles map[string]state.Restriction

func lineFilesIn(statements []config.Statement) lineFiles {
	all := lineFiles{}
	for i := range statements {
		line := statements[i].Restriction()
		if line.File() == "" {
			continue
		}
		if name := dataName(line.File()); !all[name].HasCredentials() {
			all[name] = line
		}
	}
	return all
}

func lineFilesOf(f *state.Files) lineFiles {
	if len(f.Data) == 0 {
		return nil
	}
	statements, _ := Statements(f) // it was valid when it was made
	return lineFilesIn(statements)
}

// isList reports whether a file is read as a list of texts, and not for passwords or keys.
func (l lineFiles) isList(name string) bool {
	line, ok := l[name]
	return ok && !line.HasCredentials()
}

// agree reports whether both revisions read a file, and in the same format.
func (l lineFiles) agree(other lineFiles, name string) bool {
	if line := l[name]; line.HasCredentials() {
		return other[name].Kind == line.Kind
	}
	return l.isList(name) && other.isList(name)
}

// A parsedText is the lineFiles of all revisions with the text of one.
type parsedText struct {
	of    *state.Files
	files lineFiles
}

// lineFiles is lineFilesOf, but parses each text only once: it may have long access lists.
func (d *Draft) lineFiles(f *state.Files) lineFiles {
	for _, p := range d.parsed {
		if sameText(p.of, f) {
			return p.files
		}
	}
	files := lineFilesOf(f)
	d.parsed = append(d.parsed, parsedText{f, files})
	return files
}

// Shown returns a file that holds no secret: a configuration text, or a list of texts.
func Shown(f *state.Files, name string) ([]byte, bool) {
	if _, isText := f.Texts[name]; !isText && !lineFilesOf(f).isList(name) {
		return nil, false
	}
	return contents(f, name)
}

// keepLineFiles lets an apply use the current revision's users, keys and lists where the local ones are
// absent.
func (d *Draft) keepLineFiles(absent []string) {
	for _, name := range absent {
		if _, ok := d.lineFiles(d.current)[name]; ok {
			d.keep(d.current, name)
		}
	}
}

// checkListsSupplied refuses a list of texts that was supplied for another use. Lists are shown, so a line
// could otherwise reveal any stored key.
func (k *Keeper) checkListsSupplied(v *state.View, d *Draft) error {
	lists := d.lineFiles(d.Files)
	for _, name := range slices.Sorted(maps.Keys(lists)) {
		if _, supplied := d.source.supplied[name]; supplied || !lists.isList(name) {
			continue
		}
		hasAsList := func(f *state.Files) bool {
			return f != nil && bytes.Equal(f.Data[name], d.Files.Data[name]) && d.lineFiles(f).isList(name)
		}
		if !hasAsList(d.current) && !slices.ContainsFunc(v.Revisions(), func(r state.Revision) bool { return hasAsList(k.peek(r)) }) {
			return d.notSupplied(name, "a list of texts")
		}
	}
	return nil
}

// withCurrentUsers returns a copy of old, the target of a rollback, with the files of users and keys that
// the current revision has too. Whoever goes back several revisions means the text, and does not expect
// that everybody who was removed since is admitted again.
func (d *Draft) withCurrentUsers(old *state.Files, number int) *state.Files {
	mixed := *old
	mixed.Data = maps.Clone(old.Data)
	then, now := d.lineFiles(old), d.lineFiles(d.current)
	for _, name := range slices.Sorted(maps.Keys(then)) {
		if then[name].HasCredentials() && then.agree(now, name) && !bytes.Equal(old.Data[name], d.current.Data[name]) {
			mixed.Data[name] = d.current.Data[name]
			d.tell(notice.KindHint, "%s keeps its current %ss; to take the old file too, run penctl rollback %d anyway",
				name, secretWord(then[name]), number)
		}
	}
	return &mixed
}

// secretWord returns what messages call the secret of a user in the file of a line.
func secretWord(line state.Restriction) string {
	if line.Kind == state.RestrictBearer {
		return "key"
	}
	return "password"
}

func (d *Draft) object(format string, args ...any) {
	d.Objections = append(d.Objections, fmt.Sprintf(format, args...))
}
