package importer

import (
	"bytes"
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pen/internal/config"
	"pen/internal/config/checks"
	"pen/state"

	"github.com/google/go-cmp/cmp"
)

var update = flag.Bool("update", false, "write the golden files anew")

// noEnvironment has no variables.
func noEnvironment(string) (string, bool) { return "", false }

func parseSource(t testing.TB, name, text string) *source {
	t.Helper()
	s, err := newSource(name, []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// translated is the new file, and the notes about the old ones.
func translated(t testing.TB, sources ...*source) (file, notes string, complete bool) {
	t.Helper()
	var report bytes.Buffer
	files, n, err := Options{lookup: noEnvironment}.translate(sources...)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := n.WriteTo(&report); err != nil {
		t.Fatal(err)
	}
	return string(files[0].Text), report.String(), n.Complete()
}

var unresolved = regexp.MustCompile(`(?m)^UNRESOLVED .*\n`)

// checked returns the settings of a new file, which has to pass `pen --check` apart from the machine.
// Its UNRESOLVED lines are deleted first. It may lack what no source has named: the nodes, or anything to listen on.
func checked(t testing.TB, file string) *state.View {
	t.Helper()
	if resolved := unresolved.ReplaceAllString(file, ""); resolved != file {
		if _, err := config.ParseReader("pen.conf", strings.NewReader(file)); err == nil || !strings.Contains(err.Error(), "delete the line") {
			t.Errorf("got %v, want a refusal of\n%s", err, file)
		}
		file = resolved
	}
	statements, err := config.ParseReader("pen.conf", strings.NewReader(file))
	if err != nil {
		t.Fatalf("%v in\n%s", err, file)
	}
	plan, err := config.Planner{Resolve: inventAddress}.Plan(t.Context(), statements)
	if err != nil {
		t.Fatalf("%v in\n%s", err, file)
	}
	for _, f := range (checks.Checker{}).Examine(plan, statements) {
		if f.Idle || strings.Contains(f.What, "routed clients") || strings.Contains(f.What, "skips route") || f.Severity == config.SeverityError && !strings.Contains(f.What, "has no nodes") && !strings.HasPrefix(f.What, "no listener") {
			t.Errorf("%v in\n%s", f, file)
		}
	}
	return plan.View
}

// The samples show what becomes of whole files: testdata/NAME has the old ones, the new one in
// pen.conf, and what is told in notes.txt.
func TestSamples(t *testing.T) {
	samples, err := filepath.Glob("testdata/*")
	if err != nil {
		t.Fatal(err)
	}
	for _, dir := range samples {
		if filepath.Base(dir) == "fuzz" {
			continue
		}
		t.Run(filepath.Base(dir), func(t *testing.T) {
			var sources []*source
			for _, name := range []string{"haproxy.cfg", "keepalived.conf"} {
				text, err := os.ReadFile(filepath.Join(dir, name))
				if err == nil {
					sources = append(sources, parseSource(t, name, string(text)))
				}
			}
			file, notes, _ := translated(t, sources...)
			golden(t, filepath.Join(dir, "pen.conf"), file)
			golden(t, filepath.Join(dir, "notes.txt"), notes)
			checked(t, file)
			checkSplit(t, file)
		})
	}
}

// checkSplit verifies that the two files for stored_config have all lines, each in its place.
func checkSplit(t *testing.T, whole string) {
	t.Helper()
	files := File{Text: []byte(whole)}.split()
	words := func(text string) []string { return slices.Sorted(strings.FieldsSeq(text)) }
	if d := cmp.Diff(words(whole+"stored_config"), words(string(files[0].Text)+string(files[1].Text))); d != "" {
		t.Errorf("split: got + want -\n%s", d)
	}
	for i, foreign := range []config.Kind{config.KindReplicated, config.KindLocal} {
		statements, err := config.ParseReader("split", bytes.NewReader(unresolved.ReplaceAll(files[i].Text, nil)))
		if err != nil || slices.ContainsFunc(statements, func(s config.Statement) bool { return s.Keyword.Kind == foreign }) {
			t.Errorf("got %v, or a line of the other file, in\n%s", err, files[i].Text)
		}
	}
}

func golden(t *testing.T, path, got string) {
	t.Helper()
	if *update {
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(string(want), got); d != "" {
		t.Errorf("%s: got + want -\n%s", path, d)
	}
}

// Whatever stands in a file, what comes out passes `pen --check`, and each note has its place.
func FuzzHaproxy(f *testing.F) {
	for _, rules := range []string{
		`http-request deny if { path_reg ^/a(/|$)|\.(js|css)$ } !{ src 10.0.0.0/8 ::1 } || METH_POST; use_backend b unless { hdr_dom(host) -i a.org:81 }`,
		`bind :443 ssl crt a.pem accept-proxy; redirect scheme https if !{ ssl_fc }; http-request replace-path /x(/)?(.*) /\2; monitor-uri /up`,
		"mode tcp; tcp-request content reject if { req.ssl_sni -m end .a.org }; use_backend b if { req.ssl_sni 10.0.0.1 }",
		"mode tcp; use_backend l if { req.ssl_sni a.org }; backend l; server s abns@x send-proxy; listen i; bind abns@x accept-proxy ssl crt a; server s 10.0.0.3:80",
		`http-request return hdr X %[src] default-errorfiles status 503 if { path /x }; http-request auth realm a`,
		`backend c; server s 10.0.0.3:80 a\nb; frontend g; bind :81 a\nb; default_backend c`, // a line end in a word split its note
	} {
		f.Add(strings.ReplaceAll(twoBackends+rules, "; ", "\n"))
	}
	fuzz(f, "haproxy.cfg", "global\n")
}

func FuzzKeepalived(f *testing.F) { fuzz(f, "keepalived.conf", "global_defs {\n}\n") }

func fuzz(f *testing.F, name, first string) {
	samples, _ := filepath.Glob("testdata/*/" + name)
	for _, sample := range samples {
		text, err := os.ReadFile(sample)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(string(text))
	}
	f.Fuzz(func(t *testing.T, text string) {
		if strings.Contains(text, "include") || strings.Contains(text, "-f /") || strings.Contains(text, "crt-list /") {
			t.Skip("reads files of this machine")
		}
		s, err := newSource(name, []byte(first+text))
		if err != nil {
			t.Skip(err)
		}
		file, notes, _ := translated(t, s)
		checked(t, file)
		for line := range strings.Lines(notes) {
			if !strings.HasPrefix(line, name+":") && !strings.HasSuffix(line, " more errors\n") {
				t.Errorf("a note without its place: %q", line)
			}
		}
	})
}
