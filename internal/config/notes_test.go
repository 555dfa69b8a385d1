package config

import (
	"slices"
	"strings"
	"testing"
)

func TestNotesBelongToKeywords(t *testing.T) {
	for title, text := range notesByTitle() {
		if !slices.ContainsFunc(table, func(k *Keyword) bool { return k.title() == title }) {
			t.Errorf("there are notes on %q, but no such keyword", title)
		}
		for _, markup := range []string{"](", "**", "```", "\n    ", "####"} {
			if strings.Contains(text, markup) {
				t.Errorf("the notes on %s have %q, which help cannot show", title, markup)
			}
		}
	}
}

func TestEveryFormHasAllNotes(t *testing.T) {
	plain := strings.NewReplacer(`\fB`, "", `\fR`, "", `\&`, "", `\e`, `\`, `\-`, "", "-", "", "`", "", "|", "", ":", "", "#", "", " ", "", "\n", "").Replace
	man, reference := plain(WordsRoff()+CommandsRoff()), plain(ReferenceMarkdown())
	for _, k := range table {
		for form, text := range map[string]string{"help": plain(Help(k.Name)), "the manual page": man, "the reference": reference} {
			for line := range strings.Lines(notesByTitle()[k.title()]) {
				if !strings.Contains(text, plain(line)) {
					t.Errorf("%s: %s lacks %q", k.Name, form, line)
				}
			}
		}
	}
}
