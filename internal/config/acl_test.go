package config

import (
	"fmt"
	"strings"
	"testing"

	"pen/state"
)

func TestAllIsOneEntryForEachFamily(t *testing.T) {
	long := strings.Repeat("acl o permit 10.0.0.1\n", statementsPerList+1)
	for _, before := range []string{"", long} {
		got := plan(t, read(t, before+"acl o deny all\n")).View.Named[0].Entries
		equal(t, "the last entries", fmt.Sprint(got[len(got)-2:]), "[deny 0.0.0.0 0.0.0.0 deny ::/0]")
	}
	for _, line := range []string{"acl o deny all 255.0.0.0", "acl o block all"} {
		if _, err := ParseReader("pen.conf", strings.NewReader(line)); err == nil {
			t.Errorf("%s: got no error", line)
		}
	}
}

func TestACommandAddsItsEntryBeforeAFinalAll(t *testing.T) {
	for file, want := range map[string]string{
		"acl o permit 10.0.0.1; acl o permit all": "[permit 10.0.0.1 deny 10.0.0.2 permit 0.0.0.0/0 permit ::/0]",
		"acl o deny all":                       "[deny 10.0.0.2 deny 0.0.0.0/0 deny ::/0]",
		"acl o deny ::/0; acl o deny 10.0.0.1": "[deny ::/0 deny 10.0.0.1 deny 10.0.0.2]",
		"acl 1 deny 0.0.0.0/0":                 "[deny 0.0.0.0/0 deny 10.0.0.2]", // as in the classic pen
	} {
		p := planOf(t, file)
		s, _ := ParseControl("acl " + strings.Fields(file)[1] + " deny 10.0.0.2")
		var got []string
		for _, e := range EntriesOf(planner().after(t, p, s), s.List()) {
			got = append(got, EntryText(e))
		}
		equal(t, file, fmt.Sprint(got), want)
	}
}

// after returns the settings after a command.
func (p Planner) after(t *testing.T, before *Plan, s *Statement) *state.View {
	t.Helper()
	p.View = before.View
	ops, err := p.Ops(t.Context(), s)
	if err != nil {
		t.Fatal(err)
	}
	v, err := before.View.Preview(state.Command{Ops: ops})
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func TestACommandsAllReplacesTheListsAll(t *testing.T) {
	for command, want := range map[string]string{
		"acl o permit all":       "[permit 10.0.0.1 permit 0.0.0.0/0 permit ::/0]",
		"acl o permit 0.0.0.0/0": "[permit 10.0.0.1 deny ::/0 permit 0.0.0.0/0]",
	} {
		s, _ := ParseControl(command)
		var got []string
		for _, e := range EntriesOf(planner().after(t, planOf(t, "acl o permit 10.0.0.1; acl o deny all"), s), s.List()) {
			got = append(got, EntryText(e))
		}
		equal(t, command, fmt.Sprint(got), want)
	}
}
