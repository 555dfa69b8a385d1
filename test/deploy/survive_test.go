//go:build linux

package deploy

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// filters counts the tc filters of the cluster on the front interface.
func (m *machine) filters() int {
	m.site.t.Helper()
	out, err := m.Run(m.site.t.Context(), "sh", "-c", "tc filter show dev eth0 ingress; tc filter show dev eth0 egress")
	must(m.site.t, err)
	return strings.Count(out, " pen_shop ")
}

func TestDropInForSurvive(t *testing.T) {
	rig.Slow(t) // an upgrade waits for a new cluster to settle
	text := strings.Replace(string(file(t, "examples/three.conf")), "listen 80\n", "vip 10.0.1.10/24\nlisten 10.0.0.10:80\nsurvive\n", 1)
	s := newSiteWith(t, 3, text, readUnit(t, "pen.service", "survive.conf"))
	for _, m := range s.nodes {
		m.start()
	}
	s.answers(address, "web")
	poll.Until(t, patience, s.isAtRest, "the cluster does not come to rest")
	for _, m := range s.nodes {
		poll.Until(t, patience, func() bool { return m.filters() == 2 }, func() string {
			return fmt.Sprintf("%s has %d filters, want 2", m.Name, m.filters())
		})
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", m.pen.Pid))
		must(t, err)
		const admin, raw, bind = 1 << 12, 1 << 13, 1 << 10
		if want := fmt.Sprintf("CapPrm:\t%016x\n", admin|raw|bind); !strings.Contains(string(status), want) {
			t.Errorf("%s keeps more than %q:\n%s", m.Name, want, status)
		}
	}

	t.Log("a node cannot pass the capabilities on, so its service manager has to restart it")
	standbys := s.others(s.holder(s.nodes...))
	upgraded, killed := standbys[0], standbys[1]
	upgraded.ask("upgrade") // the answer may not come
	if status, ended := upgraded.pen.Wait(patience); !ended || status != 1 || upgraded.filters() != 0 {
		t.Fatalf("upgrade: status %d, ended %t, %d filters; want status 1 and none", status, ended, upgraded.filters())
	}
	upgraded.start()
	poll.Expect(t, patience, func() bool { return upgraded.filters() == 2 }, "the new process has no filters")

	t.Log("ExecStopPost removes the filters of a killed process")
	killed.pen.Signal(syscall.SIGKILL)
	killed.pen.Wait(patience)
	before := killed.filters()
	release := killed.here(strings.TrimPrefix(s.unit.one(t, "ExecStopPost"), "-"))
	_, err := killed.Run(t.Context(), s.unit.cage(t).write(t, killed.Dir, release...)...)
	must(t, err)
	if after := killed.filters(); before != 2 || after != 0 {
		t.Errorf("%d filters before and %d after, want 2 and 0", before, after)
	}
}
