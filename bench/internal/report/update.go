package report

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A row from a later run than the rest of its page has that run's number after its title, and a
// paragraph before the first section describes the run.
var (
	runMark      = regexp.MustCompile(` \(run (\d+)\)`)
	runParagraph = regexp.MustCompile(`(?m)^Rows marked "run (\d+)" .*\n(?:.+\n)*\n`)
)

// UpdatePage replaces the rows of a page that the results fill completely, and marks them. The summary
// and the chart follow the new rows. All other rows stay, and so does the rest of the text.
func UpdatePage(file string, results []Result) error {
	old, err := readPublished(file)
	if err != nil {
		return err
	}
	rendered, err := render(results, "")
	if err != nil {
		return err
	}
	number := lastRun(old) + 1
	text := replaceRows(old, measuredRows(rendered), number)
	if text == old {
		return errors.New("these cases fill no row of " + file)
	}
	text = strings.Replace(text, "\n## ", "\n"+wrap(page(results).describeRun(number))+"\n\n## ", 1)
	return publish(file, dropUnusedRuns(text))
}

// lastRun returns the highest number of a run on a page. Unmarked rows are from run 1.
func lastRun(text string) int {
	last := 1
	for _, m := range runMark.FindAllStringSubmatch(text, -1) {
		n, _ := strconv.Atoi(m[1]) // they are digits
		last = max(last, n)
	}
	return last
}

func dropUnusedRuns(text string) string {
	return runParagraph.ReplaceAllStringFunc(text, func(paragraph string) string {
		if strings.Contains(text, "(run "+runParagraph.FindStringSubmatch(paragraph)[1]+")") {
			return paragraph
		}
		return ""
	})
}

func (p page) describeRun(number int) string {
	main := p.Main()
	text := fmt.Sprintf(`Rows marked "run %d" were measured on %s (%s)`, number, main.Run.Format(time.DateOnly), main.Machine)
	// A case that fails before it starts records no contenders.
	if versions := p.Versions(Subject, "pen"); versions != "" {
		text += ", with pen " + versions
	}
	for _, kind := range []string{"haproxy", "nginx", "dnsdist"} {
		if versions := p.Versions(Peer, kind); versions != "" {
			text += ", " + kind + " " + versions
		}
	}
	if exceptions := p.Exceptions(); exceptions != "" {
		text += ". Exceptions: " + exceptions
	}
	return text + "."
}

// A rowKey identifies the rows of a table that have one title.
type rowKey struct {
	heading string
	table   int // below that heading
	title   string
}

// eachLine calls f with every line of a page, and with its key if it is in the body of a table.
func eachLine(text string, f func(line string, key rowKey, isRow bool)) {
	var key rowKey
	inBody := false
	for line := range strings.Lines(text) {
		if inBody = inBody && line[0] == '|'; inBody {
			title, _, _ := strings.Cut(line, " | ")
			key.title = runMark.ReplaceAllString(title, "")
		}
		f(line, key, inBody)
		switch {
		case line[0] == '#':
			key = rowKey{heading: line}
		case strings.HasPrefix(line, "| ---"):
			inBody = true
			key.table++
		}
	}
}

func measuredRows(text string) map[rowKey][]string {
	rows := map[rowKey][]string{}
	eachLine(text, func(line string, key rowKey, isRow bool) {
		if isRow && !strings.Contains(line, missing) {
			rows[key] = append(rows[key], line)
		}
	})
	return rows
}

func replaceRows(text string, rows map[rowKey][]string, run int) string {
	var b strings.Builder
	var replaced []rowKey
	eachLine(text, func(line string, key rowKey, isRow bool) {
		switch {
		case !isRow || rows[key] == nil:
			b.WriteString(line)
		case !slices.Contains(replaced, key):
			replaced = append(replaced, key)
			for _, row := range rows[key] {
				b.WriteString(strings.Replace(row, " | ", fmt.Sprintf(" (run %d) | ", run), 1))
			}
		}
	})
	return b.String()
}
