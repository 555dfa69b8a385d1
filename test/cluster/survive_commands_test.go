//go:build linux

package cluster

import (
	"fmt"
	"strings"
	"testing"

	"pen/test/lib/lab"
	"pen/test/lib/rig"
	"pen/test/lib/streams"
)

// Each node says how many connections would survive, and stops saying so when no standby is left.
func TestSurvivalIsShown(t *testing.T) {
	rig.Slow(t)
	s := beginSurvival(t, 3, "metrics 9100")
	holder := s.holder(t)
	others := s.others(holder)
	_, count := s.openStreams(lab.VIP)
	for _, n := range s.Nodes {
		s.awaitStatus(t, n, 3*rig.Patience, fmt.Sprintf("%d of %[1]d connections would survive a failure; ", count))
		matches(t, "facts", s.ask(t, n, "facts"), fmt.Sprintf(`"survival":\{"protected":%d,"unprotected":\{\}\}`, count))
	}
	if list := s.ask(t, others[0], "connections"); strings.Count(list, " promoted yes") != count {
		t.Errorf("want %d promoted connections:\n%s", count, list)
	}
	s.exports(t, holder, fmt.Sprintf(`pen_service_survive_protected\{service="long"\} %d`, count), `pen_survive_ready 1`)
	matches(t, "doctor", s.slow(t, holder, "doctor"), "(?m)^nothing to mend")

	for _, n := range others {
		s.ask(t, holder, "cluster", "drain", n.Name)
	}
	s.awaitStatus(t, holder, rig.Patience, fmt.Sprintf("0 of %d connections would survive a failure (not: %[1]d no_standby)", count))
}

func TestDoctorFindsWhatSurviveLacks(t *testing.T) {
	rig.Slow(t)
	s := prepareOf(t, lab.Config{Nodes: 3}, surviving("long", streams.PlainPort)...) // no address towards the server
	_, err := s.Nodes[0].Run(t.Context(), "tc", "qdisc", "add", "dev", "eth0", "ingress")
	must(t, err)
	must(t, s.Start(s.Nodes...))
	s.holder(t)
	out, err := s.Ask(t.Context(), s.Nodes[0], "doctor")
	report := fmt.Sprint(out, err)
	matches(t, "doctor", report, "pen1, pen2, pen3: service long: no virtual address leads to 10.0.1.1\n")
	matches(t, "doctor", report, "pen1: eth0 has the ingress qdisc of another program\n")
}
