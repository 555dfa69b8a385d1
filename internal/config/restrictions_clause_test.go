package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pen/internal/config/internal/fixture"
	"pen/state"
)

func TestRemovalNamesTheCondition(t *testing.T) {
	first := planned(t, fixture.Conditional)
	for removal, line := range map[string]string{
		"no path /api deny unless method HEAD GET":            "path /api deny unless method GET",
		"no path /api deny if header x-debug":                 "path /api deny if header X-Debug",
		"no path / deny if header user-agent in /Crawlers":    "path / deny if header User-Agent in /Crawlers except /robots.txt",
		"no auth unless client office":                        "auth basic /users unless client office except /hook",
		"no path / auth if method PUT":                        "auth forward sso /check Remote-User if method PUT",
		"no path /admin client_acl unless method GET OPTIONS": "path /admin client_acl office unless method OPTIONS GET",
	} {
		second := planned(t, fixture.Conditional+"service a "+removal+"\n")
		ops := state.Diff(first.View, second.View)
		if len(ops) != 1 {
			t.Fatalf("%s: got %v, want one operation", removal, ops)
		}
		equal(t, removal, Differences(first.View, second.View), []Difference{{"service a " + line, false, Subjects(ops[0])}})
	}
	for command, want := range map[string]string{
		"no auth":                            "the service has `auth if method PUT` and `auth unless client office`",
		"no path /api deny if method GET":    "the service has `path /api deny if header x-debug` and",
		"no path / client_acl if method GET": `no line "path / client_acl if method GET"`,
		"no path / client_acl":               "<nil>",
		"no auth unless client office":       "<nil>",
	} {
		s, _ := ParseControl("service a " + command)
		if _, err := (Planner{View: first.View}).Ops(t.Context(), s); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", command, err, want)
		}
	}
}

func TestAConditionalLineStandsForNoOther(t *testing.T) {
	const wide, narrow = "auth basic /users", "auth basic /users unless method GET"
	var d Draft
	for service, line := range map[string]string{"a": wide, "b": wide, "c": narrow} {
		if err := d.Add(service, strings.Fields(line)...); err != nil {
			t.Fatal(err)
		}
	}
	equal(t, "lines for defaults", len(d.common()), 0)

	saved := read(t, wide)
	saved[0].Generated = true
	for option, want := range map[string]int{"auth basic /others": 0, narrow: 1} {
		line := &CommandLine{Statements: read(t, option)}
		equal(t, "saved lines beside the option "+option, len(line.WithoutOverridden(saved)), want)
	}
}

func TestMistakesInConditions(t *testing.T) {
	for line, want := range map[string]string{
		"path /a deny if":                                "after if or unless, write",
		"path /a deny if method":                         "after if or unless, write",
		"path /a deny if src 10.0.0.1":                   "after if or unless, write",
		"path /a deny if client a b":                     "after if or unless, write",
		"path /a deny if client 10.0.0.1":                "not an address",
		"path /a deny if client 10.0.0.0/8":              "not an address",
		"path /a deny if client ::1":                     "not an address",
		"path /a deny if method put":                     "in capitals",
		"path /a deny if method PUT,POST":                "is not a method",
		"path /a deny if method PUT OR POST":             "one condition",
		"path /a deny if header A b unless client a":     "one condition",
		"path /a deny if header A b or c":                "one condition",
		"path /a deny if header A in":                    "with one file",
		"path /a deny if header A in b c":                "with one file",
		"path /a deny unless header A secret":            "a client chooses its headers",
		"path /a request_rate 1/1 unless header A":       "a client chooses its headers",
		"path /a client_acl a if header A":               "a client chooses its headers",
		"auth basic a if header A in b":                  "a client chooses its headers",
		"auth forward sso / if header A in /b":           "a client chooses its headers",
		"auth basic unless client office":                "write auth basic FILE",
		"auth bearer a b":                                "write auth basic FILE",
		"path /a deny except /a/b unless method GET":     "before except",
		"no auth basic a":                                "write no auth, and then only",
		"no path /a deny if method GET except /a/b":      "write no path /a deny, and then only",
		"path /a deny if header X-Forwarded-For 1.2.3.4": "cannot be tested",
	} {
		if _, reply := ParseControl(line); reply == nil || !strings.Contains(reply.Text, want) {
			t.Errorf("%s: got %v, want %q", line, reply, want)
		}
	}
}

func TestNamesThatAreNowKeywordsKeepTheirMeaning(t *testing.T) {
	for line, want := range map[string]state.Restriction{
		"path /a client_acl if":             {Path: "/a", Kind: state.RestrictACL, Value: "if"},
		"auth forward unless / A":           {Kind: state.RestrictForward, Value: "unless", URI: "/", Headers: "A"},
		"auth forward sso / if A":           {Kind: state.RestrictForward, Value: "sso", URI: "/", Headers: "if A"},
		"auth forward a / if header B":      {Kind: state.RestrictForward, Value: "a", URI: "/", Headers: "if header B"},
		"path /a client_acl if if client 3": {Path: "/a", Kind: state.RestrictACL, Value: "if", When: state.Clause{Client: "3"}},
	} {
		got, _ := read(t, line)[0].restriction()
		equal(t, line, got, want)
	}
}

func TestRevisionHasTheFilesOfKeysAndTexts(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"site.conf": "auth bearer keys unless method GET\npath / deny if header A in bots except /a\npath /b deny if header A keys\n" +
			"path /c deny if header A in bots\nno path /c deny if header A in bots\nno path /d deny if header A in gone\n",
		"keys": "k", "bots": "b",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	statements, files, err := ReadRevision("site.conf", directory(dir))
	if err != nil {
		t.Fatal(err)
	}
	equal(t, "files", files.Data, map[string][]byte{"keys": []byte("k"), "bots": []byte("b")})
	equal(t, "file of keys", statements[0].Restriction().File(), "stored:keys")
	query, _ := ParseControl("path")
	equal(t, "lines", query.Reply(plan(t, statements).View, nil),
		"auth bearer stored:keys unless method GET\npath / deny if header A in stored:bots except /a\npath /b deny if header A keys\n")
}

func TestConditionsAreReadAndWritten(t *testing.T) {
	first := planned(t, fixture.Conditional)
	query, _ := ParseControl("service a path")
	equal(t, "lines", query.Reply(first.View, nil), `auth forward sso /check Remote-User if method PUT
auth basic /users unless client office except /hook
path / deny if header User-Agent in /Crawlers except /robots.txt
path /admin client_acl office unless method OPTIONS GET
path /api deny if header X-Debug
path /api deny unless method GET
path /login request_rate 1/60 count if header User-Agent Old Bot/1.0;
`)
	if ops := state.Diff(first.View, planned(t, writtenPlan(t, first)).View); len(ops) > 0 {
		t.Errorf("written and read, it differs by %v", ops)
	}
}
