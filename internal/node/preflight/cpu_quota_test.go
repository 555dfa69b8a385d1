package preflight

import (
	"strings"
	"testing"
	"time"

	"pen/internal/host/cgroup"
)

func TestWhichQuotaIsTooSmallForATiming(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		time, period time.Duration
		cpus         int
		heartbeat    time.Duration
		fix          string // how it begins; empty: no warning
	}{
		{0, 0, 16, 100 * ms, ""},
		{200 * ms, 100 * ms, 2, 100 * ms, ""},
		{150 * ms, 100 * ms, 2, 200 * ms, ""},
		{100 * ms, 100 * ms, 2, 100 * ms, "use `timing lan`"},
		{25 * ms, 100 * ms, 2, 200 * ms, "use `timing vm`"},
		{200 * ms, 100 * ms, 16, 200 * ms, "use `timing vm`"},
		{25 * ms, 100 * ms, 2, 500 * ms, ""},
		{5 * ms, 20 * ms, 2, 200 * ms, ""},
		{250 * ms, 1000 * ms, 2, 1000 * ms, "remove the quota"},
	} {
		what, fix := judgeQuota(cgroup.Quota{Time: c.time, Period: c.period}, c.cpus, c.heartbeat)
		if (what == "") != (c.fix == "") || !strings.HasPrefix(fix, c.fix) {
			t.Errorf("%+v: got %q, %q", c, what, fix)
		}
	}
}
