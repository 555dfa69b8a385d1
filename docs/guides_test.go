package docs_test

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

func TestREADMELinksToEveryPage(t *testing.T) {
	readme := read(t, "../README.md")
	for _, page := range pages(t) {
		if (!strings.Contains(page, "/") || page == "reference/README.md") && !strings.Contains(readme, "(docs/"+page+")") {
			t.Errorf("the README has no link to %s", page)
		}
	}
}

// Without drain_timeout, restarting the holder loses requests. It has no effect with announce.
func TestClusterExamplesHaveDrainTimeout(t *testing.T) {
	check := func(file, text string) {
		has := func(keyword string) bool { return strings.Contains("\n"+text, "\n"+keyword+" ") }
		if has("peers") && has("vip") && !has("announce") && !strings.Contains(text, "drain_timeout ") {
			t.Errorf("%s: this example lacks drain_timeout:\n%s", file, text)
		}
	}
	for _, page := range pagesAndManuals(t) {
		parts, head := sections(read(t, page)), ""
		if page == "recipes.md" { // its head has the pen.conf of all
			head, parts = parts[0], parts[1:]
		}
		for _, text := range parts {
			check(page, head+text)
		}
	}
	for _, file := range projectFiles(t, ".conf") {
		check(file, read(t, "../"+file))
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
