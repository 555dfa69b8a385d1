package daemon

import (
	"fmt"
	"math"
	"net/netip"
	"runtime"
	"strings"
	"testing"

	"pen/internal/config"
	"pen/internal/host/cgroup"
	"pen/state"
)

func TestFilesForConnections(t *testing.T) {
	one, two := files(reservedFiles(1)), files(reservedFiles(2))
	for _, tt := range []struct {
		limit   files
		connMax []int
		want    string
	}{
		{one + 1000, []int{500}, ""},
		{files(reservedFiles(0)), nil, ""},
		{one + 999, []int{500}, `conn_max 500 needs %[2]d descriptors (2 for each connection and %[1]d in reserve), but the limit is %[3]d: at most 499 fit; raise it with "ulimit -n" or LimitNOFILE=`},
		{two + 20000, []int{500, 12000}, `conn_max 500 + 12000 needs %[2]d descriptors (2 for each connection and %[1]d in reserve), but the limit is %[3]d: at most 10000 fit; raise it with "ulimit -n" or LimitNOFILE=`},
		{10, []int{1}, `conn_max 1 needs %[2]d descriptors (2 for each connection and %[1]d in reserve), but the limit is %[3]d: at most 0 fit; raise it with "ulimit -n" or LimitNOFILE=`},
	} {
		got := ""
		if err := tt.limit.checkConnMax(tt.connMax...); err != nil {
			got = err.Error()
		}
		want := tt.want
		if want != "" {
			want = fmt.Sprintf(want, reservedFiles(len(tt.connMax)), filesFor(tt.connMax...), tt.limit)
		}
		if got != want {
			t.Errorf("%v of %d:\ngot  %s\nwant %s", tt.connMax, tt.limit, got, want)
		}
	}
	if n := filesFor(math.MaxInt, 1); n != math.MaxInt {
		t.Errorf("overflow: %d", n)
	}
}

func TestFilesForServices(t *testing.T) {
	v := &state.View{Services: []*state.Service{{}, {}}}
	v.Services[0].ConnMax, v.Services[1].ConnMax = 1000, 200
	if err := files(2400 + reservedFiles(2)).check(v); err != nil {
		t.Error(err)
	}
	if err := files(2399 + reservedFiles(2)).check(v); err == nil {
		t.Error("one too few")
	}
	v.Services[0].ConnMax, v.Services[1].ConnMax = 500, 500
	if err := files(1024).check(v); err != nil {
		t.Errorf("nobody asked for more than the default: %v", err)
	}
}

func TestAutomaticServicesCountOnce(t *testing.T) {
	v := &state.View{Services: []*state.Service{{}, {}, {}, {}}}
	v.Services[0].ConnMax = 3000
	enough := files(2*3500 + reservedFiles(4))
	if err := enough.check(v); err != nil {
		t.Error(err)
	}
	if err := (enough - 1).check(v); err == nil || !strings.HasPrefix(err.Error(), "conn_max 3000 + 500 needs") {
		t.Errorf("one too few: %v", err)
	}
}

func TestUnusedDefaultServiceNeedsNoConnections(t *testing.T) {
	v := &state.View{Services: []*state.Service{{Name: state.DefaultService}, {Name: "a"}, {Name: "b"}}}
	v.Services[1].ConnMax, v.Services[2].ConnMax = 6000, 3700
	enough := files(2*9700 + reservedFiles(3))
	if err := enough.check(v); err != nil {
		t.Error(err)
	}
	if err := (enough - 1).check(v); err == nil || !strings.HasPrefix(err.Error(), "conn_max 6000 + 3700 needs") {
		t.Errorf("one too few: %v", err)
	}
	v.Services[0].Servers = []state.Server{{}}
	if err := enough.check(v); err == nil {
		t.Error("a default service with servers is not counted")
	}
}

func TestFurtherPortsNeedDescriptors(t *testing.T) {
	l := &config.Local{}
	l.VIPs = []config.VIP{{Prefix: netip.MustParsePrefix("10.0.0.10/24")}, {Prefix: netip.MustParsePrefix("10.0.0.20/24")}}
	loops := cgroup.CPUQuota().CPUs(runtime.NumCPU())
	for _, c := range []struct {
		listen           string
		protocol         state.Protocol
		connMax, sockets int
	}{
		{"*:21", state.TCP, 500, 1000}, {"21", state.TCP, 500, 2000}, {"21", state.UDP, 500, 2000 * loops}, {"21", state.TCP, 900, 2000},
	} {
		s := &state.Service{Listen: state.Listen{Text: c.listen}, Protocol: c.protocol, ConnMax: c.connMax}
		s.FurtherPorts, _ = state.ParsePorts("1001-2000")
		v := &state.View{Services: []*state.Service{s}}
		enough := files(filesFor(c.connMax) + c.sockets)
		if err := enough.checkAll(l, v); err != nil || filesOf(l, v) != int(enough) {
			t.Errorf("%+v: %v; the limit would be raised to %d", c, err, filesOf(l, v))
		}
		if err := (enough - 1).checkAll(l, v); err == nil || !strings.Contains(err.Error(), fmt.Sprint(c.sockets, " sockets")) {
			t.Errorf("%+v with one too few: got %v", c, err)
		}
	}
}
