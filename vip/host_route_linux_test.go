package vip

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

const testTable = 1112 // does not fit the message header's byte

// routes waits until the table has exactly these routes, each as "PREFIX PROTOCOL METRIC".
func (h *host) routes(want ...string) {
	h.t.Helper()
	slices.Sort(want)
	eventually(h.t, fmt.Sprint("the routes ", want), func() bool {
		all, err := h.nl.RouteListFiltered(netlink.FAMILY_ALL, &netlink.Route{Table: testTable}, netlink.RT_FILTER_TABLE)
		var got []string
		for _, r := range all {
			got = append(got, fmt.Sprintf("%v %d %d", r.Dst, int(r.Protocol), r.Priority))
		}
		slices.Sort(got)
		return err == nil && slices.Equal(got, want)
	})
}

func TestHostRoutesFollowTheLease(t *testing.T) {
	const four, other, six = "192.0.2.10/32", "192.0.2.11/32", "2001:db8::10/128"
	ours := func(prefix string, term int) string { return fmt.Sprintf("%s 112 %d", prefix, 1<<24-1-term) }
	for _, unfenced := range []bool{false, true} {
		t.Run(fmt.Sprint("unfenced=", unfenced), func(t *testing.T) {
			a := newLab(t).host(11)
			route := func(protocol netlink.RouteProtocol, metric int) *netlink.Route {
				return &netlink.Route{
					Table: testTable, Dst: ipNet(netip.MustParsePrefix(four)), LinkIndex: a.link("lo").Attrs().Index,
					Scope: netlink.SCOPE_LINK, Protocol: protocol, Priority: metric,
				}
			}
			const operators = four + " 4 5"
			must(t, a.nl.RouteAdd(route(unix.RTPROT_STATIC, 5)))
			must(t, a.nl.RouteAdd(route(proto, 9))) // of a process that was killed
			a.do(line{Do: "config", Vips: []string{four, other, six}, Name: "lab", Route: Route{Table: testTable}, Unfenced: unfenced})
			a.routes(operators)

			a.hold(3, time.Second)
			a.routes(operators, ours(four, 3), ours(other, 3), ours(six, 3))
			if got := a.run("ip", "-6", "address", "show", "lo"); !strings.Contains(got, "2001:db8::10 peer ::1/127") {
				t.Errorf("FRR 10 would never withdraw the route to this address:\n%s", got)
			}
			a.hold(4, time.Second)
			all := []string{operators, ours(four, 4), ours(other, 4), ours(six, 4)}
			a.routes(all...)
			a.run("ip", "route", "delete", "blackhole", four, "table", fmt.Sprint(testTable))
			a.routes(all...)

			// In a transfer the routes stay, and an address that leaves the file takes only its own.
			a.do(line{Do: "want", Want: Desired{Hold: true, Term: 4}, Stand: time.Second})
			if w := a.ask(line{Do: "addresses", Vips: []string{other, six}}); w.Err != "" {
				t.Fatal(w.Err)
			}
			a.routes(operators, ours(other, 4), ours(six, 4))
			if s := a.until("held", func(s State) bool { return s.Held }); s.Readded > 0 || s.Announced > 0 {
				t.Errorf("%d addresses were lost, and %d announced by ARP", s.Readded, s.Announced)
			}

			a.hold(5, time.Second)
			a.routes(operators, ours(other, 5), ours(six, 5))
			a.signal(syscall.SIGSTOP)
			a.routes(operators)
		})
	}
}

// The file has lost two addresses and `announce route` since a process was killed.
func TestOrphanedRoutesAreRemoved(t *testing.T) {
	file := line{Do: "config", Name: "lab", Vips: []string{"10.9.0.100/24"}}
	for name, clean := range map[string]func(*host){
		"start": func(h *host) { h.do(file) },
		"release": func(h *host) {
			h.inside(func() { _, err := RemoveLeftovers(file.config()); must(h.t, err) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			a, running := newLab(t).host(11), addressClaims{}
			a.inside(func() { must(t, running.add([]netip.Addr{netip.MustParseAddr("192.0.2.2")})) })
			defer running.keepOnly(nil)
			for _, route := range []string{
				"192.0.2.1 dev lo proto 112", "blackhole 2001:db8::1 proto 112", "blackhole 10.9.0.100 proto 112",
				"192.0.2.2 dev lo proto 112", "192.0.2.3 dev lo proto 4",
			} {
				a.run("sh", "-c", fmt.Sprintf("ip route add %s scope link metric 16777212 table %d", route, testTable))
			}
			for _, keepaliveds := range []string{"192.0.2.4", "2001:db8::4"} {
				a.run("sh", "-c", fmt.Sprintf("ip route add %s dev eth0 proto 112 table %d", keepaliveds, testTable))
			}
			a.inside(func() { must(t, putMarkedRoute(placement{addr: netip.MustParseAddr("192.0.2.5"), index: 1})) })
			clean(a)
			a.awaitNoDeflection()
			a.routes("192.0.2.2/32 112 16777212", "192.0.2.3/32 4 16777212", "192.0.2.4/32 112 0", "2001:db8::4/128 112 1024")
		})
	}
}

func TestRouteMetrics(t *testing.T) {
	single, anycast := Route{Table: 1}, Route{Table: 1, Anycast: true}
	for _, c := range []struct {
		route Route
		w     Desired
		want  uint32
	}{
		{Route{}, Desired{Answer: true, Term: 1}, 0},
		{single, Desired{Term: 7}, 16777208},
		{single, Desired{Term: 16777214}, 1},
		{single, Desired{Term: 16777215}, 16777215}, // never 0, which means no route
		{anycast, Desired{Answer: true, Term: 7}, 16777215},
		{anycast, Desired{}, 0},
	} {
		if got := c.route.metric(c.w); got != c.want {
			t.Errorf("%+v, %+v: metric %d, want %d", c.route, c.w, got, c.want)
		}
	}
}
