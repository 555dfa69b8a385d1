package docs_test

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pen/internal/config"
	"pen/internal/config/checks"
)

func TestREADMELinksToEveryPage(t *testing.T) {
	readme := read(t, "../README.md")
	for _, page := range pages(t) {
		if (!strings.Contains(page, "/") || page == "reference/README.md") && !strings.Contains(readme, "(docs/"+page+")") {
			t.Errorf("the README has no link to %s", page)
		}
	}
}

// TestEveryLineOfAnExampleActs checks each example that has a listener, with its section's lines for
// pen.conf.
func TestEveryLineOfAnExampleActs(t *testing.T) {
	const cluster = "cluster shop\npeers 10.0.0.11 10.0.0.12 10.0.0.13\nvip 10.0.0.10/24\n"
	found := 0
	for _, page := range slices.DeleteFunc(pages(t), inReference) {
		for _, text := range sections(read(t, page)) {
			own, site := examplesByFile(text)
			for _, example := range slices.DeleteFunc(site, func(e string) bool { return !strings.Contains("\n"+e, "\nlisten ") }) {
				var statements []config.Statement
				for i, part := range slices.Concat([]string{cluster}, own, []string{example}) { // a later one may override
					more, err := config.ParseReader(fmt.Sprint(page, " ", i), strings.NewReader(part))
					if err != nil {
						t.Fatal(err)
					}
					statements = append(statements, more...)
				}
				plan, err := config.Planner{Resolve: config.NoLookup, AllowUnresolved: true}.Plan(t.Context(), statements)
				if err != nil {
					t.Fatal(err)
				}
				found++
				for _, f := range (checks.Checker{}).Examine(plan, statements) {
					if f.Idle || f.Strict || strings.Contains(f.What, "no effect on routed") || strings.Contains(f.What, " skips ") {
						t.Errorf("%s: %s in\n%s", page, f.What, example)
					}
				}
			}
		}
	}
	if found < 25 {
		t.Errorf("got %d examples, want 25 at least", found)
	}
}

// TestMessagesNameExistingPages follows the pointers in messages, help texts, manual pages, units,
// samples and alerts.
func TestMessagesNameExistingPages(t *testing.T) {
	texts := sourceStringsExcept(t, "bench", "test")
	for _, ext := range []string{".1", ".5", ".conf", ".service", ".yaml", ".yml"} {
		for _, file := range projectFiles(t, ext) {
			texts = append(texts, read(t, "../"+file))
		}
	}
	pointers := regexp.MustCompile(`(?:^|[^%\w])((?:reference/)?[A-Za-z-]+\.md)\b(?:#([\w-]+))?`).FindAllStringSubmatch(linesWith(strings.Join(texts, "\n"), ".md"), -1)
	for _, m := range pointers {
		page, err := os.ReadFile(m[1])
		if err != nil {
			page, err = os.ReadFile("../" + m[1])
		}
		if err != nil || m[2] != "" && !chapters(string(page))[m[2]] {
			t.Errorf("%s is named, and does not exist", strings.TrimSpace(m[0]))
		}
	}
	if len(pointers) < 8 {
		t.Errorf("got %d pointers, want 8 at least", len(pointers))
	}
}
