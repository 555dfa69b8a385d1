package config

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pen/state"
)

func TestLongListsKeepTheirOrderInFewStatements(t *testing.T) {
	var text strings.Builder
	lists, want := []state.List{state.Numbered(1), {Name: "bad"}}, map[state.List][]string{}
	for i := range 1000 {
		list, entry := lists[i%2], fmt.Sprintf("%s 10.0.%d.%d", []string{"permit", "deny", "deny"}[i%3], i/256, i%256)
		if i == 501 {
			fmt.Fprintf(&text, "no acl %v\nservice web\n", list)
			want[list] = nil
		}
		fmt.Fprintf(&text, "acl %v %s\n", list, entry)
		want[list] = append(want[list], entry)
	}
	statements := read(t, text.String())
	plan, err := planner().Plan(t.Context(), statements)
	if err != nil || len(statements) != 3*statementsPerList+2 {
		t.Fatalf("%d statements, error %v", len(statements), err)
	}
	for _, list := range lists {
		got := plan.View.List(list).Entries
		if !slices.EqualFunc(got, want[list], func(e state.ACLEntry, text string) bool { return EntryText(e) == text }) {
			t.Errorf("list %v: got %v, want %v", list, got, want[list])
		}
	}
}

func TestStatementsAreBoundedWhileTheyAreRead(t *testing.T) {
	if testing.Short() {
		t.Skip("it takes 200 MiB")
	}
	statements, err := ParseReader("pen.conf", strings.NewReader(strings.Repeat("http\n", 2*maxStatements)))
	if len(statements) > maxStatements+1 || !strings.Contains(fmt.Sprint(err), "more than 200000 settings") {
		t.Errorf("%d statements, error %v", len(statements), err)
	}
}

func TestReadingStopsAtTheFirstPathBeyondTheLimit(t *testing.T) {
	paths := func(first, n int) string {
		var lines strings.Builder
		for i := range n {
			fmt.Fprintf(&lines, "path /%d deny\n", first+i)
		}
		return lines.String()
	}
	full := paths(0, state.MaxRestrictions)
	for name, c := range map[string]struct{ text, want string }{
		"too many":     {paths(0, 1000), "pen.conf:129:1: at most 128 path and auth lines"},
		"inherited":    {"defaults\n" + full + "service a\n" + paths(200, 1000), "pen.conf:131:1: service a: at most 128"},
		"repeated":     {full + full, "<nil>"},
		"two services": {full + "service a\n" + paths(200, 128), "<nil>"},
		"one removed":  {full + "no path /0 deny\n" + paths(200, 1), "<nil>"},
	} {
		statements, err := ParseReader("pen.conf", strings.NewReader(c.text))
		if !strings.HasPrefix(fmt.Sprint(err), c.want) || len(statements) > 300 {
			t.Errorf("%s: got %d statements and %v, want %s", name, len(statements), err, c.want)
		}
	}
}
