package dns

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"testing"
	"time"

	"pen/internal/config"
	"pen/state"
)

// names answers as a name server would that knows these.
func names(known map[string]string) config.Resolver {
	return func(_ context.Context, host string) ([]netip.Addr, error) {
		if a := known[host]; a != "" {
			return []netip.Addr{netip.MustParseAddr(a)}, nil
		}
		return nil, errors.New("no such host")
	}
}

func planned(t *testing.T, text string, known map[string]string, starting bool) (*config.Plan, error) {
	t.Helper()
	statements, err := config.ParseReader("conf", strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	return config.Planner{Resolve: names(known), Now: time.Now(), AllowUnresolved: starting}.Plan(t.Context(), statements)
}

// A name server that is away is no change of the file: what the state knows of the
// names counts, whatever became of it since, and a name that nobody knows leaves its
// slot empty.
func TestStartWithoutNames(t *testing.T) {
	const file = "listen box.test:80\nserver 0 address a.test port 1\nserver 1 address b.test port 2\nemergency c.test:3\n"
	all := map[string]string{"box.test": "10.0.0.1", "a.test": "10.0.0.2", "b.test": "10.0.0.3", "c.test": "10.0.0.4"}
	if _, err := planned(t, file, nil, false); err == nil {
		t.Fatal("a reload takes names that nobody knows")
	}
	last, err := planned(t, file, all, true)
	if err != nil || len(last.Unresolved) > 0 {
		t.Fatal(err, last)
	}
	// Since then b has moved.
	have, err := last.View.Preview(state.Command{Ops: []state.Op{state.SetServer{
		Service: "default", Index: 1, Fields: state.FieldAddress,
		Server: state.Server{Address: state.Address{Host: "b.test", IP: netip.MustParseAddr("10.0.0.33")}},
	}}})
	if err != nil {
		t.Fatal(err)
	}
	now, err := planned(t, file, nil, true)
	if err != nil || len(now.Unresolved) != 4 {
		t.Fatalf("%v, %d names without an address, want 4", err, len(now.Unresolved))
	}
	want, err := FillAddresses(now.View, last.View, have)
	if err != nil {
		t.Fatal(err)
	}
	if ops := state.Merge(last.View, want, have); len(ops) > 0 {
		t.Errorf("the file has not changed, and yet: %v", ops)
	}

	more, err := planned(t, file+"server 2 address d.test port 4\n", nil, true)
	if err != nil {
		t.Fatal(err)
	}
	if want, err = FillAddresses(more.View, last.View, have); err != nil {
		t.Fatal(err)
	}
	s := want.Service("default").Server(2)
	if s == nil || s.Usable() || s.Host != "d.test" {
		t.Errorf("a name that nobody knows: got %+v", s)
	}
	empty := state.New().View()
	if _, err := FillAddresses(now.View, empty, empty); err == nil || !strings.Contains(err.Error(), "listen box.test:80") {
		t.Errorf("a listener that can be nowhere: got %v", err)
	}
}
