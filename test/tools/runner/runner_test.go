package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func write(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestUsingFollowsHelpers(t *testing.T) {
	dir := filepath.Dir(write(t, "a_test.go", `package a
		func helper()       { rig.Long(); helper() }
		func (s) method()   { helper() }
		var table = []any{helper}
		func TestDirect()   { rig.Long() }
		func TestMethod()   { begin().method() }
		func TestTable()    { run(table) }
		func TestSlow()     { rig.Slow() }
		func TestNamesake() { r.Long(); s.helper(); method() } // rig.Long`))
	for name, want := range map[string]string{
		"rig.Long": "TestDirect TestMethod TestTable",
		"rig":      "TestDirect TestMethod TestSlow TestTable",
		"other":    "",
	} {
		if got, err := testsUsing(name, []string{dir}); err != nil || strings.Join(got, " ") != want {
			t.Errorf("%s: got %q, %v, want %s", name, got, err, want)
		}
	}
}

const sampleEvents = `{"Action":"build-output","Output":"a.go:1: syntax error\n"}
{"Action":"output","Package":"bad","Test":"TestA","Output":"=== RUN   TestA\n"}
{"Action":"output","Package":"bad","Test":"TestA/b","Output":"    got 1\n"}
{"Action":"output","Package":"good","Output":"PASS\n"}
{"Action":"output","Package":"good","Output":"ok  \tgood\t1s\n"}
{"Action":"pass","Package":"good","Elapsed":9}
{"Action":"output","Package":"bad","Test":"TestA/b","Output":"--- FAIL: TestA/b (3s)\n"}
{"Action":"fail","Package":"bad","Test":"TestA/b","Elapsed":3}
{"Action":"output","Package":"bad","Test":"TestA","Output":"--- FAIL: TestA (0s)\n"}
{"Action":"output","Package":"bad","Test":"TestQuiet","Output":"    a remark\n"}
{"Action":"output","Package":"bad","Test":"TestQuiet","Output":"--- PASS: TestQuiet (1s)\n"}
{"Action":"pass","Package":"bad","Test":"TestQuiet","Elapsed":1}
{"Action":"output","Package":"bad","Test":"TestBeside","Output":"WARNING: DATA RACE\n"}
{"Action":"output","Package":"bad","Test":"TestBeside","Output":"--- PASS: TestBeside (2s)\n"}
{"Action":"pass","Package":"bad","Test":"TestBeside","Elapsed":2}
{"Action":"output","Package":"bad","Output":"FAIL\tbad\t6s\n"}
{"Action":"fail","Package":"bad"}
{"Action":"output","Package":"killed","Test":"TestHangs","Output":"    waiting\n"}
`

func TestPrintShowsResultsAndFailures(t *testing.T) {
	var got, kept strings.Builder
	err := printPlain(&got, &kept, strings.NewReader("from make\n"+sampleEvents))
	const want = "from make\na.go:1: syntax error\nok  \tgood\t1s\n" +
		"--- FAIL: TestA (0s)\n    --- FAIL: TestA/b (3s)\n    got 1\n" +
		"=== NAME  TestBeside\nWARNING: DATA RACE\nFAIL\tbad\t6s\n" +
		"=== NAME  TestHangs\n    waiting\n"
	if err != nil || got.String() != want {
		t.Errorf("got %v and\n%s\nwant\n%s", err, &got, want)
	}
	if kept.String() != sampleEvents {
		t.Errorf("kept\n%s\nwant all events and nothing else", &kept)
	}
}

func TestSlowestCountsSubtests(t *testing.T) {
	var got strings.Builder
	err := printSlowest(&got, 2, []string{write(t, "labs.json", sampleEvents)})
	if want := "   3.0 s  labs         bad TestA\n   2.0 s  labs         bad TestBeside\n"; err != nil || got.String() != want {
		t.Errorf("got %v and\n%s\nwant\n%s", err, &got, want)
	}
}

func TestChangedDeclarations(t *testing.T) {
	const before = "package a\nconst n = 10\nfunc same() {}\nfunc (s) method() { a() }\nfunc gone() {}\n"
	const now = "package a\nconst n = 1\nfunc (s) method() { b() }\n// moved\nfunc same() {}\nfunc TestNew() {}"
	got, err := changedDeclarations(before, now)
	if want := "n .method TestNew"; err != nil || strings.Join(got, " ") != want {
		t.Errorf("got %q, %v, want %s", got, err, want)
	}
}
