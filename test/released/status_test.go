//go:build linux

package released

import (
	"fmt"
	"strings"
	"testing"

	"pen/test/lib/rig"
)

// runs end by themselves. A running pen has {control}.
const runs = `
pen
pen --help
pen --version
pen --nonsense
pen -b
pen -b x {listen} {a}
pen --blacklist x {listen} {a}
pen --check {listen} {a}
pen --check --json {listen} {a}
pen --check -F {dir}/empty
pen --check -F {dir}/nothing
pen --check --json -F {dir}/wrong
pen -f -u root -F {dir}/wrong
pen -f -u root -F {dir}/nothing
pen -f -u root {listen} {a}
pen -f -u root -C {dir}/none/control {host}:0 {a}
pen -f -u nobody-at-all {host}:0 {a}
pen -f -u root --data-dir {dir}/empty {host}:0 {a}
pen -f -u root -E {dir}/nothing {host}:0 {a}
pen --genkey
pen -i name
pen --completion bash
pen --completion nonsense
penctl
penctl --help
penctl --version
penctl {control}
penctl {control} servers
penctl -o json {control} servers
penctl -o nonsense {control} servers
penctl -t x {control} servers
penctl {control} nonsense
penctl {control} service nothing mode
penctl {control} cluster transfer
penctl {control} reload
penctl {control} exit
penctl {dir}/nothing servers
penctl {host}:1 servers
`

// TestExitStatus runs the same command lines of both: scripts go by how they end.
func TestExitStatus(t *testing.T) {
	released, ours := both(t, func(s *side) map[string]string {
		prepare(s)
		rig.WriteFile(t, s.dir, "wrong", "nonsense 7\n")
		s.start("{listen}", "{a}")
		got := map[string]string{}
		for line := range strings.Lines(strings.TrimSpace(runs)) {
			words := strings.Fields(line)
			status, stdout, stderr := s.run(words[0], words[1:]...)
			got[strings.TrimSpace(line)] = fmt.Sprintf("%d %t %t", status, stdout != "", stderr != "")
		}
		s.Kill()
		s.start("-X", "-F", rig.WriteFile(t, s.dir, "right", "timeout 7\n"), "{listen}", "{a}")
		for _, word := range []string{"reload", "exit"} { // above they are refused
			status, _, stderr := s.run("penctl", "{control}", word)
			got["with -X and -F: "+word] = fmt.Sprintln(status, stderr)
		}
		got["end by exit"] = fmt.Sprintln(s.Wait(rig.Patience))
		return got
	})
	for line, before := range released {
		if ours[line] != before {
			t.Errorf("%s: got status and whether there is output and complaint: %s, want %s", line, ours[line], before)
		}
	}
}
