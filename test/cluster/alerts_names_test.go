//go:build linux

package cluster

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"
)

// serverSeries returns these metrics, each with its opening brace, as two nodes export them for
// server 2, which is web3, and for server 5, which has no name.
func serverSeries(metrics ...string) scrape {
	s := scrape{time.Unix(1, 0), map[string]float64{}}
	for _, node := range []string{"a", "b"} {
		for number, name := range map[string]string{"2": "web3", "5": ""} {
			labels := fmt.Sprintf(`job="pen",instance=%q,service="site",server=%q`, node, number)
			s.series[fmt.Sprintf("pen_server_info{%s,name=%q}", labels, name)] = 1
			for _, metric := range metrics {
				s.series[metric+labels+"}"] = 1
			}
		}
	}
	return s
}

// wantCount adds the test that a query has n results after a quarter of an hour.
func (e *expression) wantCount(query string, n int) {
	e.Tests = append(e.Tests, map[string]any{"expr": "count(" + query + ")", "eval_time": "15m", "exp_samples": []map[string]any{{"labels": "{}", "value": n}}})
}

func TestAlertsCallServersByTheirNames(t *testing.T) {
	s := serverSeries(`pen_problem{kind="server_down",`, `pen_problem{kind="server_errors",`, `pen_problem{kind="server_slow",level="warning",`,
		`pen_problem{kind="other",level="critical",`, `pen_server_state{state="maint",`)
	e := lasting(s, s, "PenServerAway")
	for _, alert := range []string{"PenServerAway", "PenServerErrors", "PenProblem", "PenOutage", "PenDrainForgotten"} {
		e.wantCount(fmt.Sprintf(`ALERTS{alertname=%q}`, alert), 2)
		e.wantCount(fmt.Sprintf(`ALERTS{alertname=%q,server="2",name="web3"}`, alert), 1)
	}
	away := func(called string, labels map[string]string) map[string]any {
		labels["job"], labels["service"], labels["severity"] = "pen", "site", "warning"
		return map[string]any{"exp_labels": labels, "exp_annotations": map[string]string{
			"summary": "server " + called + " of service site is down", "description": "penctl servers shows why.",
		}}
	}
	e.Alerts = []map[string]any{{"alertname": "PenServerAway", "eval_time": "15m", "exp_alerts": []any{
		away("web3", map[string]string{"server": "2", "name": "web3"}), away("5", map[string]string{"server": "5"}),
	}}}

	s.series[`pen_server_info{job="pen",instance="c",service="site",server="2",name="renamed"}`] = 1
	a := alarms{tests: []expression{e, lasting(s, s, "PenServerAway")}}
	a.judge(t)
}

func TestTheDashboardCallsServersByTheirNames(t *testing.T) {
	dashboard, err := os.ReadFile(monitoring + "grafana.json")
	must(t, err)
	panels := regexp.MustCompile(`"expr": (".*"),\s*"legendFormat": ".*{{(server|name)}}`).FindAllStringSubmatch(string(dashboard), -1)
	if len(panels) < 7 {
		t.Fatalf("got %d panels about servers, want 7 at least", len(panels))
	}
	e := lasting(scrape{at: time.Unix(0, 0)}, serverSeries(`pen_http_responses_total{class="5xx",`, `pen_http_response_seconds_bucket{le="+Inf",`,
		"pen_server_connections{", "pen_server_first_byte_seconds{", "pen_server_connect_failures_total{",
		"pen_server_blacklisted{", "pen_server_down{", "pen_server_silent{"), "PenRequestsFail")
	for _, panel := range panels {
		query, err := strconv.Unquote(strings.NewReplacer("$job", "pen", "$__rate_interval", "5m").Replace(panel[1]))
		must(t, err)
		e.wantCount(query, 2)
		for _, legend := range []string{"web3", "5"} {
			e.wantCount(fmt.Sprintf(`(%s) and on (%s) label_replace(vector(1), %[2]q, %q, "", "")`, query, panel[2], legend), 1)
		}
	}
	a := alarms{tests: []expression{e}}
	a.judge(t)
}
