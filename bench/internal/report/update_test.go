package report

import (
	"strings"
	"testing"
	"time"
)

func TestUpdateReplacesOnlyTheMeasuredRows(t *testing.T) {
	file, peers := newPage(t), [2]float64{4, 2}
	_ = WritePage(file, []Result{resultOf("trip", peers), resultOf("trip-own", peers)}) // the other rows have failed
	update := func(day int, name string, wants ...string) string {
		t.Helper()
		r := resultOf(name, [2]float64{8, 5})
		r.Run = time.Date(2030, 1, day, 0, 0, 0, 0, time.UTC)
		if err := UpdatePage(file, []Result{r, {Case: "trip", Error: "lost"}}); err != nil {
			t.Fatal(err)
		}
		text := readReport(t, file)
		for _, want := range append(wants, "| TCP round trip | 20 | 0.50 ") {
			if !strings.Contains(text, want) {
				t.Errorf("no %q in:\n%s", want, text)
			}
		}
		return text
	}
	update(2, "trip-own", "| TCP round trip (run 2) | 20 | 0.20 ", `Rows marked "run 2" were measured on 2030-01-02`)
	update(3, "site", "| a whole site (run 3) | 20 | 0.20 | 0.12 |\n", "site takes 0.20 times", `"run 2" were`, `"run 3" were measured on 2030-01-03`)
	if text := update(4, "trip-own", "| TCP round trip (run 4) | 20 |", `"run 3" were`, `"run 4" were`); strings.Contains(text, "run 2") {
		t.Errorf("a run without rows is still named:\n%s", text)
	}
	if err := UpdatePage(file, []Result{{Case: "dns", Error: "lost"}}); err == nil {
		t.Error("got no error for a failed case")
	}
}

func TestARunNamesOnlyTheVersionsThatItHasRecorded(t *testing.T) {
	for want, r := range map[string]Result{
		"(a machine).": {Case: "takeover"},
		"(a machine), with pen 1, haproxy 2, nginx 3.": resultOf("trip"),
	} {
		r.Machine = "a machine"
		if got := (page{r}).describeRun(2); !strings.HasSuffix(got, want) {
			t.Errorf("got %q, want it to end in %q", got, want)
		}
	}
}

// UpdatePage finds a row by its place, so the page must have the tables of the template.
func TestThePublishedPageHasTheRowsOfTheTemplate(t *testing.T) {
	has := map[rowKey]bool{}
	eachLine(readReport(t, publishedPage), func(_ string, key rowKey, isRow bool) { has[key] = has[key] || isRow })
	blank, err := render(page{{}}, "")
	if err != nil {
		t.Fatal(err)
	}
	eachLine(blank, func(line string, key rowKey, isRow bool) {
		if isRow && !has[key] && !strings.Contains(key.title, missing) {
			t.Errorf("the page lacks %q below %q", line, key.heading)
		}
	})
}
