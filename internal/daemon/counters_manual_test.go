package daemon

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"pen/proxy"
	"pen/state"
)

// TestManualHasEveryCounter: the reference names each row, or its family ("refused_tls_...").
func TestManualHasEveryCounter(t *testing.T) {
	guide, err := os.ReadFile("../../docs/reference/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(guide), "\n## Counters\n")
	table, _, _ = strings.Cut(table, "\n## ")
	table = strings.Replace(table, "`refused_...`", "", 1) // each reason needs its own row
	diagnosis, err := os.ReadFile("../../docs/reference/diagnosis.md")
	if err != nil {
		t.Fatal(err)
	}
	_, refusals, _ := strings.Cut(string(diagnosis), "\n### Refusals\n")
	refusals, _, _ = strings.Cut(refusals, "\n#")
	documented := regexp.MustCompile("`([a-z_]+)(\\.\\.\\.)?`").FindAllStringSubmatch(table+refusals, -1)
	has := func(name string) bool {
		for _, m := range documented {
			if m[1] == name || m[2] != "" && strings.HasPrefix(name, m[1]) {
				return true
			}
		}
		return false
	}
	var files []string
	for _, pattern := range []string{"../*/*.go", "../*/*/*.go"} {
		found, err := filepath.Glob(pattern)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, found...)
	}
	rows := 0
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		for _, m := range regexp.MustCompile(`(?:\b\w+\.(?:Counter|Gauge)\(|\b\w+\(metrics\.Figure\{\s*Name: )"([a-z_]+)"(,?)`).FindAllStringSubmatch(string(text), -1) {
			if rows++; m[2] != "" && !has(m[1]) {
				t.Errorf("%s: the reference does not have %s", file, m[1])
			}
		}
	}
	if rows < 50 {
		t.Errorf("only %d rows were found", rows)
	}

	machine := state.New()
	if r := machine.Apply(state.Command{Ops: []state.Op{state.Set{Option: state.OptProtocol, Value: state.Int(int(state.UDP))}}}); r.Err != nil {
		t.Fatal(r.Err)
	}
	p := proxy.New(proxy.Options{})
	if err := p.Configure(machine.View(), proxy.Local{}); err != nil {
		t.Fatal(err)
	}
	for reason := range p.Stats("").Refused {
		if !has("refused_" + reason) {
			t.Errorf("the reference does not have refused_%s", reason)
		}
	}
}
