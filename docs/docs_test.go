// Package docs_test holds the texts that operators read against the program.
package docs_test

import (
	"flag"
	"os"
	"regexp"
	"strings"
	"testing"

	"pen/internal/config"
)

var update = flag.Bool("update", false, "write the generated parts of the reference and the manual pages")

// generated is a part of a page that comes from the program's tables.
type generated struct{ file, begin, end, text string }

func generatedParts(t *testing.T) []generated {
	t.Helper()
	const begin = ": begin (written by: go test ./docs -update)"
	man := func(file, name, text string) generated {
		return generated{"man/" + file, `.\" ` + name + begin + "\n", `.\" ` + name + ": end\n", text}
	}
	reference := func(file, name, text string) generated {
		return generated{"reference/" + file, "<!-- " + name + begin + " -->\n", "<!-- " + name + ": end -->\n", "\n" + text + "\n"}
	}
	counters, metrics := metricTables(t)
	return []generated{
		man("pen.1", "options", config.OptionsRoff()),
		man("pen.conf.5", "words", config.WordsRoff()),
		man("penctl.1", "commands", config.CommandsRoff()),
		reference("README.md", "index", config.ReferenceIndex()),
		reference("metrics.md", "counters", counters),
		reference("metrics.md", "metrics", metrics),
	}
}

func TestReferencePagesAreUpToDate(t *testing.T) {
	all := config.ReferencePages()
	for name, want := range all {
		file := "reference/" + name
		if *update {
			if err := os.WriteFile(file, []byte(want), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if got := read(t, file); got != want {
			t.Errorf("%s is out of date; run: go test ./docs -update\n%s", file, firstDifference(got, want))
		}
	}
	for _, page := range pages(t) {
		name, ok := strings.CutPrefix(page, "reference/")
		if ok && all[name] == "" && name != "README.md" && !strings.Contains(read(t, "reference/README.md"), "("+name+")") {
			t.Errorf("%s is neither generated nor in the index", page)
		}
	}
}

func TestGeneratedPartsAreUpToDate(t *testing.T) {
	for _, g := range generatedParts(t) {
		t.Run(g.file, func(t *testing.T) {
			text := read(t, g.file)
			before, rest, ok := strings.Cut(text, g.begin)
			got, after, closed := strings.Cut(rest, g.end)
			if !ok || !closed {
				t.Fatalf("%s does not have the lines %q and %q", g.file, g.begin, g.end)
			}
			want := g.text
			if got == want {
				return
			}
			if !*update {
				t.Fatalf("%s is out of date; run: go test ./docs -update\n%s", g.file, firstDifference(got, want))
			}
			if err := os.WriteFile(g.file, []byte(before+g.begin+want+g.end+after), 0o644); err != nil {
				t.Fatal(err)
			}
		})
	}
}

func firstDifference(got, want string) string {
	g, w := strings.Split(got, "\n"), strings.Split(want, "\n")
	for i := range min(len(g), len(w)) {
		if g[i] != w[i] {
			return "got  " + g[i] + "\nwant " + w[i]
		}
	}
	return "one is the beginning of the other"
}

func TestManualPagesHaveEveryWord(t *testing.T) {
	words := section(t, "man/pen.conf.5", "KEYWORDS") + section(t, "man/penctl.1", "COMMANDS")
	for _, k := range config.Keywords() {
		if !names(words, k.Name) {
			t.Errorf("neither pen.conf.5 nor penctl.1 has %q", k.Name)
		}
	}
}

func TestManualPageHasEveryOption(t *testing.T) {
	options := section(t, "man/pen.1", "OPTIONS")
	for c := byte('!'); c <= '~'; c++ {
		if c == '-' || !known(c) {
			continue
		}
		if !names(options, "-"+string(c)) {
			t.Errorf("man/pen.1: the section OPTIONS does not have -%c", c)
		}
	}
	for _, long := range []string{"--check", "--json", "--help", "--version", "--completion", "--genkey", "--import", "--init", "--release", "--takeover"} {
		if !names(options, long) {
			t.Errorf("man/pen.1: the section OPTIONS does not have %s", long)
		}
	}
}

// known reports whether the program has an option of that letter. It is given an
// argument that is good for none, so nothing but its existence counts.
func known(c byte) bool {
	_, err := config.ParseArgs([]string{"-" + string(c), "1"})
	return err == nil || !strings.Contains(err.Error(), "invalid option -- ")
}

func TestManualPageHasNoOptionThatIsNotThere(t *testing.T) {
	options := section(t, "man/pen.1", "OPTIONS")
	for _, m := range regexp.MustCompile(`(?m)^\.TP\n.*?[ "]-([A-Za-z])\b`).FindAllStringSubmatch(options, -1) {
		if !known(m[1][0]) {
			t.Errorf("man/pen.1 has -%s, the program does not", m[1])
		}
	}
}

// names reports whether the text has the word, and not only as a part of a longer
// one.
func names(text, word string) bool {
	whole := regexp.MustCompile(`(^|[^\w-])` + regexp.QuoteMeta(word) + `($|[^\w-])`)
	for line := range strings.Lines(text) {
		if strings.Contains(line, word) && whole.MatchString(line) {
			return true
		}
	}
	return false
}

// section is one section of a manual page, with its escapes for letters taken
// out.
func section(t *testing.T, file, name string) string {
	t.Helper()
	_, rest, ok := strings.Cut(read(t, file), "\n.SH "+name+"\n")
	if !ok {
		t.Fatalf("%s has no section %s", file, name)
	}
	text, _, _ := strings.Cut(rest, "\n.SH ")
	text = regexp.MustCompile(`\\f.`).ReplaceAllString(text, "")
	return strings.NewReplacer(`\-`, "-", `\(aq`, "'", `\&`, "", `\e`, `\`).Replace(text)
}

func read(t *testing.T, file string) string {
	t.Helper()
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}
