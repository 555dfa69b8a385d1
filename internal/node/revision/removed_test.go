package revision

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pen/internal/config"
	"pen/state"
)

type plainKeys struct{}

func (plainKeys) Seal(plain []byte) []byte            { return plain }
func (plainKeys) Unseal(sealed []byte) ([]byte, bool) { return sealed, true }

// A store is a state with revisions, and without their settings.
type store struct {
	t      *testing.T
	keeper Keeper
	view   *state.View
}

func newStore(t *testing.T, level state.Level) *store {
	s := &store{t: t, keeper: Keeper{Keys: plainKeys{}}, view: state.New().View()}
	s.commit(state.SetLevel{Level: level})
	return s
}

// atBothLevels runs a test with stored digests, and with only the kept revisions.
func atBothLevels(t *testing.T, test func(s *store)) {
	for _, level := range []state.Level{state.RemovedSecretsLevel - 1, state.RemovedSecretsLevel} {
		t.Run(fmt.Sprint("level ", level), func(t *testing.T) { test(newStore(t, level)) })
	}
}

func (s *store) commit(op state.Op) {
	s.t.Helper()
	view, err := s.view.Preview(state.Command{Ops: []state.Op{op}})
	if err != nil {
		s.t.Fatal(err)
	}
	s.view = view
}

func (s *store) add(files *state.Files, by string) {
	s.t.Helper()
	add, err := s.keeper.Seal(s.view, files, by)
	if err != nil {
		s.t.Fatal(err)
	}
	s.commit(add)
}

func (s *store) files() *state.Files { return s.keeper.WithFiles(s.view).Files() }

// revise adds the revision whatever the objections, as with the word anyway. It fails the test unless
// there is one objection that contains want, or none if want is empty.
func (s *store) revise(command string, r Request, want string) *Draft {
	s.t.Helper()
	d, err := s.keeper.Draft(s.view, r, command+", ann")
	if err != nil {
		s.t.Fatal(err)
	}
	got := slices.Clone(d.Objections)
	for _, e := range d.Undone {
		if d.MustKeep(r, e) {
			got = append(got, fmt.Sprint("edit ", e.Revision))
		}
	}
	if len(got) != min(len(want), 1) || !strings.Contains(fmt.Sprint(got), want) {
		s.t.Errorf("%s of revision %d: got the objections %q, want %q", command, s.view.Revision().Number+1, got, want)
	}
	s.add(d.Files, command+", ann")
	return d
}

// upload takes names and contents in turn.
func upload(main string, files ...string) Request {
	u := config.Upload{Main: main, Files: map[string][]byte{}}
	for file := range slices.Chunk(files, 2) {
		u.Files[file[0]] = []byte(file[1])
	}
	return Request{Upload: u}
}

func (s *store) apply(want, text string, files ...string) {
	s.t.Helper()
	s.revise("apply", upload("site", append(files, "site", text)...), want)
}

func (s *store) replace(want, name, contents string) {
	s.t.Helper()
	s.revise("replace", upload("", name, contents), want)
}

func (s *store) edit(name, text string) {
	s.t.Helper()
	r := upload("", name, text)
	r.Base = s.view.Revision().Number
	s.revise("edit", r, "")
}

func key(name string, n int) string { return fmt.Sprintf("%s %016d\n", name, n) }

const accepted = ""

func TestARemovedSecretDoesNotReturn(t *testing.T) {
	for _, c := range []struct{ line, stays, removed, renewed, want string }{
		{"auth bearer f", key("ann", 1), key("bob", 2), key("bob", 3), "f brings back the removed key of bob:"},
		{"auth basic f", ann, bob, strings.Replace(bob, "$b$", "$x$", 1), "f brings back the removed password of bob:"},
	} {
		atBothLevels(t, func(s *store) {
			s.apply(accepted, c.line, "f", c.stays+c.removed)
			s.replace(accepted, "f", c.stays)
			s.replace(c.want, "f", c.stays+c.removed)
			s.replace(accepted, "f", c.removed+c.stays) // the override lasts
			s.replace(accepted, "f", c.stays+c.renewed)
			s.apply(c.want, c.line, "f", c.stays+c.removed+"# a changed copy\n")
		})
	}
}

func TestARemovedKeyIsKnownUnderAnyName(t *testing.T) {
	atBothLevels(t, func(s *store) {
		s.apply(accepted, "auth bearer f", "f", key("ann", 1)+key("bob", 2))
		s.replace(accepted, "f", key("ann", 1)+key("robert", 2))
		s.replace(accepted, "f", key("ann", 1))
		s.apply("g brings back the removed key of eve", "auth bearer g", "g", key("ann", 1)+key("eve", 2))
	})
}

func TestASecretThatAnotherFileKeepsIsRefusedOnlyWhereItWasRemoved(t *testing.T) {
	const admins, both = "path /a auth basic admins\n", "path /a auth basic admins\npath /u auth basic users\n"
	atBothLevels(t, func(s *store) {
		s.apply(accepted, both, "admins", ann+bob, "users", ann+bob)
		s.replace(accepted, "admins", ann)
		s.apply(accepted, admins, "admins", ann)
		s.apply(accepted, both, "admins", ann, "users", ann+bob) // users had only gone out of use
		s.replace("admins brings back", "admins", ann+bob)
	})
}

func TestUnlockingIsNoReturn(t *testing.T) {
	for _, c := range []struct{ line, open, locked string }{
		{"auth basic f", bob, strings.Replace(bob, ":", ":!", 1)},
		{"auth basic f", bob, "bob:*\n"},
		{"auth bearer f", key("bob", 1), "!" + key("bob", 1)},
		{"auth bearer f", key("bob", 1), "! " + key("bob", 1)},
		{"auth bearer f", key("bob", 1), strings.Replace(key("bob", 1), " ", " !", 1)},
		{"auth bearer f", key("bob", 1), "bob ! # on leave\n"},
	} {
		atBothLevels(t, func(s *store) {
			s.apply(accepted, c.line, "f", c.open)
			s.replace(accepted, "f", c.locked)
			s.replace(accepted, "f", c.open)
			s.replace(accepted, "f", c.locked)
			s.replace(accepted, "f", "")
			s.replace("brings back", "f", c.open)
		})
	}
}

func TestARemovedKeyMayReturnLockedButStaysRemoved(t *testing.T) {
	atBothLevels(t, func(s *store) {
		s.apply(accepted, "auth bearer f", "f", key("bob", 1))
		s.replace(accepted, "f", "")
		s.replace(accepted, "f", "!"+key("bob", 1))
		s.replace("brings back", "f", key("bob", 1))
	})
}

func TestStoredDigestsOutlastTheKeptRevisions(t *testing.T) {
	s := newStore(t, state.RemovedSecretsLevel-1)
	s.apply(accepted, "auth bearer f", "f", key("ann", 1)+key("bob", 2))
	s.replace(accepted, "f", key("ann", 1))
	if got := s.files().Removed; got != nil {
		t.Errorf("got %v, want no digests below their level", got)
	}
	s.commit(state.SetLevel{Level: state.RemovedSecretsLevel})
	for n := range 2 * state.MaxRevisions {
		s.edit("site", fmt.Sprint("auth bearer f # ", n))
	}
	s.replace("of bob", "f", key("ann", 1)+key("bob", 2))
}

func TestTheLatestDigestsAreKept(t *testing.T) {
	s := newStore(t, state.RemovedSecretsLevel)
	var all strings.Builder
	for n := range maxRemoved + 1 {
		all.WriteString(key("ann", n))
	}
	s.apply(accepted, "auth bearer f", "f", all.String())
	s.replace(accepted, "f", "")
	s.replace(accepted, "f", key("ann", 0))
	s.replace("of ann", "f", key("ann", 0)+key("ann", 1))
}

func TestARestoreKeepsTheRemovalsOfBothSides(t *testing.T) {
	old, s := newStore(t, state.RemovedSecretsLevel), newStore(t, state.RemovedSecretsLevel)
	old.apply(accepted, "auth bearer f", "f", key("ann", 1)+key("ann", 2)+key("bob", 3))
	old.replace(accepted, "f", key("ann", 1)+key("ann", 2))
	s.apply(accepted, "auth bearer f", "f", key("ann", 1)+key("ann", 2)+key("eve", 4))
	s.replace(accepted, "f", key("ann", 1))
	files, _, err := Restored(s.files(), old.files())
	if err != nil {
		t.Fatal(err)
	}
	s.add(files, "restore, ann")
	s.replace("of bob and eve:", "f", key("ann", 1)+key("ann", 2)+key("bob", 3)+key("eve", 4))
}

func TestAnEditOutlastsTheBlockListsOfCron(t *testing.T) {
	const site = "include list\n"
	list := func(n int) string { return fmt.Sprintf("acl blocked deny 192.0.2.%d\n", n) }
	s := newStore(t, state.NewestLevel)
	s.apply(accepted, site, "list", list(0))
	s.edit("site", site+"path /admin deny\n")
	s.edit("list", list(0)+list(200))
	for n := range maxEdits + 1 {
		s.replace(accepted, "list", list(n+1))
	}
	if got := len(s.files().Edits); got != maxEdits {
		t.Errorf("got %d remembered amendments, want %d", got, maxEdits)
	}
	s.apply("edit 2", site+"timeout 9\n", "list", list(0))
}

func TestAReplaceOfTheMainTextUndoesNoEdit(t *testing.T) {
	s := newStore(t, state.NewestLevel)
	s.apply(accepted, "timeout 7\n")
	s.edit("site", "timeout 7\npath /admin deny\n")
	s.replace(accepted, "site", "timeout 8\npath /admin deny\n")
	s.replace("edit 2", "site", "timeout 8\n")
}
