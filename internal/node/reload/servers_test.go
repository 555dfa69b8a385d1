package reload

import (
	"bytes"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"pen/internal/config"
	"pen/state"
)

// do carries out a control command.
func (n *node) do(line string) {
	n.t.Helper()
	s, reply := config.ParseControl(line)
	if reply != nil {
		n.t.Fatalf("%s: %+v", line, reply)
	}
	ops, err := config.Planner{View: n.machine.View()}.Ops(n.t.Context(), s)
	n.must(err)
	n.apply(ops...)
}

// reload returns the operations that it has applied, through their encoding.
func (n *node) reload(text string) []state.Op {
	n.t.Helper()
	in := n.input(text)
	ops, err := Ops(n.t.Context(), in)
	n.must(err)
	b, err := state.Command{Ops: ops}.Append(nil)
	n.must(err)
	n.must(n.machine.ApplyBytes(b).Err)
	return ops
}

// modelServer is a server as an operator thinks of it.
type modelServer struct {
	name            string
	port            int // unique, and never used again
	number          int // as written; state.None: left to pen
	maint, disabled bool

	running           bool
	slot, shownNumber int
}

func fileOf(servers []*modelServer) string {
	var b strings.Builder
	for _, v := range servers {
		switch {
		case v.number == state.None:
			fmt.Fprintf(&b, "server %s 10.0.0.1:%d\n", v.name, v.port)
		case v.name == "":
			fmt.Fprintf(&b, "server %d address 10.0.0.1 port %d\n", v.number, v.port)
		default:
			fmt.Fprintf(&b, "server %d address 10.0.0.1 port %d name %s\n", v.number, v.port, v.name)
		}
	}
	return b.String()
}

// editAtRandom removes, changes, adds, reorders and renumbers lines.
func editAtRandom(t *rapid.T, before []*modelServer, next func() int) (after []*modelServer) {
	numbers := rapid.Permutation([]int{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11}).Draw(t, "numbers")
	var freed []int
	for _, v := range before {
		switch edit := rapid.IntRange(0, 5).Draw(t, "edit"); {
		case edit == 1:
			freed = append(freed, v.shownNumber)
			continue
		case edit == 2 && v.name != "":
			v.port = next()
		case edit == 3:
			v.name = fmt.Sprint("web", next())
		}
		after = append(after, v)
	}
	for range rapid.IntRange(0, min(2, 6-len(after))).Draw(t, "added") {
		v := &modelServer{port: next()}
		if rapid.Bool().Draw(t, "named") {
			v.name = fmt.Sprint("web", v.port)
		}
		after = append(after, v)
	}
	after = rapid.Permutation(after).Draw(t, "order")
	for _, v := range after {
		if v.number = state.None; v.name == "" || rapid.Bool().Draw(t, "numbered") {
			// A new line with the number of a removed one may stand for that server.
			i := slices.IndexFunc(numbers, func(n int) bool { return v.running || !slices.Contains(freed, n) })
			v.number = numbers[i]
			numbers = slices.Delete(numbers, i, i+1)
		}
	}
	return after
}

// Clients, connections and cookies belong to the slot, see TestRenumberedServers in test/process.
func TestServersKeepTheirIdentityInRandomEdits(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		n, serial := started(t, config.Local{DataDir: rapid.SampledFrom([]string{"", "data"}).Draw(r, "data_dir")}, ""), 0
		var servers []*modelServer
		for range 6 {
			servers = editAtRandom(r, servers, func() int { serial++; return serial })
			text := fileOf(servers)
			r.Log(text, n.reload(text))
			s := n.machine.View().Service("")
			if len(s.Slots()) != len(servers) {
				r.Fatalf("got %d servers, want %d", len(s.Slots()), len(servers))
			}
			for _, v := range servers {
				claimed := slices.ContainsFunc(servers, func(o *modelServer) bool { return o.number == v.shownNumber })
				v.check(r, s, claimed)
				switch rapid.IntRange(0, 4).Draw(r, "command") {
				case 1:
					v.maint = true
					n.do(fmt.Sprintf("server %d state maint", v.shownNumber))
				case 2:
					v.disabled = true
					n.do(fmt.Sprintf("server %d disable", v.shownNumber))
				}
			}
			n.restart()
			if again := n.reload(text); len(again) > 0 {
				r.Fatalf("the same file again: %v", again)
			}
			file, err := LastFileSettings(n.machine.View())
			n.must(err)
			reverted, err := n.machine.View().Preview(state.Command{Ops: state.Merge(n.machine.View(), file, n.machine.View())})
			n.must(err)
			if d := config.Differences(file, reverted); len(d) > 0 || !slices.Equal(reverted.Service("").Slots(), s.Slots()) {
				r.Fatalf("after a revert: %v in the slots %v", d, reverted.Service("").Slots())
			}
		}
	})
}

// check compares v with its server in s, and notes where that is.
func (v *modelServer) check(t *rapid.T, s *state.Service, numberClaimed bool) {
	slot := slices.IndexFunc(s.Servers, func(o state.Server) bool { return int(o.Port) == v.port })
	if slot < 0 {
		t.Fatalf("%+v is missing", v)
	}
	switch got, number := s.Servers[slot], s.Numbers.Of(slot); {
	case got.Name != v.name, (got.State == state.Maint) != v.maint, (got.OutUntil != 0) != v.disabled:
		t.Fatalf("%+v has the name %q, state %v, out until %d", v, got.Name, got.State, got.OutUntil)
	case v.number != state.None && number != v.number, v.number == state.None && v.running && !numberClaimed && number != v.shownNumber:
		t.Fatalf("%+v has the number %d", v, number)
	case v.running && slot != v.slot:
		t.Fatalf("%+v has moved to slot %d", v, slot)
	}
	v.running, v.slot, v.shownNumber = true, slot, s.Numbers.Of(slot)
}

// restart replaces the state by its snapshot.
func (n *node) restart() {
	snapshot, b := n.machine.Snapshot(), new(bytes.Buffer)
	defer snapshot.Release()
	_, err := snapshot.WriteTo(b)
	n.must(err)
	n.machine = state.New()
	n.must(n.machine.Restore(b))
}

func TestServersAtAReload(t *testing.T) {
	lines := strings.NewReplacer("; ", "\n", "@", "10.0.0.1:").Replace
	for _, c := range []struct{ name, before, commands, after, want string }{
		{"by number", "server 0 @1", "server 0 state maint", "server 0 @2", "0 :2 maint"},
		{"two names are two servers", "server 0 @1 name a", "server a state maint", "server 0 @2 name b", "0 b:2"},
		{"the name counts before the address", "server a @1; server b @2", "server a state maint", "server a @2; server b @1", "0 a:2 maint, 1 b:1"},
		{"one address twice", "server 0 @1; server 1 @1", "server 1 state maint", "server 1 @1", "1 :1 maint"},
		{"an added server stays", "server a @1", "server x @9", "server b @2; server a @1", "0 a:1, 1 x:9, 2 b:2"},
		{"and gives up its number", "server 0 @1", "server x @9", "server 1 @1", "1 :1, 2 x:9"},
		{"the file adopts it", "server a @1", "server x @9; server x state drain", "server x @9; server a @1", "0 a:1, 1 x:9 drain"},
		{"it is not taken for a removed one", "server a @1; server b @2", "no server a; server x @9", "server b @2", "1 b:2, 2 x:9"},
		{"a removed one stays so", "server 0 @1; server 1 @2", "no server 0", "server 0 @2; server 1 @1", "0 :2"},
		{"a changed address stays", "server 0 @1; server 1 @2", "server 1 port 9", "server 0 @2", "0 :9"},
		{"a swap stays", "server 0 @1; server 1 @2", "server 0 port 2; server 1 port 1", "server 0 @1; server 1 @2", "0 :2, 1 :1"},
		{"the file repeats a swap", "server 0 @1; server 1 @2", "server 0 port 2; server 1 port 1", "server 0 @2; server 1 @1", "0 :2, 1 :1"},
		{"the file completes a swap", "server 0 @1; server 1 @2", "server 0 port 2", "server 0 @2; server 1 @1", "0 :2, 1 :1"},
		{"the file repeats a move", "server 0 @1", "no server 0; server 1 @1", "server 1 @1", "1 :1"},
		{"a replaced address returns", "server 0 @1", "server 0 port 2", "server 0 @2; server 1 @1", "0 :2, 1 :1"},
		{"a swapped server is removed", "server 0 @1; server 1 @2", "server 0 port 2; server 1 port 1", "server 0 @1", "0 :1"},
		{"weight 0 stays with its line", "hash; server a @1 weight 2", "", "hash; server b @2 weight 0; server c @3; server a @1 weight 2", "0 a:1*2, 1 b:2, 2 c:3*1"},
		{"a range stays", "server a @1; discover d.test:7", "", "discover e.test; server b @2; discover d.test:7", "1 :7, 101 b:2, d.test 1-100, e.test 102-201"},
		{"a written range grows", "discover d.test:7 slots 1-2", "", "discover d.test:7", "1 :7, d.test 1-100"},
		{"a range takes a slot", "server 0 @1", "server 0 state maint", "discover d.test:7 slots 0-1; server 2 @1", "2 :1 maint, d.test 0-1"},
		{"across a range", "server 0 @1; discover d.test:7 slots 1-2", "", "server 3 @1; discover d.test:7 slots 1-2", "1 :7, 3 :1, d.test 1-2"},
	} {
		t.Run(c.name, func(t *testing.T) {
			n := started(t, config.Local{DataDir: "data"}, lines(c.before))
			n.apply(state.SetTarget{Discovery: "d.test", Slot: 1, IP: netip.IPv6Loopback(), Port: 7})
			for command := range strings.Lines(lines(c.commands)) {
				n.do(command)
			}
			n.reload(lines(c.after))
			n.restart()
			s, brief := n.machine.View().Service(""), strings.NewReplacer("*0", "", " ready", "")
			var got []string
			for _, slot := range s.Slots() {
				v := s.Servers[slot]
				got = append(got, brief.Replace(fmt.Sprintf("%d %s:%d*%d %v", s.Numbers.Of(slot), v.Name, v.Port, v.Weight, v.State)))
			}
			for _, d := range s.Discoveries.Sorted() {
				got = append(got, fmt.Sprintf("%s %d-%d", d.Name, d.First, d.Last))
			}
			if got := strings.Join(got, ", "); got != c.want {
				t.Errorf("got %s, want %s", got, c.want)
			}
			if again := n.reload(lines(c.after)); len(again) > 0 {
				t.Errorf("the same file again: %v", again)
			}
		})
	}
}

// A restore leaves the seed as it is, with the numbers that another cluster has assigned.
func TestAReloadAfterARestoreRemovesTheRightServer(t *testing.T) {
	const a, b = "server a 10.0.0.1:1\n", "server b 10.0.0.1:2\n"
	n, backup := started(t, config.Local{DataDir: "data"}, a+b), started(t, config.Local{}, b+a)
	n.apply(state.Diff(n.machine.View(), backup.machine.View())...)
	n.reload(b)
	if got := n.machine.View().Service("").Servers; len(got) != 1 || got[0].Name != "b" {
		t.Errorf("got %+v, want only b", got)
	}
}
