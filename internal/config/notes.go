package config

import (
	"embed"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"

	"pen/internal/base/textfmt"
)

// noteFiles are the source of the reference, the manual pages and `help WORD`, with one file for
// each topic. "## TITLE" begins a keyword's entry. Its first lines are fields, such as "Default: 3";
// see Keyword.fields. The rest uses only as much Markdown as a terminal and a manual page can show:
// "###" headings, paragraphs, flat lists, tables, code spans and links.
//
//go:embed notes/*.md
var noteFiles embed.FS

// classicTopic is the topic that has no entries, only a table that maps old spellings to the present
// ones.
const classicTopic = "classic"

// topicNames are the files of noteFiles in reading order.
var topicNames = []string{
	"services", "balancing", "health", "connections", "access", "forwarding", "tls", "acme", "http", "routes", "restrictions",
	"cluster", "addresses", "moves", "tracking",
	"configuration", "process", "management", "logs", "diagnosis", classicTopic,
}

// topic is a page of the reference.
type topic struct {
	name, title string
	intro       string // applies to all entries
	notes       []note
}

// file is the topic's file name, in the notes and in the reference.
func (t topic) file() string { return t.name + ".md" }

// note is what a topic says about one keyword.
type note struct {
	title  string
	fields map[string][]string // by label
	text   string
}

var topics = sync.OnceValue(func() (all []topic) {
	for _, name := range topicNames {
		t := topic{name: name}
		text, _ := noteFiles.ReadFile("notes/" + t.file()) // a test compares the names with the files
		parts := strings.Split(string(text), "\n## ")
		title, intro, _ := strings.Cut(strings.TrimPrefix(parts[0], "# "), "\n")
		t.title, t.intro = title, strings.TrimSpace(intro)
		for _, part := range parts[1:] {
			t.notes = append(t.notes, parseNote(part))
		}
		all = append(all, t)
	}
	return all
})

func parseNote(text string) note {
	n := note{fields: map[string][]string{}}
	n.title, n.text, _ = strings.Cut(text, "\n")
	for {
		n.text = strings.TrimSpace(n.text)
		line, rest, _ := strings.Cut(n.text, "\n")
		label, value, _ := strings.Cut(line, ": ")
		if !slices.Contains(fieldLabels, label) {
			return n
		}
		n.fields[label], n.text = append(n.fields[label], value), rest
	}
}

// keyword returns the keyword that the note is about, or nil.
func (n note) keyword() *Keyword {
	for _, k := range byName[strings.TrimPrefix(n.title, "penctl ")] {
		if k.title() == n.title {
			return k
		}
	}
	return nil
}

// title is the keyword's heading in the notes and the reference. A command's begins with "penctl",
// because `cluster` is both a keyword and a command.
func (k *Keyword) title() string {
	if k.isCommand {
		return "penctl " + k.Name
	}
	return k.Name
}

// note returns the keyword's topic and entry. For a classic spelling, the entry is built from its row
// in the table of classicTopic.
func (k *Keyword) note() (topic, note) {
	all := topics()
	for _, t := range all {
		if i := slices.IndexFunc(t.notes, func(n note) bool { return n.title == k.title() }); i >= 0 {
			return t, t.notes[i]
		}
	}
	classic := all[slices.Index(topicNames, classicTopic)]
	for row := range strings.Lines(classic.intro) {
		old, instead, isRow := strings.Cut(strings.Trim(row, "| \n"), " | ")
		if isRow && strings.Contains(strings.ReplaceAll(old, " ", "`"), "`"+k.Name+"`") {
			return classic, note{text: "This is a classic spelling. In its place, write " + instead + "."}
		}
	}
	return topic{}, note{}
}

// Beginnings of the lines of plainLines.
const (
	headingMark = "### "
	itemMark    = "- "
)

// plainLines returns Markdown as one line for each heading, paragraph and list item. A table
// becomes a list.
func plainLines(markdown string) (lines []string) {
	for block := range strings.SplitSeq(withoutLinks(markdown), "\n\n") {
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

var markdownLink = regexp.MustCompile(`\[([^]]+)\]\(([^)#]+)[^)]*\)`)

// withoutLinks replaces each link by its text and its page. A keyword needs no page: help finds it.
func withoutLinks(markdown string) string {
	return markdownLink.ReplaceAllStringFunc(markdown, func(link string) string {
		m := markdownLink.FindStringSubmatch(link)
		if strings.HasPrefix(m[1], "`") {
			return m[1]
		}
		return m[1] + " (" + path.Join("reference", m[2]) + ")"
	})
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
func wrap(line, indent string) string { return textfmt.Wrap(line, 100, indent) }
