package state

import "testing"

func TestEveryOptionHasEnginesAndAKnownLevel(t *testing.T) {
	for _, o := range Options() {
		if r := options[o]; r.level > NewestLevel || r.engines == 0 {
			t.Errorf("%v: level %d, engines %03b", o, r.level, r.engines)
		}
	}
}

func TestEngineOfAService(t *testing.T) {
	for _, c := range []struct {
		settings Settings
		want     Engine
	}{
		{Settings{}, EngineStreams},
		{Settings{Protocol: UDP}, EngineDatagrams},
		{Settings{DirectLink: "eth0"}, EngineDirect},
		{Settings{DirectLink: "auto", Protocol: UDP}, EngineDirect},
	} {
		if got := c.settings.Engine(); got != c.want {
			t.Errorf("protocol %d, dsr_if %q: got engine %d, want %d", c.settings.Protocol, c.settings.DirectLink, got, c.want)
		}
	}
}
