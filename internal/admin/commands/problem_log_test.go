package commands

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"pen/internal/admin/facts"
	"pen/internal/admin/history"
)

// problemRun feeds a problemLog in steps of history.Step.
type problemRun struct {
	problemLog
	now time.Time
	log strings.Builder
}

var runStart = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)

func (r *problemRun) pass(d time.Duration, present ...facts.Problem) {
	for range d / history.Step {
		r.update(slog.New(slog.NewTextHandler(&r.log, nil)), present, r.now)
		r.now = r.now.Add(history.Step)
	}
}

func (r *problemRun) lines() int { return strings.Count(r.log.String(), "\n") }

var (
	allFail   = facts.Problem{Kind: facts.RequestsFail, Severe: true, Service: "shop", Text: "all fail"}
	oneFails  = facts.Problem{Kind: facts.ServerErrors, Service: "shop", Server: "1", Text: "web2 fails"}
	noneIsUp  = facts.Problem{Kind: facts.NoServer, Severe: true, Service: "shop", Text: "none is up"}
	oneIsDown = facts.Problem{Kind: facts.ServerDown, Service: "shop", Server: "1", Text: "web2 is down"}
)

func TestAProblemIsLoggedWhenItBeginsAndEnds(t *testing.T) {
	for _, tt := range []struct {
		name   string
		phases [][]facts.Problem // of 25 seconds each
		want   []string
	}{
		{name: "healthy"},
		{name: "not from traffic", phases: [][]facts.Problem{{noneIsUp, oneIsDown}}},
		{"one server", [][]facts.Problem{{oneFails}}, []string{"0s shop: web2 fails", "25s shop: ended after 25 s: web2 fails"}},
		{"an outage with its symptoms", [][]facts.Problem{{allFail, oneFails}, {oneFails}}, []string{"0s shop: all fail", "25s shop: ended after 25 s: all fail"}},
		{"it comes and goes", [][]facts.Problem{{allFail}, nil, nil, {allFail}}, []string{"0s shop: all fail", "1m40s shop: ended after 100 s: all fail"}},
		{"a cause hides it", [][]facts.Problem{{allFail}, {noneIsUp}}, []string{"0s shop: all fail", "50s shop: ended after 50 s: all fail"}},
		{"twice", [][]facts.Problem{{allFail}, nil, nil, nil, {allFail}}, []string{
			"0s shop: all fail", "25s shop: ended after 25 s: all fail", "1m40s shop: all fail", "2m5s shop: ended after 25 s: all fail",
		}},
	} {
		r := problemRun{now: runStart}
		for _, present := range tt.phases {
			r.pass(25*time.Second, present...)
		}
		r.pass(time.Hour)
		var got []string
		for _, e := range r.events() {
			got = append(got, fmt.Sprint(e.Time.Sub(runStart), " ", e.Text))
		}
		if diff := cmp.Diff(tt.want, got); diff != "" || r.lines() != len(tt.want) || len(r.open) > 0 {
			t.Errorf("%s: %d are open (-want +got):\n%s\n%s", tt.name, len(r.open), diff, &r.log)
		}
	}
}

func TestClientsCannotFloodTheLogWithProblems(t *testing.T) {
	var refused []facts.Problem
	for i := range 250 {
		refused = append(refused, facts.Problem{Kind: facts.ClientsRefused, Service: fmt.Sprint("site", i)})
	}
	r := problemRun{now: runStart}
	r.pass(history.Step, allFail)
	for r.now.Sub(runStart) < 10*time.Hour {
		r.pass(history.Step, refused...)
		r.pass(settleTime + history.Step)
	}
	const most = 2 + 2*(rationBurst+601) + 61 // the outage, the ration, and the lines about the rest
	if r.lines() > most || !strings.Contains(r.log.String(), "more problems have begun") {
		t.Errorf("got %d lines, want %d at most, and one about the rest", r.lines(), most)
	}
	r.pass(history.Step, append(refused, allFail)...)
	if all, outages := len(r.events()), len(r.critical.events.list()); outages != 3 || all != 3+maxRecordedEvents {
		t.Errorf("got %d events, and %d of outages; want the old outage and the new one beside a full record", all, outages)
	}
}

func TestOnlyServicesWithTrafficAreJudged(t *testing.T) {
	l := problemLog{open: []*episode{{Problem: allFail}}}
	readings := []history.Reading{
		{Service: "idle", Server: history.WholeService, HTTP: true},
		{Service: "refusing", Server: history.WholeService, Failures: 1},
	}
	for _, step := range []struct {
		after time.Duration
		want  []string
	}{{0, []string{"refusing", "shop"}}, {time.Minute, []string{"refusing", "shop"}}, {2 * time.Minute, []string{"shop"}}} {
		if got := slices.Sorted(maps.Keys(l.servicesToJudge(readings, runStart.Add(step.after)))); !slices.Equal(got, step.want) {
			t.Errorf("after %v: got %q, want %q", step.after, got, step.want)
		}
	}
}
