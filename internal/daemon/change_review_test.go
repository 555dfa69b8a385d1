package daemon

import (
	"net/netip"
	"testing"

	"pen/internal/node/review"
	"pen/state"
)

func TestOnlyACommandMakesAChangeOutdated(t *testing.T) {
	address := state.Address{Host: "web.test", IP: netip.MustParseAddr("10.0.0.1")}
	apply := func(v *state.View, op state.Op) *state.View {
		after, err := v.Preview(state.Command{Ops: []state.Op{op}})
		if err != nil {
			t.Fatal(err)
		}
		return after
	}
	setPort := func(slot int, port uint16) state.Op {
		server := state.Server{Address: address, Port: port}
		return state.SetServer{Index: slot, Fields: state.FieldAddress | state.FieldPort, Server: server}
	}
	before := apply(state.New().View(), setPort(0, 80))
	for name, row := range map[string]struct {
		meanwhile state.Op
		refused   bool
	}{
		"a lookup":                     {state.UpdateServerIP{Service: state.DefaultService, Was: address, To: address.IP.Next()}, false},
		"a command for that server":    {setPort(0, 81), true},
		"a command for another server": {setPort(1, 81), false},
	} {
		ctx := review.Begin(t.Context(), false)
		objectToOverwriting(review.Of(ctx), before, apply(before, row.meanwhile), []state.Op{setPort(0, 82)})
		if _, err := review.Of(ctx).Conclude(ctx); (err != nil) != row.refused {
			t.Errorf("%s: got %v, want a refusal: %t", name, err, row.refused)
		}
	}
}
