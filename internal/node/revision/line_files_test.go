package revision

import (
	"fmt"
	"strings"
	"testing"

	"pen/state"
)

const listLine = "path / deny if header Via in f"

func TestAReplaceNeedsAnEntryInCommon(t *testing.T) {
	for _, c := range []struct{ line, from, to, want string }{
		{"auth basic f", ann + bob, eve, "f has none of the names in force, and would remove ann and bob:"},
		{"auth basic f", ann + bob, bob + eve, accepted},
		{"auth basic f", ann + "bob:!\n", bob, accepted},
		{"auth bearer f", key("ann", 1), key("bob", 2), "would remove ann:"},
		{"auth bearer f", key("ann", 1), key("ann", 2), accepted},
		{"auth bearer f", key("ann", 1), "# nobody\n", accepted},
		{"auth bearer f", "", key("bob", 2), accepted},
		{listLine, "GPTBot\n", "CCBot\n", "penctl revisions show f"},
		{listLine, "GPTBot\n", "CCBot\ngptbot\n", accepted},
		{listLine, "GPTBot\n", "", accepted},
		{"health_password_file f", "one", "another", accepted},
	} {
		s := newStore(t, state.BaseLevel)
		s.apply(accepted, c.line, "f", c.from)
		s.replace(c.want, "f", c.to)

		s = newStore(t, state.BaseLevel)
		s.apply(accepted, c.line, "f", c.from)
		s.apply(accepted, c.line, "f", c.to) // that begins a file anew
	}
}

func TestAFarRollbackKeepsUsersAndKeys(t *testing.T) {
	const text = "auth bearer keys\n" + listLine + "\npath /old auth basic gone\n"
	old, now := key("ann", 1)+key("bob", 2), key("ann", 1)
	for _, c := range []struct {
		request Request
		want    string
	}{
		{Request{To: 1}, now},
		{Request{To: 1, Anyway: true}, old},
		{Request{To: 2}, old},
		{Request{}, old},
	} {
		s := newStore(t, state.BaseLevel)
		s.apply(accepted, text, "keys", old, "f", "a\n", "gone", ann)
		s.apply(accepted, "auth bearer keys\n"+listLine, "keys", old, "f", "b\n")
		s.replace(accepted, "keys", now)
		c.request.Rollback = true
		d := s.revise("rollback", c.request, accepted)
		if got := string(d.Files.Data["keys"]); got != c.want {
			t.Errorf("%+v: got the keys %q, want %q", c.request, got, c.want)
		}
		const hint = "keys keeps its current keys; to take the old file too, run penctl rollback 1 anyway"
		if got := fmt.Sprint(d.Notices); strings.Contains(got, hint) != (c.want == now) {
			t.Errorf("%+v: got the notices %s", c.request, got)
		}
		if c.request.To == 1 && (string(d.Files.Data["f"]) != "a\n" || string(d.Files.Data["gone"]) != ann) {
			t.Errorf("%+v: got %q, want the old list, and the file that had gone", c.request, d.Files.Data)
		}
	}
}

func TestOnlyAFileThatWasSuppliedAsAListIsShown(t *testing.T) {
	s := newStore(t, state.BaseLevel)
	s.apply(accepted, "auth bearer keys\n"+listLine, "keys", key("ann", 1), "f", "GPTBot\n")
	for name, want := range map[string]bool{"site": true, "f": true, "keys": false, "other": false} {
		if _, got := Shown(s.files(), name); got != want {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
	const revealing = "path / deny if header Via in keys"
	edit, apply := upload("", "site", revealing), upload("site", "site", revealing)
	edit.Base = 1
	apply.Absent = []string{"keys"}
	for _, r := range []Request{edit, apply} {
		if _, err := s.keeper.Draft(s.view, r, "ann"); err == nil || !strings.Contains(err.Error(), "keys was not supplied as a list") {
			t.Errorf("got %v, want a refusal", err)
		}
	}
}

func TestAnApplyThatLosesAnEdit(t *testing.T) {
	const first, edited = "timeout 3\ninclude more\n", "timeout 3\ninclude more\nhttp\n"
	for _, c := range []struct{ main, text, more, want string }{
		{"site", first + "stubborn\n", "hash\nweight\n", "edit 2"},
		{"site", edited, "hash\n", "edit 3"},
		{"site", "stubborn\n" + edited, "hash\n  weight\n", accepted},
		{"copy", edited, "hash\nweight\n", accepted},
		{"copy", first, "hash\nweight\n", "edit 2"},
	} {
		s := newStore(t, state.BaseLevel)
		s.apply(accepted, first, "more", "hash\n")
		s.edit("site", edited)
		s.edit("more", "hash\nweight\n")
		s.revise("apply", upload(c.main, c.main, c.text, "more", c.more), c.want)
		s.apply(accepted, first, "more", "hash\n") // the files have seen the edits now
	}
}

func TestUndoingAReplaceIsOnlyANotice(t *testing.T) {
	s := newStore(t, state.BaseLevel)
	s.apply(accepted, "timeout 3\n")
	s.replace(accepted, "site", "timeout 5\n")
	if d := s.revise("apply", upload("site", "site", "timeout 6\n"), accepted); len(d.Undone) == 0 {
		t.Errorf("got %v, want a notice of the replace", d.Undone)
	}
}
