//go:build linux

package cluster

import (
	"bufio"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"pen/test/lib/lab"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// TestTimingWithoutARestart: node after node gets another timing, the holder first, then last. The
// address stays, and so does a connection that stands.
func TestTimingWithoutARestart(t *testing.T) {
	rig.Long(t, rig.MeasuresTime)
	s := begin(t)
	before := s.holder(t)
	standing, err := s.Connect(fmt.Sprintf("%s:%d", lab.VIP, lab.Port), rig.Patience)
	must(t, err)
	defer standing.Close()
	answers := bufio.NewReader(standing)
	must(t, get(standing, answers))

	first := append([]*lab.Node{before}, s.others(before)...)
	last := append(s.others(before), before)
	for _, step := range []struct {
		timing string
		order  []*lab.Node
	}{{"wan", first}, {"fast", last}, {"vm", last}, {"fast", first}} {
		s.file(t, s.Config+"\ntiming "+step.timing+"\n", s.Nodes...)
		for _, n := range step.order {
			if got := s.ask(t, n, "reload"); got != "" {
				t.Errorf("reload at %s for %s says %q", n.Name, step.timing, got)
			}
			if got := s.ask(t, n, "timing"); got != step.timing {
				t.Errorf("timing at %s is %q, want %q", n.Name, got, step.timing)
			}
			must(t, get(standing, answers))
		}
		s.well(t)
		if table := s.ask(t, before, "cluster"); strings.Contains(table, "another timing") {
			t.Errorf("after %s everywhere: %s", step.timing, table)
		}
	}
	if now := s.holder(t); now != before || strings.Contains(s.Pen(before).Log(), "lease lost") {
		t.Errorf("the address was lost, or has moved from %s to %s", before.Name, now.Name)
	}
	killed := time.Now()
	before.Signal(syscall.SIGKILL)
	s.Pen(before).Wait(rig.Patience)
	poll.Expect(t, rig.Patience, func() bool {
		c, err := s.Connect(fmt.Sprintf("%s:%d", lab.VIP, lab.Port), rig.Patience/10)
		if err == nil {
			c.Close()
		}
		return err == nil
	}, "nobody has taken the address")
	t.Logf("served again after %v", time.Since(killed).Round(time.Millisecond))
	s.restart(t)
	s.well(t)
}
