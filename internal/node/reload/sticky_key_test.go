package reload

import (
	"testing"

	"pen/internal/config"
	"pen/state"
)

func TestANewStickyLineReplacesTheKeyOfACommand(t *testing.T) {
	for line, want := range map[string]string{"sticky address": "", "timeout 9": "query room"} {
		n := started(t, config.Local{}, "http")
		n.apply(state.Set{Option: state.OptStickyKey, Value: state.Text("query room")})
		last, in := n.input("http").Plan, n.input("http\n"+line)
		in.NewLines = NewLines(last, in.Plan)
		ops, err := in.Merge(in.Plan)
		n.must(err)
		n.apply(ops...)
		if got := n.machine.View().Service("").StickyKey().String(); got != want {
			t.Errorf("%s: got the key %q, want %q", line, got, want)
		}
	}
}
