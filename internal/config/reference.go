package config

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// ReferenceMarkdown returns an index of all keywords and commands, followed by what `help` says
// about each, as sections of a Markdown page.
func ReferenceMarkdown() string {
	var index, body strings.Builder
	add := func(title string, rows []Keyword) {
		fmt.Fprintf(&body, "\n## %s\n", title)
		var links []string
		for _, k := range rows {
			links = append(links, fmt.Sprintf("[%s](#%s)", k.Name, strings.ReplaceAll(k.title(), " ", "-")))
			body.WriteString(k.markdownEntry())
		}
		fmt.Fprintf(&index, "| %s | %s |\n", title, strings.Join(links, ", "))
	}
	for _, section := range sections {
		add(section.title, section.rows)
	}
	add("Commands", queryKeywords)
	return "| topic | entries |\n| --- | --- |\n" + index.String() + body.String()
}

func (k *Keyword) markdownEntry() string {
	summary := markdownSentence(k.Help, nil)
	for _, note := range k.scope() {
		if !slices.Contains([]string{noteTellsValue, noteControlOnly, k.optionNote()}, note) {
			summary += " " + markdownSentence(note, nil)
		}
	}
	entry := fmt.Sprintf("\n### %s\n\n```text\n%s\n```\n\n%s", k.title(), strings.Join(k.usages(), "\n"), wrap(summary, ""))
	notes := strings.ReplaceAll(notesByTitle()[k.title()], "\n"+headingMark, "\n#"+headingMark)
	if lead, rest, _ := strings.Cut(notes, "\n\n"); strings.HasPrefix(lead, "\nDefault: ") && rest != "" {
		entry, notes = entry+lead+"\n", "\n"+rest
	}
	if len(k.details) > 0 {
		entry += "\n"
		if strings.HasPrefix(notes, "\n"+itemMark) { // the two lists become one
			notes = notes[1:]
		}
	}
	for _, detail := range k.details {
		entry += wrap(itemMark+markdownSentence(detail, k.literals()), "  ")
	}
	return entry + notes
}

// codeInHelp matches what a help text means literally: a code span, an option, or a word with a
// character that prose does not have.
var codeInHelp = regexp.MustCompile("`[^`]+`" + `|--[a-z-]+|[^\s(]*[_*$\\<|=](?:\S*[^\s.,;:)])?`)

// markdownSentence makes a sentence of a line of help.
func markdownSentence(s string, literals []string) string {
	return codeInHelp.ReplaceAllStringFunc(capitalized(s, literals), func(code string) string {
		return "`" + strings.Trim(code, "`") + "`"
	}) + "."
}
