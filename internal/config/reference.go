package config

import (
	"fmt"
	"regexp"
	"strings"
)

// ReferencePages returns the reference's page for each topic as Markdown, by file name.
func ReferencePages() map[string]string {
	pages := map[string]string{}
	for _, t := range topics() {
		var b strings.Builder
		intro := strings.ReplaceAll(paragraphs(t.intro), "\n### ", "\n## ") // in the notes, that level is for keywords
		fmt.Fprintf(&b, "<!-- Generated from internal/config/notes. -->\n\n# [Reference](README.md): %s\n%s", t.title, intro)
		for _, n := range t.notes {
			k := n.keyword()
			fmt.Fprintf(&b, "\n## %s\n\n%s\n```text\n%s```\n%s",
				n.title, wrap(markdownSentence(k.Help), ""), k.fieldText("", fieldLabels), paragraphs(n.text))
		}
		pages[t.file()] = b.String()
	}
	return pages
}

// paragraphs returns the text after an empty line, or nothing.
func paragraphs(text string) string {
	if text == "" {
		return ""
	}
	return "\n" + text + "\n"
}

// ReferenceIndex returns a Markdown table with links to all topics, keywords and commands.
func ReferenceIndex() string {
	keywords, commands := map[string][]string{}, map[string][]string{}
	for _, k := range table {
		t, n := k.note()
		target := strings.TrimSuffix(t.file()+"#"+strings.ReplaceAll(n.title, " ", "-"), "#")
		column := keywords
		if k.isCommand {
			column = commands
		}
		column[t.name] = append(column[t.name], fmt.Sprintf("[%s](%s)", k.Name, target))
	}
	var b strings.Builder
	b.WriteString("| topic | keywords | commands |\n| --- | --- | --- |\n")
	for _, t := range topics() {
		fmt.Fprintf(&b, "| [%s](%s) | %s | %s |\n",
			t.title, t.file(), strings.Join(keywords[t.name], ", "), strings.Join(commands[t.name], ", "))
	}
	return b.String()
}

// codeInHelp matches what a help text means literally: a code span, an option, or a word with a
// character that prose does not have.
var codeInHelp = regexp.MustCompile("`[^`]+`" + `|--[a-z-]+|[^\s(]*[_*$\\<|=](?:\S*[^\s.,;:)])?`)

// markdownSentence makes a sentence of a line of help.
func markdownSentence(s string) string {
	return codeInHelp.ReplaceAllStringFunc(capitalized(s), func(code string) string {
		return "`" + strings.Trim(code, "`") + "`"
	}) + "."
}
