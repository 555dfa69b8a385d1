package config

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"pen/internal/health"
)

// entries returns the keywords that have an entry of their own.
func entries() []*Keyword {
	return slices.DeleteFunc(Keywords(), func(k *Keyword) bool {
		_, n := k.note()
		return n.title == ""
	})
}

func TestNotesBelongToKeywords(t *testing.T) {
	if files, _ := noteFiles.ReadDir("notes"); len(files) != len(topicNames) {
		t.Errorf("got %d files of notes, and %d topicNames", len(files), len(topicNames))
	}
	seen := map[string]bool{}
	for _, page := range topics() {
		if page.title == "" {
			t.Errorf("notes/%s.md is missing, or has no title", page.name)
		}
		for _, n := range page.notes {
			if n.keyword() == nil || seen[n.title] {
				t.Errorf("notes/%s.md: %q is no keyword, or has two entries", page.name, n.title)
			}
			seen[n.title] = true
			for _, markup := range []string{"](", "**", "```", "\n    ", "####"} {
				if strings.Contains(withoutLinks(n.text), markup) {
					t.Errorf("the notes on %s have %q, which help cannot show", n.title, markup)
				}
			}
		}
	}
}

func TestEveryKeywordHasAllParts(t *testing.T) {
	notation := regexp.MustCompile(`^[\w.-]+( \d+)?( \(.+\))?$`)
	inSummary := regexp.MustCompile(`\]$|the default is`)
	for _, k := range table {
		page, n := k.note()
		switch {
		case page.name == "":
			t.Errorf("%s has no entry in notes/", k.title())
		case inSummary.MatchString(k.Help):
			t.Errorf("%s: the default belongs in the notes, not in %q", k.title(), k.Help)
		case page.name == classicTopic, k.isCommand && len(k.Args) == 0:
		case len(n.fields[fieldExample]) == 0:
			t.Errorf("%s has no example", k.title())
		case !k.isCommand && !notation.MatchString(strings.Join(n.fields[fieldDefault], "\n")):
			t.Errorf("%s: got the default %q, want a value and at most a remark in parentheses", k.Name, n.fields[fieldDefault])
		}
	}
}

func TestAppliedByAgreesWithTheControlPort(t *testing.T) {
	for _, k := range entries() {
		if k.isCommand {
			continue
		}
		fields := k.fields()
		i := slices.IndexFunc(fields[fieldExample], func(line string) bool {
			return strings.Fields(strings.TrimPrefix(line, "no "))[0] == k.Name
		})
		if i < 0 {
			t.Errorf("the example of %s does not use it", k.Name)
			continue
		}
		_, refusal := ParseControl(fields[fieldExample][i])
		if by := fields[fieldAppliedBy][0]; strings.Contains(by, "command") != (refusal == nil && !k.StartOnly) {
			t.Errorf("%s is applied by %s, but the control port's refusal is %+v", k.Name, by, refusal)
		}
	}
}

func TestOnlyTheLinesOfARevisionAreAppliedByApply(t *testing.T) {
	for _, k := range entries() {
		if k.isCommand {
			continue
		}
		refusal := new(collector).adopt(&Statement{Keyword: k})
		if by := k.fields()[fieldAppliedBy][0]; strings.HasPrefix(by, "apply") != (refusal == nil) {
			t.Errorf("%s is applied by %s, but a revision's refusal is %v", k.Name, by, refusal)
		}
	}
	for word, want := range map[string]string{
		"http":       "Applied by: apply (without stored_config: reload), command\n",
		"error_page": "Applied by: apply (without stored_config: reload)\n",
		"debug":      "Applied by: reload, command\n",
	} {
		if got := Help(word); !strings.Contains(got, want) {
			t.Errorf("want %q in\n%s", want, got)
		}
	}
}

func TestNotesHaveEveryCheckAndServerKey(t *testing.T) {
	for _, kind := range health.Kinds() {
		if form := strings.TrimSpace(kind.Name + " " + kind.Args); !strings.Contains(Help("health"), form+"`") {
			t.Errorf("help health lacks %q", form)
		}
	}
	for _, key := range serverKeys {
		if !strings.Contains(Help("server"), "`"+key) {
			t.Errorf("help server lacks %q", key)
		}
	}
}

func TestEveryFormHasAllNotes(t *testing.T) {
	plain := strings.NewReplacer(`\fB`, "", `\fR`, "", `\&`, "", `\e`, `\`, `\-`, "", "-", "", "`", "", "|", "", ":", "", "#", "", " ", "", "\n", "").Replace
	unescaped := strings.NewReplacer(`\[u00E9]`, "é", `\[u00DF]`, "ß").Replace
	man, pages := plain(unescaped(WordsRoff()+CommandsRoff())), ReferencePages()
	for _, page := range topics() {
		reference := plain(withoutLinks(pages[page.file()]))
		for _, n := range page.notes {
			want := slices.Concat(strings.Split(withoutLinks(n.text), "\n"), n.fields[fieldDefault], n.fields[fieldExample])
			for form, text := range map[string]string{"help": plain(Help(n.keyword().Name)), "the manual page": man, "the reference": reference} {
				for _, line := range want {
					if !strings.Contains(text, plain(line)) {
						t.Errorf("%s: %s lacks %q", n.title, form, line)
					}
				}
			}
		}
	}
}

// TopicAndExamples returns the topic of a setting's entry, and its examples, each of which stands by itself.
func TopicAndExamples(k *Keyword) (topic string, examples []string) {
	page, n := k.note()
	if k.isCommand || n.title == "" {
		return "", nil // TestCommandsAreUnderstood in docs also knows what penctl adds
	}
	examples = n.fields[fieldExample]
	areAlternatives := !k.Repeatable && !slices.ContainsFunc(examples, func(line string) bool { return keywordOf(line) != k.Name })
	if !areAlternatives {
		examples = []string{strings.Join(examples, "\n")}
	}
	return page.name, examples
}
