package importer

import (
	"bytes"
	"fmt"
	"path/filepath"
	"slices"

	"pen/internal/config"
)

// outline is the new file with the origin of each line, so that comments can be put in their places
// once all dangers are known.
type outline []entry

// entry is a valid line of a service, or a comment.
type entry struct {
	line
	service string // empty: the head of the file
	comment string
	blocks  bool // the comment is written as a line that pen refuses
}

// Comment adds a comment line.
func (o *outline) Comment(service, text string) {
	*o = append(*o, entry{service: service, comment: text})
}

// withDangers returns the outline with a comment for each danger. It follows the first line that was
// made of the same line of the source, or else of the nearest one above.
func (o outline) withDangers(dangers []remark) (all outline) {
	first := map[config.Pos]int{}
	var origins []config.Pos
	for i, e := range slices.Backward(o) {
		first[lineOf(e.at)] = i
		origins = append(origins, lineOf(e.at))
	}
	slices.SortFunc(origins, comparePos)

	type comment struct {
		after         int // -1: at the top
		subject, text string
		line          int // set only for a blocking note, so that each source line gets its own
	}
	after, seen := map[int][]remark{}, map[comment]bool{}
	for _, d := range slices.SortedStableFunc(slices.Values(dangers), func(a, b remark) int { return comparePos(a.at, b.at) }) {
		c := comment{-1, d.subject, d.text, 0}
		if d.severity == blocking {
			c.line = d.at.Line
		}
		if i, exact := slices.BinarySearchFunc(origins, d.at, comparePos); exact {
			c.after = first[d.at]
		} else if i > 0 && origins[i-1].File == d.at.File {
			c.after = first[origins[i-1]]
		}
		if !seen[c] {
			after[c.after], seen[c] = append(after[c.after], d), true
		}
	}
	for _, d := range after[-1] {
		all = append(all, d.entry(""))
	}
	for i, e := range o {
		all = append(all, e)
		for _, d := range after[i] {
			all = append(all, d.entry(e.service))
		}
	}
	return all
}

func (r remark) entry(service string) entry {
	place := filepath.Base(r.at.File)
	if r.at.Line > 0 {
		place += fmt.Sprintf(":%d", r.at.Line)
	}
	if r.subject != "" {
		place += ": " + r.subject
	}
	effect := "(traffic) "
	if r.severity == blocking {
		effect = "(access) "
	}
	return entry{service: service, comment: effect + place + ": " + r.text, blocks: true}
}

func (o outline) text() []byte {
	var draft config.Draft
	for _, e := range o {
		if e.blocks {
			draft.Block(e.service, e.comment)
		} else if e.words == nil {
			draft.Comment(e.service, e.comment)
		} else {
			_ = draft.Add(e.service, e.words...) // writer.add has tried it
		}
	}
	var text bytes.Buffer
	_, _ = draft.WriteTo(&text) // a buffer does not fail
	return text.Bytes()
}
