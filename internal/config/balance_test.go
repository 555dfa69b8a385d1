package config

import "testing"

func TestBalanceAndStickyOverrideAllSwitches(t *testing.T) {
	for _, before := range []string{"", "prio\nweight\nleastconn\nhash compat\nroundrobin\ncookie old\n", "weighted_roundrobin\n"} {
		for method, switches := range map[string]string{
			"roundrobin": "", "weighted_roundrobin": "weighted_roundrobin sticky", "leastconn": "leastconn",
			"weight": "weight", "prio": "prio", "hash": "hash", "hash machine": "hash machine",
		} {
			for mode, more := range map[string]string{"address": "", "off": "roundrobin", "cookie a": "cookie a"} {
				of := func(text string) (reply [2]string, all any) {
					s := plan(t, read(t, text)).View.Service("").Settings
					return [2]string{balanceOf(&s), stickyOf(&s)}, s
				}
				balance, sticky := "balance "+method+"\n", "sticky "+mode+"\n"
				_, want := of(switches + "\n" + more)
				old, _ := of(before)
				for text, reply := range map[string][2]string{
					balance + sticky: {method, mode}, sticky + balance: {method, mode}, balance: {method, old[1]}, sticky: {old[0], mode},
				} {
					if got, all := of(before + text); got != reply || text != balance && text != sticky && all != want {
						t.Errorf("%q: got %q, want %q and the settings of %q", before+text, got, reply, switches+" "+more)
					}
				}
			}
		}
	}
}
