package report

import (
	_ "embed"
	"strings"
	"text/template"
)

//go:embed summary.tmpl
var summaryText string

var summaryTemplate = template.Must(template.New("summary").Parse(summaryText))

// chartLink ends the page's summary.
const chartLink = "![CPU time of pen, divided by that of its cheapest rival](" + chartFile + ")\n"

// withSummary puts the title, the summary and the chart before a page, in place of any that it has.
func withSummary(text string) (string, error) {
	if _, rest, found := strings.Cut(text, chartLink+"\n"); found {
		text = rest
	}
	var summary strings.Builder
	err := summaryTemplate.Execute(&summary, Markdown(runMark.ReplaceAllString(text, "")))
	return wrap(summary.String()) + chartLink + "\n" + text, err
}
