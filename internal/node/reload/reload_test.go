package reload

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"pen/internal/config"
	"pen/state"
)

// node is a state with the command line and file of its process.
type node struct {
	t       *testing.T
	machine *state.Machine
	line    *config.CommandLine
	local   config.Local
}

func (n *node) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *node) apply(ops ...state.Op) {
	n.t.Helper()
	n.must(n.machine.Apply(state.Command{Ops: ops}).Err)
}

// input returns the Input of a reload of that text.
func (n *node) input(text string) Input {
	n.t.Helper()
	n.must(os.WriteFile(n.line.Local.File, []byte(text+"\n"), 0o600))
	in := Input{
		View: n.machine.View(), Local: n.local, Line: n.line,
		Planner: config.Planner{View: state.New().View(), Local: n.line.Local},
		Check:   func(*config.Plan, []config.Statement) error { return nil },
	}
	var err error
	in.Statements, err = config.ParseFile(n.line.Local.File)
	n.must(err)
	in.Complete, err = n.line.WithSavedDefaults(in.Statements, in.View, n.local.Clustered())
	n.must(err)
	in.Plan, err = in.Planner.Plan(n.t.Context(), n.line.With(in.Statements))
	n.must(err)
	return in
}

// started returns a node that has started with that text.
func started(t *testing.T, local config.Local, text string) *node {
	t.Helper()
	n := &node{t: t, machine: state.New(), local: local}
	var err error
	n.line, err = config.ParseArgs([]string{"-F", filepath.Join(t.TempDir(), "pen.conf")})
	n.must(err)
	n.apply(state.SetLevel{Level: state.NewestLevel})
	in := n.input(text)
	ops, err := in.Merge(in.Plan)
	n.must(err)
	n.apply(ops...)
	return n
}

// documented returns the rows of the table in the comment of Ops, without its head.
func documented(t *testing.T) (rows [][]string) {
	source, err := os.ReadFile("reload.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, row := range regexp.MustCompile(`(?m)^//\t([a-] .*|- .*)$`).FindAllStringSubmatch(string(source), -1) {
		rows = append(rows, strings.Fields(row[1]))
	}
	if len(rows) != 5 {
		t.Fatalf("the table has the rows %q, want five", rows)
	}
	return rows
}

func TestTheTableOfOps(t *testing.T) {
	const merged, classic, saved = 3, 4, 5 // the columns
	timeout := map[string]int{"a": 7, "b": 8, "c": 9, "default": state.Defaults().Timeout}
	withDisk, member := config.Local{DataDir: "data"}, config.Local{Cluster: "shop"}
	for _, mode := range []struct {
		name   string
		local  config.Local
		head   string
		column int
	}{
		{"with data_dir", withDisk, "", merged},
		{"in a cluster", member, "", merged},
		{"in a cluster, saved", member, savedHead, merged},
		{"classic", config.Local{}, "", classic},
		{"saved", withDisk, savedHead, saved},
		{"classic, saved", config.Local{}, savedHead, saved},
	} {
		file := func(cell string) string {
			if cell == "-" {
				return mode.head + "listen 80"
			}
			return fmt.Sprint(mode.head, "listen 80\ntimeout ", timeout[cell])
		}
		for _, row := range documented(t) {
			n := started(t, mode.local, file(row[0]))
			n.apply(state.Set{Option: state.OptTimeout, Value: state.Int(timeout[row[2]])})
			for _, round := range []string{"first", "second"} {
				before := n.machine.View()
				ops, err := Ops(t.Context(), n.input(file(row[1])))
				n.must(err)
				n.apply(ops...)
				if got, want := n.machine.View().Service("").Timeout, timeout[row[mode.column]]; got != want {
					t.Errorf("%s, %q, the %s reload: timeout %d, want %d", mode.name, row[:3], round, got, want)
				}
				if changes := state.Diff(before, n.machine.View()); round == "second" && len(changes) > 0 {
					t.Errorf("%s, %q: the second reload changes %v", mode.name, row[:3], changes)
				}
			}
		}
	}
}

func TestARefusedFileChangesNothing(t *testing.T) {
	in, refusal := started(t, config.Local{}, "timeout 7").input("timeout 9"), errors.New("no")
	in.Check = func(p *config.Plan, _ []config.Statement) error {
		if got := p.View.Service("").Timeout; got != 9 {
			t.Errorf("the check sees timeout %d, want 9", got)
		}
		return refusal
	}
	if ops, err := Ops(t.Context(), in); len(ops) > 0 || !errors.Is(err, refusal) {
		t.Errorf("got %v, %v, want only the check's error", ops, err)
	}
}

func TestAClustersDefaultMethodDoesNotUndoACommand(t *testing.T) {
	for _, tt := range []struct {
		last, now         string
		command, wantHash bool
	}{
		{"", "cluster shop", true, false},
		{"", "cluster shop", false, true},
		{"", "cluster shop\nbalance hash", true, true},
		{"cluster shop\nbalance roundrobin", "cluster shop", true, true},
	} {
		n := started(t, config.Local{DataDir: "data"}, tt.last+"\nlisten 80")
		n.apply(state.Set{Option: state.OptLeastConn, Value: state.Bool(tt.command)})
		in := n.input(tt.now + "\nlisten 80")
		if tt.last == "" {
			in.LastImpliedHash = []string{state.DefaultService}
		}
		ops, err := in.Merge(in.Plan)
		n.must(err)
		n.apply(ops...)
		if s := n.machine.View().Service(""); s.LeastConn == tt.wantHash || (s.Hash != state.HashOff) != tt.wantHash {
			t.Errorf("%+v: got leastconn %t and hash %v", tt, s.LeastConn, s.Hash)
		}
	}
}

// savedHead is the first line of a file that `write` has saved.
const savedHead = "# Generated by pen \n"
