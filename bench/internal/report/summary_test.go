package report

import (
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "write the summary and the chart of docs/benchmarks.md from its tables")

const publishedPage = "../../../docs/benchmarks.md"

func read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func readReport(t *testing.T, file string) string {
	t.Helper()
	text, err := readPublished(file)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// newPage returns the name of a page whose details are in the test's directory too.
func newPage(t *testing.T) string {
	t.Helper()
	return filepath.Join(t.TempDir(), "docs", filepath.Base(publishedPage))
}

func TestThePublishedSummaryAndChartFollowTheTables(t *testing.T) {
	fresh := newPage(t)
	if *update {
		fresh = publishedPage
	}
	if err := publish(fresh, readReport(t, publishedPage)); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{filepath.Base(publishedPage), detailsFile, chartFile} {
		if read(t, beside(publishedPage, name)) != read(t, beside(fresh, name)) {
			t.Errorf("docs/%s is stale; run go test ./bench/internal/report -update", name)
		}
	}
	if summary, _, _ := strings.Cut(read(t, fresh), chartLink); strings.Contains(summary, missing) {
		t.Errorf("the tables lack a figure of the summary:\n%s", summary)
	}
}

func TestARatioWhoseIntervalIncludesOneIsNotQuoted(t *testing.T) {
	for cell, want := range map[string]string{
		"0.79 (0.73-0.86) ahead":     "0.79 times as many",
		"1.20 (1.01-1.43)":           "1.20 times as many",
		"1.19 (0.85-1.65) undecided": "about as many",
		"0.97 (0.95-1.00) undecided": "about as many",
		"1.19":                       "1.19 times as many", // a single round has no interval
		missing:                      missing,
	} {
		table := Markdown(row("work", "ratio") + "\n" + row("HTTPS", cell) + "\n")
		if got := table.Compared("many", "ratio", "HTTPS"); got != want {
			t.Errorf("%s: got %q, want %q", cell, got, want)
		}
	}
}

func TestChartHasTheRatiosToRivals(t *testing.T) {
	picture, err := drawChart(`## CPU time

| work | µs | ratio | rival |
| --- | --- | --- | --- |
| half (run 2) | 1 | 0.50 (0.50-1.00) ahead | nginx 1 |
| far & away | 1 | 9.00 behind | nginx 1 |
| lost | **failed** | - | - |
| itself | 1 | 1.10 (1.00-1.20) behind | pen 1 |

### Later

| work | µs | ratio | rival |
| --- | --- | --- | --- |
| elsewhere | 1 | 1.20 | nginx 1 |
`)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{">half<", `"bar ahead" d="M440 0 H260"`, `d="M260 0 H440"`, ">far &amp; away<", `"bar behind" d="M440 0 H670"`} {
		if !strings.Contains(picture, want) {
			t.Errorf("no %q in:\n%s", want, picture)
		}
	}
	if got := strings.Count(picture, `class="bar`); got != 2 {
		t.Errorf("got %d bars, want 2:\n%s", got, picture)
	}
}

func TestABarWithoutAVerdictIsJudgedByItsInterval(t *testing.T) {
	for cell, want := range map[string]string{
		"0.86 (0.83-0.89)":           "ahead",
		"1.10 (1.01-1.20)":           "behind",
		"0.95 (0.90-1.00)":           "undecided",
		"1.05 (1.00-1.10)":           "undecided",
		"0.86 (0.83-0.89) undecided": "undecided", // against another rival
		"0.86":                       "",
	} {
		bar, _ := barOf([]string{"a whole site", "133", cell, "-"})
		if got := bar.Verdict; got != want {
			t.Errorf("%s: got %q, want %q", cell, got, want)
		}
	}
}

func TestOnlyTheListingHasTheOlderPenAndTheControl(t *testing.T) {
	trip := resultOf("trip", [2]float64{4, 2})
	trip.Contenders = append(trip.Contenders, Contender{"pen", "0.9", Baseline})
	trip.Rounds[0].Used = append(trip.Rounds[0].Used, Usage{CPU: 0.13})
	trip.Rounds[0].Used[1].CPU = 0.17
	large := Result{Case: "large", Markdown: "| case | `pen` | older `pen` |\n| --- | ---: | ---: |\n| a scrape | 12 | 3456 |\n"}
	text, err := render(page{trip, large}, "")
	if err != nil {
		t.Fatal(err)
	}
	listing := trip.String() + large.String()
	for _, figure := range []string{"7.69", "5.88", "3456"} {
		if !strings.Contains(listing, figure) || strings.Contains(text, figure) {
			t.Errorf("want %s in the listing, and not on the page:\n%s\n%s", figure, listing, text)
		}
	}
	if !strings.Contains(text, "| --- | ---: |\n| a scrape | 12 |\n") {
		t.Errorf("the large site's table has lost more than a column:\n%s", text)
	}
}
