package state

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// ruleOf reads "set NAME VALUE", for requests.
func ruleOf(line string) HeaderRule {
	words := append(strings.SplitN(line, " ", 3), "")
	return HeaderRule{Action: HeaderAction(1 + slices.Index(HeaderActions, words[0])), Name: words[1], Value: words[2]}
}

func withRules(t *testing.T, lines ...string) *View {
	t.Helper()
	var ops []Op
	for _, line := range lines {
		ops = append(ops, SetHeader{Rule: ruleOf(line)})
	}
	v, err := New().View().Preview(Command{Ops: ops})
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func TestRulesForOneHeaderReplaceOrFollowEachOther(t *testing.T) {
	got := withRules(t, "add C 1", "set B 1", "add b 2", "add b 2", "add A 1", "remove a", "add A 2", "set D 1", "no d", "add C 0").Services[0].Headers
	want := "[header request remove a header request add A 2 header request set B 1 header request add b 2 header request add C 1 header request add C 0]"
	if fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
}

func TestUserNeedsARequestRuleAndLevel13(t *testing.T) {
	if err := (HeaderRule{Response: true, Action: HeaderSet, Name: "A", Value: "$user"}).Check(); err == nil {
		t.Error("a response rule with $user is accepted")
	}
	for rule, want := range map[HeaderRule]Level{
		ruleOf("set A name=$user"): 13,
		ruleOf("set A $$user"):     BaseLevel,
		{Response: true, Action: HeaderAppend, Name: "A", Value: "$user"}: BaseLevel, // literal text
	} {
		if got := RequiredLevel([]Op{SetHeader{Rule: rule}}); got != want || rule.Check() != nil {
			t.Errorf("%v: got level %d, %v; want %d", rule, got, rule.Check(), want)
		}
	}
}

func TestHeaderRulesThatAreRefused(t *testing.T) {
	for line, want := range map[string]string{
		"set Content-Length 1": "framing", "remove transfer_encoding": "framing", "add Connection x": "framing", "set Upgrade h2c": "framing",
		"remove Host": "exactly one", "add Host a": "exactly one", "set A: b": "not a valid header name", "set A": "needs a value", "remove A b": "leave that out",
		"set A b\r\nC: d": "control character", "set A $clint": `unknown variable in "$clint"`, "set A $host 5$ b": `unknown variable in "5$"`, "set A b #c": "comment",
		"add A $user":                        "only in header request set",
		"set A " + strings.Repeat("b", 4000): "3800 bytes",
	} {
		if err := ruleOf(line).Check(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40q: %v, want an error with %q", line, err, want)
		}
	}
}

func TestHeaderRulesAreBounded(t *testing.T) {
	var lines, others []string
	for i := range MaxHeaderRules {
		lines, others = append(lines, fmt.Sprint("add B ", i)), append(others, fmt.Sprintf("set A%d x", i))
	}
	full := withRules(t, lines...)
	if _, err := full.Preview(Command{Ops: []Op{SetHeader{Rule: ruleOf("remove C")}}}); err == nil || !strings.Contains(err.Error(), "64 header rules") {
		t.Errorf("one more: %v", err)
	}
	if _, err := full.Preview(Command{Ops: Diff(full, withRules(t, others...))}); err != nil {
		t.Errorf("as many others: %v", err)
	}
}

func TestHeaderRulesAreMergedByHeader(t *testing.T) {
	base := withRules(t, "set Same a", "add Changed a", "set Deleted a")
	file := withRules(t, "set Same a", "add Changed b", "add Changed a", "add New a")
	have := withRules(t, "set Same typed", "add Changed a", "set Deleted a", "add New typed", "set Typed a")
	ops := Merge(base, file, have)
	got, err := have.Preview(Command{Ops: ops})
	if err != nil {
		t.Fatalf("%v: %v", ops, err)
	}
	want := withRules(t, "set Same typed", "add Changed b", "add Changed a", "add New a", "set Typed a")
	if d := cmp.Diff(want.Services[0].Headers, got.Services[0].Headers); d != "" {
		t.Errorf("merged (-want +got):\n%s", d)
	}
}

func TestSplitHeaderValue(t *testing.T) {
	got, err := SplitHeaderValue("$client_cert_subject,$$host-$client.")
	want := []ValuePart{{"", VarCertSubject}, {",$", VarNone}, {"host-", VarClient}, {".", VarNone}}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}
