package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"pen/internal/config"
	"pen/internal/node/reload"
	"pen/state"
	"pen/state/standalone"
)

// memory is a state that nobody keeps.
type memory struct{ *standalone.Store }

func newMemory(t *testing.T) memory {
	t.Helper()
	store, err := standalone.Open("", slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return memory{store}
}

func (m memory) Apply(c state.Command) state.Result {
	res, err := m.Propose(context.Background(), c)
	return state.Result{Err: errors.Join(res.Err, err)}
}

// memberOf is a cluster member with that state, as far as fileSettings needs one.
type memberOf struct {
	committer
	state memory
	known bool // it knows the cluster's settings
}

func (m memberOf) usableLevel() state.Level { return m.state.View().Level() }

func (m memberOf) ready() error {
	if m.known {
		return nil
	}
	return errNoLeaderYet
}

// planned is what a file asks for.
func planned(t *testing.T, text string) (*config.Plan, error) {
	t.Helper()
	statements, err := config.ParseReader("conf", strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	return config.Planner{Now: time.Now()}.Plan(t.Context(), statements)
}

// Each step is a start with another file, on what the one before has left.
func TestNewServicesGetWhatTheNodeAllows(t *testing.T) {
	const old = "old program: "
	for _, steps := range [][][2]string{
		{
			{"listen 80", "default 0 100000"},
			{"listen 80", "default 0 100000"},
			{"listen 80 / conn_max 500", "default 500 100000"},
			{"listen 80 / conn_max 500 / clients_max 2048", "default 500 2048"},
			{"listen 80 / conn_max auto / clients_max 2048", "default 0 2048"},
		},
		{
			{old + "listen 80", "default 500 2048"},
			{"listen 80", "default 500 2048"}, // nobody has changed it
			{"listen 80 / service web / listen 81", "default 500 2048, web 0 100000"},
			{"listen 80 / conn_max auto / service web / listen 81 / conn_max 20", "default 0 2048, web 20 100000"},
			{"listen 80 / service web / listen 81", "default 0 2048, web 0 100000"},
		},
		{
			{old + "listen 80 / conn_max 800 / clients_max 9", "default 800 9"},
			{"listen 80 / conn_max 800 / clients_max 9", "default 800 9"},
			{"listen 80 / clients_max 9", "default 0 9"},
		},
	} {
		machine := newMemory(t)
		f := &fileSettings{state: machine, committer: standaloneNode{Store: machine.Store}}
		for _, step := range steps {
			text, aged := strings.CutPrefix(step[0], old)
			plan, err := planned(t, strings.ReplaceAll(text, " / ", "\n")+"\n")
			if err != nil {
				t.Fatal(err)
			}
			if aged {
				plan.DefaultLimits = nil
			}
			c, err := f.seed(plan, "start")
			if err == nil {
				c, err = standaloneNode{Store: machine.Store}.withLevel(c)
			}
			if err != nil {
				t.Fatal(err)
			}
			if res := machine.Apply(c); res.Err != nil {
				t.Fatal(res.Err)
			}
			var got []string
			for _, s := range machine.View().Services {
				got = append(got, fmt.Sprintf("%s %d %d", s.Name, s.ConnMax, s.ClientsMax))
			}
			if got := strings.Join(got, ", "); got != step[1] {
				t.Errorf("%s: %s, want %s", step[0], got, step[1])
			}
			if c, _ = f.seed(plan, ""); reload.ChangeCount(c.Ops) != 0 {
				t.Errorf("%s: the same file is a change: %v", step[0], c.Ops)
			}
		}
	}
}

// A cluster begins at a level that does not know the new limits: they come when it has risen.
func TestAYoungClusterGetsTheLimitsOfNewServices(t *testing.T) {
	machine := newMemory(t)
	f := &fileSettings{state: machine, committer: memberOf{state: machine}}
	plan, err := planned(t, "listen 80\n")
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []int{500, 500, 0} {
		c, err := f.seed(plan, "start")
		if err != nil || state.RequiredLevel(c.Ops) > machine.View().Level() && len(machine.View().Seed) > 0 {
			t.Fatalf("%v, %v", err, c.Ops)
		}
		if res := machine.Apply(c); res.Err != nil {
			t.Fatal(res.Err)
		}
		if got := machine.View().Services[0].ConnMax; got != want {
			t.Errorf("conn_max %d, want %d", got, want)
		}
		if machine.View().Level() == state.NewestLevel {
			f.raising.Store(true)
		}
		machine.Apply(state.Command{Ops: []state.Op{state.SetLevel{Level: state.NewestLevel}}})
	}
}

// TestAYoungClusterGetsTheNamesOfServers: not before all nodes can read them.
func TestAYoungClusterGetsTheNamesOfServers(t *testing.T) {
	machine := newMemory(t)
	f := &fileSettings{state: machine, committer: memberOf{state: machine}}
	plan, err := planned(t, "listen 80\nserver 0 address 10.0.0.1 port 80 name web1\n")
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"", "web1"} {
		c, err := f.seed(plan, "start")
		if err != nil || state.RequiredLevel(c.Ops) > machine.View().Level() {
			t.Fatalf("at level %d: %v, %v", machine.View().Level(), err, c.Ops)
		}
		if res := machine.Apply(c); res.Err != nil {
			t.Fatal(res.Err)
		}
		if got := machine.View().Services[0].Servers[0].Name; got != want {
			t.Errorf("at level %d: name %q, want %q", machine.View().Level(), got, want)
		}
		machine.Apply(state.Command{Ops: []state.Op{state.SetLevel{Level: state.NewestLevel}}})
	}
}

// TestWeightsOfAFileTakeNobodyOut: each step is a start with another file. What an older
// program has left stays.
func TestWeightsOfAFileTakeNobodyOut(t *testing.T) {
	const servers = "listen 80 / hash / server 0 address 10.0.0.1 port 80 / server 1 address 10.0.0.2 port 80"
	for _, steps := range [][][2]string{
		{
			{servers, "[0 0]"},
			{servers + " / server 0 weight 2", "[2 1]"},
			{servers + " / server 0 weight 2", "[2 1]"},
			{servers + " / server 0 weight 2 / server 1 weight 0", "[2 0]"},
			{servers + " / server 1 weight 3", "[1 3]"},
		},
		{
			{"old: " + servers + " / server 0 weight 2", "[2 0]"},
			{servers + " / server 0 weight 2", "[2 0]"},
			{servers + " / server 0 weight 3", "[3 0]"},
		},
	} {
		machine := newMemory(t)
		f := &fileSettings{state: machine, committer: standaloneNode{Store: machine.Store}}
		for _, step := range steps {
			text, aged := strings.CutPrefix(step[0], "old: ")
			plan, err := planned(t, strings.ReplaceAll(text, " / ", "\n")+"\n")
			if err != nil {
				t.Fatal(err)
			}
			c, err := f.seed(plan, "start")
			if err == nil {
				c, err = standaloneNode{Store: machine.Store}.withLevel(c)
			}
			if err != nil {
				t.Fatal(err)
			}
			if aged { // it took the file as it is
				remember, err := reload.SeedOf(plan.View)
				if err != nil {
					t.Fatal(err)
				}
				c.Ops = append(state.Ops(plan.View), remember)
			}
			if res := machine.Apply(c); res.Err != nil {
				t.Fatal(res.Err)
			}
			var got []int
			for _, s := range machine.View().Services[0].Servers {
				got = append(got, s.Weight)
			}
			if fmt.Sprint(got) != step[1] {
				t.Errorf("%s: %v, want %s", step[0], got, step[1])
			}
			if c, _ = f.seed(plan, ""); reload.ChangeCount(c.Ops) != 0 {
				t.Errorf("%s: the same file is a change: %v", step[0], c.Ops)
			}
		}
	}
}

// Each step is a start of a node with another file, on what the one before has left: a new
// cluster has `hash machine` as soon as all nodes know it, and one that runs keeps its own.
func TestHashOfAClustersServices(t *testing.T) {
	const shop = "cluster shop / listen 80"
	for _, steps := range [][]struct {
		level state.Level // raised before
		text  string
		want  string
	}{
		{{1, shop, "on"}, {3, shop, "machine"}, {3, shop + " / service web / listen 81", "machine machine"}, {3, shop + " / hash", "on"}, {3, shop, "on"}},
		{{1, shop + " / hash machine", "on"}, {3, shop + " / hash machine", "machine"}},
		{{1, shop + " / hash", "on"}, {3, shop + " / hash", "on"}},
		{{1, shop + " / roundrobin", "off"}, {3, shop + " / roundrobin", "off"}},
		{{1, "old: " + shop, "on"}, {3, "old: " + shop, "on"}, {3, "old: " + shop + " / service web / listen 81", "on machine"}, {3, "old: " + shop + " / hash machine", "machine"}},
	} {
		machine := newMemory(t)
		for _, step := range steps {
			text, old := strings.CutPrefix(step.text, "old: ")
			f := &fileSettings{state: machine, committer: memberOf{state: machine, known: old}}
			f.raising.Store(!old && step.level > machine.View().Level())
			machine.Apply(state.Command{Ops: []state.Op{state.SetLevel{Level: step.level}}})
			plan, err := planned(t, strings.ReplaceAll(text, " / ", "\n")+"\n")
			if err != nil {
				t.Fatal(err)
			}
			c, err := f.seed(plan, "start")
			if err != nil || state.RequiredLevel(c.Ops) > step.level {
				t.Fatalf("%+v: %v, %v", step, err, c.Ops)
			}
			if res := machine.Apply(c); res.Err != nil {
				t.Fatal(res.Err)
			}
			var got []string
			for _, s := range machine.View().Services {
				got = append(got, map[state.Hash]string{state.HashOff: "off", state.HashOn: "on", state.HashMachine: "machine"}[s.Hash])
			}
			if got := strings.Join(got, " "); got != step.want {
				t.Errorf("%+v: got %s", step, got)
			}
			if c, _ = f.seed(plan, ""); reload.ChangeCount(c.Ops) != 0 {
				t.Errorf("%+v: the same file is a change: %v", step, c.Ops)
			}
		}
	}
}
