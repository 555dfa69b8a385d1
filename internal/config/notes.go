package config

import (
	"embed"
	"io/fs"
	"strings"
	"sync"
)

// noteFiles hold the defaults, limits and exceptions of keywords, which are too long for a row of
// the table. "## TITLE" begins a keyword's notes. They use only as much Markdown as a terminal and
// a manual page can show: "###" headings, paragraphs, flat lists, tables and code spans.
//
//go:embed notes/*.md
var noteFiles embed.FS

var notesByTitle = sync.OnceValue(func() map[string]string {
	notes := map[string]string{}
	names, _ := fs.Glob(noteFiles, "notes/*.md") // reading embedded files cannot fail
	for _, name := range names {
		text, _ := noteFiles.ReadFile(name)
		for _, entry := range strings.Split(string(text), "\n## ")[1:] {
			title, body, _ := strings.Cut(entry, "\n")
			notes[title] += body
		}
	}
	return notes
})

// title is the keyword's heading in the notes and the reference. A command's begins with "penctl",
// because `cluster` is both a keyword and a command.
func (k *Keyword) title() string {
	if k.isCommand {
		return "penctl " + k.Name
	}
	return k.Name
}

// Beginnings of the lines of noteLines.
const (
	headingMark = "### "
	itemMark    = "- "
)

// noteLines returns the keyword's notes with one line for each heading, paragraph and list item. A
// table becomes a list.
func (k *Keyword) noteLines() (lines []string) {
	for block := range strings.SplitSeq(strings.TrimSpace(notesByTitle()[k.title()]), "\n\n") {
		if strings.HasPrefix(block, "|") {
			lines = append(lines, tableAsList(block)...)
			continue
		}
		for i, item := range strings.Split(block, "\n"+itemMark) {
			if i > 0 {
				item = itemMark + item
			}
			if item != "" {
				lines = append(lines, strings.Join(strings.Fields(item), " "))
			}
		}
	}
	return lines
}

// tableAsList returns the head of a table in parentheses, and a list item for each row.
func tableAsList(table string) []string {
	joined := func(row string) string { return strings.Replace(strings.Trim(row, "| "), " | ", ": ", 1) }
	rows := strings.Split(table, "\n")
	list := []string{"(" + joined(rows[0]) + ")"}
	for _, row := range rows[2:] {
		list = append(list, itemMark+joined(row))
	}
	return list
}

// wrap breaks a line at 100 columns, and begins the further lines with indent.
func wrap(line, indent string) string {
	const width = 100
	end := strings.LastIndex(line[:min(len(line), width+1)], " ")
	if len(line) <= width || end <= len(indent) {
		return line + "\n"
	}
	return line[:end] + "\n" + wrap(indent+line[end+1:], indent)
}
