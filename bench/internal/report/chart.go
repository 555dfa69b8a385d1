package report

import (
	"cmp"
	_ "embed"
	"math"
	"regexp"
	"strconv"
	"strings"
	"text/template"
)

//go:embed chart.tmpl
var chartText string

var chartTemplate = template.Must(template.New("chart").Parse(chartText))

// The chart's layout, in pixels. Its scale is logarithmic, so that half and double are equally far from 1.
const (
	chartTop      = 64
	lineHeight    = 21
	xOfOne        = 440
	xPerDoubling  = 180
	xLeft, xRight = 210, 670
)

// chartGroups names the tables of the section on CPU time, in their order.
var chartGroups = []string{"Against the newest haproxy", "On a shared core", "On a core of its own"}

// ratioCell matches a ratio with its interval, which a single round lacks, and its verdict.
var ratioCell = regexp.MustCompile(`^(\d+\.\d+)(?: \((\d+\.\d+)-(\d+\.\d+)\))?(?: (\w+))?$`)

// A chartLine is the heading of a group if it has no Ratio, and otherwise a bar.
type chartLine struct {
	Y                     int
	Title, Ratio, Verdict string
	X, Low, High          int // the bar's end, and those of its interval
}

// drawChart returns an SVG picture of the ratios in a page's section on CPU time.
func drawChart(text string) (string, error) {
	lines := chartLines(text)
	for i := range lines {
		lines[i].Y = chartTop + i*lineHeight
	}
	var ticks []chartLine
	for _, ratio := range []string{"0.5", "0.7", "1", "1.4", "2"} {
		ticks = append(ticks, chartLine{Ratio: ratio, X: chartX(ratio)})
	}
	bottom := chartTop + len(lines)*lineHeight
	var picture strings.Builder
	err := chartTemplate.Execute(&picture, map[string]any{
		"Lines": lines, "Ticks": ticks, "One": xOfOne, "Bottom": bottom, "Height": bottom + 2*lineHeight,
	})
	return picture.String(), err
}

func chartLines(text string) (lines []chartLine) {
	table := 0
	eachLine(runMark.ReplaceAllString(text, ""), func(line string, key rowKey, isRow bool) {
		if !isRow || key.heading != "## CPU time\n" || key.table > len(chartGroups) {
			return
		}
		bar, ok := barOf(cellsOf(line))
		if !ok {
			return
		}
		if key.table != table {
			table = key.table
			lines = append(lines, chartLine{Title: chartGroups[table-1]})
		}
		lines = append(lines, bar)
	})
	return lines
}

// barOf reports false for a row that has failed, or that compares pen with itself.
func barOf(cells []string) (chartLine, bool) {
	title, ratio, rival := cells[0], cells[2], cells[3]
	m := ratioCell.FindStringSubmatch(ratio)
	if m == nil || strings.HasPrefix(rival, "pen ") {
		return chartLine{}, false
	}
	bar := chartLine{
		Title:   strings.ReplaceAll(title, "`", ""),
		Ratio:   m[1],
		Verdict: m[4],
		X:       chartX(m[1]),
	}
	if m[2] != "" {
		bar.Low = chartX(m[2])
		bar.High = chartX(m[3])
		bar.Verdict = cmp.Or(bar.Verdict, verdictOfInterval(m[2], m[3]))
	}
	return bar, true
}

// verdictOfInterval judges a ratio to a single rival, whose cell states no verdict.
func verdictOfInterval(low, high string) string {
	switch {
	case ratioValue(high) < 1:
		return "ahead"
	case ratioValue(low) > 1:
		return "behind"
	default:
		return "undecided"
	}
}

func ratioValue(ratio string) float64 {
	value, _ := strconv.ParseFloat(ratio, 64) // callers pass digits
	return value
}

// chartX returns where a ratio is drawn. One beyond the scale is drawn at its end.
func chartX(ratio string) int {
	x := xOfOne + xPerDoubling*math.Log2(ratioValue(ratio))
	return int(math.Round(min(max(x, xLeft), xRight)))
}
