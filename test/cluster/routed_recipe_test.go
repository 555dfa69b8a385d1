//go:build linux

package cluster

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"pen/deploy/routing"
	"pen/test/lib/lab"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// trackLinesOf returns the tracking lines of a section of the manual, adapted to the lab's paths.
func trackLinesOf(t *testing.T, heading string) []string {
	t.Helper()
	page, err := os.ReadFile("../../docs/networks.md")
	must(t, err)
	_, section, _ := strings.Cut(string(page), "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	script := rig.WriteFile(t, rig.Dir(t), "bgp-session", routing.BGPSession)
	section = strings.ReplaceAll(section, "/usr/share/pen/routing/bgp-session bird", "/bin/sh "+script+" bird -s bird.ctl")
	lines := regexp.MustCompile(`(?m)^track[ _].*`).FindAllString(section, -1)
	if len(lines) == 0 {
		t.Fatalf("the section %q has no track line", heading)
	}
	return lines
}

func TestRoutedRecipesServeIPv4WithoutIPv6Sessions(t *testing.T) {
	t.Parallel()
	for keyword, heading := range map[string]string{"vip": "Routed networks with BGP", "anycast": "Anycast"} {
		t.Run(keyword, func(t *testing.T) {
			s := beginRoutedOf(t, 1, bird, 0, keyword, trackLinesOf(t, heading)...)
			n := s.servedBesides(t, nil)
			// After a restart, no result of a check is older than the fault.
			s.retire(t, n)
			s.routesTo(t)
			_, err := n.Run(t.Context(), "sh", "-c", "PATH=$0:$PATH birdc -s bird.ctl disable uplink6", lab.RoutingPath())
			must(t, err)
			must(t, s.Start(n))
			poll.Expect(t, 30*time.Second, func() bool {
				_, _, err = s.FetchAt(lab.VIP, 0)
				return err == nil
			}, func() string { return fmt.Sprintf("IPv4 is not served: %v", err) })
		})
	}
}
