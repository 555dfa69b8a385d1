//go:build linux

package deploy

import (
	"encoding/json"
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"pen/internal/admin/facts"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// A healthy site shows no problem. newRecipeSite fails a test that never checks that.

const metricsPort = 7980

// isHealthy expects that, with all servers running, each machine returns from maintenance, doctor finds
// nothing, and no alert is pending.
func (s *site) isHealthy() {
	s.t.Helper()
	s.instanceIsHealthy(s.nodes[0].ask, metricsPort)
}

// instanceIsHealthy is isHealthy for the cluster that penctl reaches, with its metrics at that port.
func (s *site) instanceIsHealthy(penctl func(...string) (string, error), port int) {
	s.t.Helper()
	s.wasHealthy = true
	succeeds := func(words ...string) (out string) {
		s.t.Helper()
		var err error
		poll.Until(s.t, 3*patience, func() bool { out, err = penctl(words...); return err == nil }, func() string {
			return fmt.Sprintf("penctl %s: %v\n%s", strings.Join(words, " "), err, out)
		})
		return out
	}
	succeeds("doctor") // discovered servers are known by now
	var n facts.Node
	must(s.t, json.Unmarshal([]byte(succeeds("facts")), &n))
	done := map[string]bool{}
	for _, service := range n.Services {
		for _, v := range service.Servers {
			if host, _, _ := net.SplitHostPort(v.Address); !done[host] {
				done[host] = true
				succeeds("machine", host, "state", "maint") // so that the wait needs a new check
				succeeds("machine", host, "state", "ready", "wait", "8")
			}
		}
	}
	succeeds("doctor")
	var err error
	poll.Until(s.t, 3*patience, func() bool { err = s.pendingAlerts(port); return err == nil }, func() string {
		return fmt.Sprint(err)
	})
}

var sampleLine = regexp.MustCompile(`(?m)^(pen_\w+)(?:\{(.*)\})? (\S+)$`)

// pendingAlerts returns an error if the condition of a shipped alert holds for the nodes' present metrics.
func (s *site) pendingAlerts(port int) error {
	var series []map[string]string
	for _, m := range s.nodes {
		text, err := m.Run(s.t.Context(), "curl", "-sSfm9", fmt.Sprintf("http://127.0.0.1:%d/metrics", port))
		if err != nil {
			return err
		}
		for _, sample := range sampleLine.FindAllStringSubmatch(text, -1) {
			value, err := strconv.ParseFloat(sample[3], 64)
			must(s.t, err)
			if strings.HasSuffix(sample[1], "_timestamp_seconds") && value > 0 { // promtool's time begins at 0
				value -= float64(time.Now().Unix())
			}
			series = append(series, map[string]string{
				"series": fmt.Sprintf(`%s{job="pen",instance=%q,%s}`, sample[1], m.Name, sample[2]), "values": fmt.Sprintf("%f+0x1", value),
			})
		}
	}
	type object = map[string]any
	rules, err := filepath.Abs("../../deploy/monitoring/alerts.yml")
	must(s.t, err)
	text, err := json.Marshal(object{"rule_files": []string{rules}, "tests": []object{{ // JSON is YAML
		"interval": "1m", "input_series": series, "promql_expr_test": []object{{
			"expr": "ALERTS or count(pen_build_info)", "eval_time": "1m", "exp_samples": []object{{"labels": "{}", "value": len(s.nodes)}},
		}},
	}}})
	must(s.t, err)
	if out, err := exec.CommandContext(s.t.Context(), "promtool", "test", "rules", rig.WriteFile(s.t, s.Dir, "alerts_test.yml", string(text))).CombinedOutput(); err != nil {
		return fmt.Errorf("promtool: %w\n%s", err, out)
	}
	return nil
}
