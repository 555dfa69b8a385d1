package doctor

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"pen/internal/admin/facts"
	"pen/vip"
)

// kernel is a directory that tells what /proc would.
func kernel(t *testing.T, files map[string]string) *machine {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		name = filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return &machine{proc: dir}
}

func what(all []facts.Problem) string {
	var lines []string
	for _, f := range all {
		lines = append(lines, f.Text+" > "+f.Fix)
	}
	return strings.Join(lines, "\n")
}

func TestConntrackIsNearlyFull(t *testing.T) {
	for count, want := range map[int]string{
		80: "",
		81: "the kernel tracks 81 connections of at most 100 (conntrack) > sysctl -w net.netfilter.nf_conntrack_max=400",
	} {
		m := kernel(t, map[string]string{"sys/net/netfilter/nf_conntrack_count": fmt.Sprint(count), "sys/net/netfilter/nf_conntrack_max": "100"})
		if got, err := fullConntrack(m); what(got) != want || err != nil {
			t.Errorf("%d of 100: got %q, %v, want %q", count, what(got), err, want)
		}
	}
	if got, err := fullConntrack(kernel(t, nil)); len(got) > 0 || err != nil {
		t.Errorf("without conntrack: got %v, %v", got, err)
	}
}

func TestReversePathDrops(t *testing.T) {
	const text = "TcpExt: SyncookiesSent IPReversePathFilter TCPTimeWait\nTcpExt: 1 42 3\nIpExt: InNoRoutes InOctets\nIpExt: 5 6"
	for text, want := range map[string]int{text: 42, "TcpExt: SyncookiesSent\nTcpExt: 1": 0} {
		if got, err := kernel(t, map[string]string{"net/netstat": text}).reversePathDrops(); got != want || err != nil {
			t.Errorf("%q: got %d, %v, want %d", text, got, err, want)
		}
	}
}

// A tunnel has no router, and a route that rejects leads nowhere.
func TestRoutesLeadBeyondTheSubnets(t *testing.T) {
	const text = `Iface	Destination	Gateway 	Flags	RefCnt	Use	Metric	Mask		MTU	Window	IRTT
eth0	0000000A	00000000	0001	0	0	0	00FFFFFF	0	0	0
*	00000000	00000000	0201	0	0	0	00000000	0	0	0
eth1	007100CB	0101000A	0003	0	0	0	00FFFFFF	0	0	0
wg0	00000000	00000000	0001	0	0	0	00000000	0	0	0`
	got, err := kernel(t, map[string]string{"net/route": text}).routes()
	want := []route{{"eth1", netip.MustParsePrefix("203.0.113.0/24")}, {"wg0", netip.MustParsePrefix("0.0.0.0/0")}}
	if !slices.Equal(got, want) || err != nil {
		t.Errorf("got %v, %v, want %v", got, err, want)
	}
}

func TestIPVSHasOurPort(t *testing.T) {
	const table = `IP Virtual Server version 1.2.1 (size=4096)
Prot LocalAddress:Port Scheduler Flags
  -> RemoteAddress:Port Forward Weight ActiveConn InActConn
TCP  0A00000A:0050 rr
  -> 0A000101:0050      Masq    1      0          0
UDP  0A00000A:0035 rr
TCP  [fd00:0000:0000:0000:0000:0000:0000:0001]:0050 rr
FWM  00000001 rr`
	at := netip.MustParseAddr("10.0.0.10")
	got := what(ipvsConflicts(table, []vip.Port{{Addr: at, Port: 80}, {Addr: at, Port: 53}}))
	if want := "the kernel's own balancer (IPVS) has tcp port 10.0.0.10:80 > ipvsadm -D -t 10.0.0.10:80"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// What the answer took is no difference of clocks.
func TestClocks(t *testing.T) {
	for _, c := range []struct {
		took, ahead time.Duration
		want        string
	}{
		{0, 900 * time.Millisecond, ""},
		{2 * time.Second, 1500 * time.Millisecond, ""},
		{0, time.Minute, "its clock is 1m0s ahead of that of pen1"},
		{0, -time.Minute, "its clock is 1m0s behind that of pen1"},
	} {
		got := clockSkew(reading{node: "pen1"}, reading{ahead: c.ahead, margin: c.took / 2})
		if got, _, _ := strings.Cut(what(got), " > "); got != c.want {
			t.Errorf("%v ahead after %v: got %q, want %q", c.ahead, c.took, got, c.want)
		}
	}
}

func TestTheOddNodeIsReportedWhicheverIsAsked(t *testing.T) {
	usual := map[string]int{"10.0.0.10": 1500}
	all := []reading{{"pen1", time.Minute, 0, map[string]int{"10.0.0.10": 9000}}, {"pen2", 0, 0, usual}, {"pen3", 0, 0, usual}}
	for i, asked := range all {
		got := compareNodes(asked, []reading{all[(i+1)%3], all[(i+2)%3]}).Findings
		if len(got) != 2 || got[0].Node != "pen1" || got[1].Node != "pen1" {
			t.Errorf("%s reports %v, want the clock and the MTU of pen1", asked.node, got)
		}
	}
}

func TestReportSaysThatNothingIsWrong(t *testing.T) {
	for _, c := range []struct {
		report Report
		want   string
	}{
		{Report{Nodes: []string{""}, Checks: 13}, "nothing to mend: 13 checks\n"},
		{
			Report{Nodes: []string{"pen1", "pen2"}, Checks: 2, Findings: []facts.Problem{{Node: "pen2", Text: "a", Why: "b", Fix: "c"}}, Unknown: []string{"pen1 x: y"}},
			"pen2: a\n  why:  b\n  mend: c\nnot looked at: pen1 x: y\n1 thing to mend: 2 checks on pen1, pen2\n",
		},
	} {
		var b strings.Builder
		if c.report.Write(&b); b.String() != c.want {
			t.Errorf("got\n%s\nwant\n%s", b.String(), c.want)
		}
	}
}
