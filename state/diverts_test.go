package state

import (
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// diverting returns a service with a line for each word, such as "A:x" for `divert header A x`.
func diverting(words string) *Service {
	s := new(Service)
	for word := range strings.FieldsSeq(words) {
		header, to, _ := strings.Cut(word, ":")
		s.Diverts = s.Diverts.with(Divert{Condition{Header: header}, to})
	}
	return s
}

func TestADivertLineIsIdentifiedByItsCondition(t *testing.T) {
	for _, c := range []struct {
		a, b Condition
		want bool
	}{
		{Condition{Methods: "PUT POST"}, Condition{Methods: "POST PUT POST"}, true},
		{Condition{Methods: "PUT POST"}, Condition{Methods: "PUT"}, false},
		{Condition{Methods: "PUT"}, Condition{Methods: "put"}, true},
		{Condition{Header: "Az", Text: "JSON"}, Condition{Header: "aZ", Text: "json"}, true},
		{Condition{Header: "A", Text: "É"}, Condition{Header: "A", Text: "é"}, false},
		{Condition{Header: "A", Text: "json"}, Condition{Header: "A"}, false},
	} {
		if got := (Diverts{{c.a, "x"}}).Index(c.b) == 0; got != c.want {
			t.Errorf("%v and %v: got the same line: %t, want %t", c.a, c.b, got, c.want)
		}
	}
}

func TestDivertLinesAreMergedInTheFilesOrder(t *testing.T) {
	for _, c := range []struct{ name, base, file, running, want string }{
		{"a new target keeps its place", "", "", "A:x B:x a:y", "a:y B:x"},
		{"the file is reordered", "A:x B:x", "B:x A:x", "A:x B:x", "B:x A:x"},
		{"commands have reordered", "A:x B:x", "A:x B:x", "B:x A:x", "A:x B:x"},
		{"commands' lines come last", "A:x", "A:x B:x", "D:x C:x A:x", "A:x B:x D:x C:x"},
		{"a command's removal stays", "A:x B:x", "A:x B:x", "B:x", "B:x"},
		{"a command's target stays", "A:x", "A:x", "A:y", "A:y"},
		{"an edit wins", "A:x B:x", "A:z", "A:y B:y", "A:z"},
	} {
		got := mergeService(diverting(c.base), diverting(c.file), diverting(c.running)).Diverts
		if want := diverting(c.want).Diverts; !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", c.name, got, want)
		}
	}
}

func TestADiffOfDivertLinesGivesTheirOrder(t *testing.T) {
	anyLines := rapid.Map(rapid.SliceOf(rapid.StringMatching(`[A-Da]:[xy]`)), func(words []string) *Service {
		return diverting(strings.Join(words, " "))
	})
	rapid.Check(t, func(t *rapid.T) {
		from, to := anyLines.Draw(t, "from"), anyLines.Draw(t, "to")
		got := from.Diverts
		for _, o := range diffDiverts(from, to) {
			got = got.with(o.Rule)
		}
		if !slices.Equal(got, to.Diverts) {
			t.Errorf("got %v, want %v", got, to.Diverts)
		}
		if ops := diffDiverts(to, to); len(ops) > 0 {
			t.Errorf("got %v for equal lines, want nothing", ops)
		}
	})
}

func TestTheStateRefusesBadDivertLines(t *testing.T) {
	var most []Op
	for i := range MaxDiverts {
		most = append(most, SetDivert{Rule: Divert{Condition{Header: "A", Text: strings.Repeat("a", i)}, "x"}})
	}
	m := New()
	if err := m.Apply(Command{Ops: most}).Err; err != nil {
		t.Fatal(err)
	}
	for want, rule := range map[string]Divert{
		"at most 16":        {Condition{Header: "B"}, "x"},
		"at most 512":       {Condition{Header: "B", Text: strings.Repeat("b", 510)}, "x"},
		"or about a header": {Condition{Methods: "PUT", Header: "B"}, "x"},
		"other than":        {Condition{Header: "A"}, "x y"},
	} {
		if got := m.Apply(Command{Ops: []Op{SetDivert{Rule: rule}}}).Err; got == nil || !strings.Contains(got.Error(), want) {
			t.Errorf("%.60v: got %v, want %q", rule, got, want)
		}
	}
}
