package config

import (
	"strings"
	"testing"
)

// TestCheckReach: who is told that no other node can try the servers.
func TestCheckReach(t *testing.T) {
	const what = ": no other node can try these servers as the holder does, so a holder that is cut off from them keeps the address"
	alone := strings.Replace(shop, "10.0.0.12 10.0.0.13", "10.0.0.12:witness 10.0.0.13:witness", 1)
	for _, c := range []struct{ conf, want string }{
		{shop + goodConf, ""},
		{shop + goodConf + "source 10.0.0.10\n", "pen.conf:7:1: warning: source" + what},
		{shop + goodConf + "transparent\n", "pen.conf:7:1: warning: transparent" + what},
		{shop + "service web\n" + goodConf + "source 10.0.0.10\n", "pen.conf:8:1: warning: service web: source" + what},
		{alone + goodConf + "source 10.0.0.10\n", ""},
		{goodConf + "source 10.0.0.10\n", ""},
	} {
		got := ""
		for _, f := range checked(t, c.conf) {
			if strings.Contains(f.What, what) {
				got = f.String()
			}
		}
		if got != c.want {
			t.Errorf("%s\ngot  %q\nwant %q", c.conf, got, c.want)
		}
	}
}
