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
			{"listen 80", "default 0 100000"},
			{"listen 80 / conn_max 500", "default 500 100000"},
			{"listen 80", "default 0 100000"},
		},
		{
			{old + "listen 80 / conn_max 800 / clients_max 9", "default 800 9"},
			{"listen 80 / conn_max 800 / clients_max 9", "default 800 9"},
			{"listen 80 / clients_max 9", "default 0 9"},
		},
	} {
		machine := newMemory(t)
		f := &fileSettings{state: machine}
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

// TestWeightsOfAFileTakeNobodyOut: each step is a start with another file.
func TestWeightsOfAFileTakeNobodyOut(t *testing.T) {
	const servers = "listen 80 / hash / server 0 address 10.0.0.1 port 80 / server 1 address 10.0.0.2 port 80"
	for _, steps := range [][][2]string{
		{
			{servers, "[0 0]"},
			{servers + " / server 0 weight 2", "[2 1]"},
			{servers + " / server 0 weight 2", "[2 1]"},
			{servers + " / server 0 weight 2 / server 1 weight 0", "[2 0]"},
			{servers + " / server 0 weight 2", "[2 1]"},
			{servers + " / server 1 weight 3", "[1 3]"},
		},
	} {
		machine := newMemory(t)
		f := &fileSettings{state: machine}
		for _, step := range steps {
			text := step[0]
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

// Each step is a start of a node with another file, on what the one before has left.
func TestHashOfAClustersServices(t *testing.T) {
	machine := newMemory(t)
	for _, step := range []struct {
		line string
		want state.Hash
	}{{"", state.HashMachine}, {"hash", state.HashOn}, {"", state.HashMachine}, {"roundrobin", state.HashOff}} {
		plan, err := planned(t, "cluster shop\nlisten 80\n"+step.line+"\n")
		if err != nil {
			t.Fatal(err)
		}
		c, err := (&fileSettings{state: machine}).seed(plan, "start")
		if err := errors.Join(err, machine.Apply(c).Err); err != nil {
			t.Fatal(err)
		}
		if got := machine.View().Services[0].Hash; got != step.want {
			t.Errorf("%q: got %v, want %v", step.line, got, step.want)
		}
	}
}
