package revision

import (
	"fmt"
	"strings"
	"testing"

	"pen/state"
)

const ann, bob, eve = "ann:$apr1$a$VEpBc9VHGUKwI9.yg13Iu0\n", "bob:$apr1$b$VEpBc9VHGUKwI9.yg13Iu0\n", "eve:$apr1$e$VEpBc9VHGUKwI9.yg13Iu0\n"

func TestAChangeNamesTheUsersThatItAddsAndRemoves(t *testing.T) {
	with := func(users string) *state.Files { return &state.Files{Data: map[string][]byte{"users": []byte(users)}} }
	for _, c := range []struct{ from, to, want string }{
		{bob, ann + bob + eve, "[hint: added to the file users: ann and eve]"},
		{ann + bob, bob, "[hint: removed from the file users: ann]"},
		{ann + bob, "", "[warning: the file users admits nobody any more; removed: ann and bob]"},
		{ann + bob, strings.Replace(ann, "$a$", "$x$", 1) + bob, "[hint: another password in the file users: ann]"},
		{ann + bob, bob + ann, "[]"},
		{"GPTBot\n", "", "[warning: the file users is empty now: if that is a mistake, run penctl rollback]"},
		{ann, "damaged", "[]"},
		{"a page", "another page", "[]"},
	} {
		d := &Draft{current: with(c.from), Files: with(c.to)}
		if d.tellOfEntries(false); fmt.Sprint(d.Notices) != c.want {
			t.Errorf("%+v: got %v", c, d.Notices)
		}
	}
	const want = "[warning: users admits these users again: ann]"
	if _, got, err := Restored(with(bob), with(ann+bob)); fmt.Sprint(got) != want || err != nil {
		t.Errorf("a restore: got %v, %v; want %s", got, err, want)
	}
}

func TestAChangeNamesTheOwnersOfKeysAndNothingOfOtherFiles(t *testing.T) {
	const first, second = "ann 0123456789abcdef\n", "bob fedcba9876543210\n"
	for _, c := range []struct{ line, from, to, want string }{
		{"auth bearer file", first, first + second, "[hint: added to the file file: bob]"},
		{"auth bearer file", first + second, second, "[hint: removed from the file file: ann]"},
		{"auth bearer file", first, strings.Replace(first, "0", "1", 1), "[hint: another key in the file file: ann]"},
		{"health_password_file file", first, second, "[]"},
		{"path / deny if header Via in file", "A\nb\n", "b\nc\n", "[hint: added to the file file: c hint: removed from the file file: a]"},
		{"path / deny if header Via in file\npath /a auth bearer file", first, first + second, "[hint: added to the file file: bob]"},
	} {
		with := func(contents string) *state.Files {
			return &state.Files{Main: "site", Texts: map[string][]byte{"site": []byte(c.line)}, Data: map[string][]byte{"file": []byte(contents)}}
		}
		d := &Draft{current: with(c.from), Files: with(c.to)}
		d.tellOfEntries(false)
		if fmt.Sprint(d.Notices) != c.want {
			t.Errorf("%+v: got %v", c, d.Notices)
		}
	}
}

func TestAnApplyNeverIgnoresTheRemovalOfAUser(t *testing.T) {
	for _, c := range []struct {
		local, replaced string
		refused         bool
	}{
		{ann, ann + bob, true},
		{"", bob, true},
		{ann + bob, ann, false},
		{ann + eve, ann + bob, false},
		{"a page", "another page", false},
	} {
		d := &Draft{editable: editableFiles{}, current: &state.Files{
			Data: map[string][]byte{"users": []byte(c.replaced)}, Superseded: map[string][]uint64{"users": {digest([]byte(c.local))}},
		}}
		d.source = overlay{
			supplied: map[string][]byte{"users": []byte(c.local)},
			base:     &state.Files{Data: map[string][]byte{}, Superseded: map[string][]uint64{}},
		}
		switch err := new(Keeper).keepReplaced(nil, d); {
		case c.refused && (err == nil || !strings.Contains(err.Error(), "users lacks bob,")):
			t.Errorf("%+v: got %v, want a refusal that names bob", c, err)
		case !c.refused && (err != nil || string(d.source.base.Data["users"]) != c.replaced):
			t.Errorf("%+v: the replaced file does not stay: %v", c, err)
		}
	}
}
