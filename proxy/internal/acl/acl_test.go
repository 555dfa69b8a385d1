package acl

import (
	"fmt"
	"net/netip"
	"testing"

	"pgregory.net/rapid"

	"pen/state"
)

// drawEntry draws entries that meet often: few bits differ.
func drawEntry(t *rapid.T) state.ACLEntry {
	e := state.ACLEntry{Permit: rapid.Bool().Draw(t, "permit")}
	switch rapid.IntRange(-1, 9).Draw(t, "kind") {
	case -1, 0:
		e.Country = rapid.SampledFrom([]string{"SE", "NO", "DE", "FR", "XX"}).Draw(t, "country")
		return e
	case 1: // a mask with holes
		e.Addr = drawAddr(t, false)
		e.Mask = netip.AddrFrom4([4]byte{255, byte(rapid.IntRange(0, 255).Draw(t, "hole")), 0, 3})
	case 2, 3, 4:
		e.Addr = drawAddr(t, true)
		n := rapid.SampledFrom([]int{0, 1, 16, 31, 32, 33, 64, 127, 128}).Draw(t, "len")
		e.Mask = prefixMask(n, 128)
	default:
		e.Addr = drawAddr(t, false)
		e.Mask = prefixMask(rapid.IntRange(0, 32).Draw(t, "len"), 32)
	}
	e.Addr = state.Masked(e.Addr, e.Mask)
	return e
}

func drawAddr(t *rapid.T, six bool) netip.Addr {
	bit := rapid.ByteRange(0, 3)
	if six {
		return netip.AddrFrom16([16]byte{0x20, bit.Draw(t, "a"), 4: bit.Draw(t, "b"), 15: bit.Draw(t, "c")})
	}
	return netip.AddrFrom4([4]byte{10, bit.Draw(t, "a") << 6, bit.Draw(t, "b"), bit.Draw(t, "c")})
}

func prefixMask(n, of int) netip.Addr {
	b := make([]byte, of/8)
	for i := range n {
		b[i/8] |= 0x80 >> (i % 8)
	}
	a, _ := netip.AddrFromSlice(b)
	return a
}

func TestCompiledListsAnswerLikeTheWalk(t *testing.T) {
	world := known(t)
	country := func(a netip.Addr) string { return world.Country(a).String() }
	rapid.Check(t, func(t *rapid.T) {
		v := &state.View{}
		n := state.Numbered(3)
		var compiled *Lists
		// The list grows, so that what is extended is tried like what is new.
		for range rapid.IntRange(1, 3).Draw(t, "steps") {
			more := rapid.SliceOfN(rapid.Custom(drawEntry), 0, 12).Draw(t, "entries")
			if rapid.IntRange(0, 5).Draw(t, "clear") == 0 {
				v.ACL[n.Number].Entries = nil
			}
			v.ACL[n.Number].Entries = append(v.ACL[n.Number].Entries[:len(v.ACL[n.Number].Entries):len(v.ACL[n.Number].Entries)], more...)
			compiled = compiled.Compile(v, world)
			for range 30 {
				a := drawAddr(t, rapid.Bool().Draw(t, "six"))
				if got, want := compiled.Permits(n, a), v.Permits(n, a, country); got != want {
					t.Fatalf("%v: got %v, want %v for\n%v", a, got, want, v.ACL[n.Number].Entries)
				}
			}
		}
	})
}

func TestAListInUseIsNotChangedByItsExtension(t *testing.T) {
	a := netip.MustParseAddr("10.0.0.1")
	v := &state.View{}
	v.ACL[1].Entries = []state.ACLEntry{entryFor(true, "192.168.0.0/16"), entryFor(true, "10.9.0.0/16")}
	var none *Lists
	old := none.Compile(v, nil)
	w := &state.View{}
	w.ACL[1].Entries = append(v.ACL[1].Entries[:2:2], entryFor(true, "10.0.0.0/8"))
	extended := old.Compile(w, nil)
	if old.Permits(state.Numbered(1), a) || !extended.Permits(state.Numbered(1), a) {
		t.Errorf("old %v, extended %v, want false, true", old.Permits(state.Numbered(1), a), extended.Permits(state.Numbered(1), a))
	}
	if extended.numbered[0] != old.numbered[0] {
		t.Error("a list that did not change was compiled again")
	}
}

// TestNamedListsAnswerLikeTheWalk: also one that is not there, and one that grows.
func TestNamedListsAnswerLikeTheWalk(t *testing.T) {
	m := state.New()
	home, office := state.List{Name: "home"}, state.List{Name: "office"}
	var compiled *Lists
	for _, o := range []state.Op{
		state.AppendNamedACL{Name: "office", Entry: state.ACLEntry{Permit: true, Addr: netip.MustParseAddr("10.0.0.0"), Mask: prefixMask(8, 32)}},
		state.AppendNamedACL{Name: "home", Entry: state.ACLEntry{Addr: netip.MustParseAddr("10.1.0.0"), Mask: prefixMask(16, 32)}},
		state.AppendNamedACL{Name: "office", Entry: state.ACLEntry{Permit: true, Addr: netip.MustParseAddr("11.0.0.0"), Mask: prefixMask(8, 32)}},
		state.RemoveNamedACL{Name: "office"},
	} {
		m.Apply(state.Command{Ops: []state.Op{o}})
		compiled = compiled.Compile(m.View(), nil)
		for _, a := range []string{"10.0.0.1", "10.1.0.1", "11.0.0.1"} {
			for _, l := range []state.List{home, office} {
				addr := netip.MustParseAddr(a)
				if got, want := compiled.Permits(l, addr), m.View().Permits(l, addr, nil); got != want {
					t.Errorf("after %v: list %v, %s: got %v, want %v", o, l, a, got, want)
				}
			}
		}
	}
}

func entryFor(permit bool, cidr string) state.ACLEntry {
	p := netip.MustParsePrefix(cidr)
	return state.ACLEntry{Permit: permit, Addr: p.Addr(), Mask: prefixMask(p.Bits(), p.Addr().BitLen())}
}

// listsAfter applies ops to m, and returns the successor of old.
func listsAfter(t *testing.T, m *state.Machine, old *Lists, ops ...state.Op) *Lists {
	t.Helper()
	if err := m.Apply(state.Command{Ops: ops}).Err; err != nil {
		t.Fatal(err)
	}
	return old.Compile(m.View(), nil)
}

// A list of trusted proxies must not trust everybody because it ends with a deny entry.
func TestOnlyAPermitEntryGivesTrust(t *testing.T) {
	lists := listsAfter(t, state.New(), nil,
		state.AppendNamedACL{Name: "cdn", Entry: entryFor(true, "10.0.0.0/8")},
		state.AppendNamedACL{Name: "cdn", Entry: entryFor(false, "11.0.0.0/8")})
	for _, c := range []struct {
		list state.List
		peer string
		want bool
	}{
		{state.List{Name: "cdn"}, "10.0.0.1", true},
		{state.List{Name: "cdn"}, "11.0.0.1", false},
		{state.List{Name: "cdn"}, "12.0.0.1", false},
		{state.List{Name: "missing"}, "10.0.0.1", false},
		{state.Numbered(1), "10.0.0.1", false},
		{state.Numbered(state.ACLs), "10.0.0.1", false},
	} {
		if got := lists.HasPermitEntry(c.list, netip.MustParseAddr(c.peer)); got != c.want {
			t.Errorf("list %v trusts %s: got %t, want %t", c.list, c.peer, got, c.want)
		}
	}
}

// Open connections are judged again only after a change of the entries.
func TestWhichListsDenyUnlistedClients(t *testing.T) {
	office, blocked := entryFor(true, "10.0.2.0/24"), entryFor(false, "240.0.0.0/4")
	for name, c := range map[string]struct {
		entries []state.ACLEntry
		want    bool
	}{
		"empty":              {nil, false},
		"block list":         {[]state.ACLEntry{blocked}, false},
		"opened by entries":  {[]state.ACLEntry{office, blocked, entryFor(true, "0.0.0.0/0"), entryFor(true, "::/0")}, false},
		"allow list":         {[]state.ACLEntry{blocked, office}, true},
		"closed by an entry": {[]state.ACLEntry{office, entryFor(false, "0.0.0.0/0")}, true},
	} {
		var ops []state.Op
		for _, e := range c.entries {
			ops = append(ops, state.AppendACL{List: 1, Entry: e})
		}
		if got := listsAfter(t, state.New(), nil, ops...).DeniesUnlisted(state.Numbered(1)); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestEveryChangeOfAListIsNoticed(t *testing.T) {
	m, entry := state.New(), entryFor(false, "10.0.0.0/8")
	lists := listsAfter(t, m, nil)
	if lists.SameEntries(nil) {
		t.Error("the first lists count as unchanged")
	}
	for _, c := range []struct {
		op   state.Op
		want bool
	}{
		{state.AppendACL{List: 1, Entry: entry}, false},
		{state.AppendNamedACL{Name: "office", Entry: entry}, false},
		{state.AddService{Service: "shop"}, true},
		{state.AppendNamedACL{Name: "office", Entry: entryFor(false, "11.0.0.0/8")}, false},
		{state.RemoveNamedACL{Name: "office"}, false},
	} {
		old := lists
		lists = listsAfter(t, m, old, c.op)
		if got := lists.SameEntries(old); got != c.want {
			t.Errorf("same entries after %v: got %t, want %t", c.op, got, c.want)
		}
	}
}

func TestListNumbersOutsideTheRangeAnswerAsTheOriginal(t *testing.T) {
	var none *Lists
	l := none.Compile(&state.View{}, nil)
	a := netip.MustParseAddr("10.0.0.1")
	for n, want := range map[int]bool{0: true, 9: true, 10: true, 11: false, -1: false} {
		if got := l.Permits(state.Numbered(n), a); got != want {
			t.Errorf("list %d: got %v, want %v", n, got, want)
		}
		if !l.Permits(state.Numbered(n), netip.Addr{}) {
			t.Errorf("list %d denies a client on a Unix socket", n)
		}
	}
}

// BenchmarkPermits: what a look-up costs does not depend on the length of the list,
// whatever it consists of. Clients differ, so that not one path through the tree is
// all that is measured.
func BenchmarkPermits(b *testing.B) {
	world := known(b)
	holes := netip.MustParseAddr("255.255.0.255")
	kinds := []struct {
		name  string
		entry func(i int) state.ACLEntry
	}{
		{"prefixes", func(i int) state.ACLEntry {
			return state.ACLEntry{Addr: netip.AddrFrom4([4]byte{byte(i), byte(i >> 16), byte(i >> 8), 0}), Mask: prefixMask(24, 32)}
		}},
		{"ipv6", func(i int) state.ACLEntry {
			return state.ACLEntry{Addr: netip.AddrFrom16([16]byte{0x20, byte(i), byte(i >> 8), byte(i >> 16)}), Mask: prefixMask(48, 128)}
		}},
		{"masks with holes", func(i int) state.ACLEntry {
			return state.ACLEntry{Addr: netip.AddrFrom4([4]byte{byte(i), byte(i >> 8), 0, byte(i >> 16)}), Mask: holes}
		}},
		{"prefixes and countries", func(i int) state.ACLEntry {
			if i%10 == 3 {
				return state.ACLEntry{Country: string([]byte{'A' + byte(i/10%26), 'A' + byte(i/260%26)})}
			}
			return state.ACLEntry{Addr: netip.AddrFrom4([4]byte{byte(i), byte(i >> 16), byte(i >> 8), 0}), Mask: prefixMask(24, 32)}
		}},
	}
	clients := make([]netip.Addr, 1024)
	for i := range clients {
		clients[i] = netip.AddrFrom4([4]byte{10, byte(i * 7), byte(i * 13), byte(i)})
		if i%4 == 0 {
			clients[i] = netip.AddrFrom16([16]byte{0x20, byte(i), byte(i >> 3), 0, 0, byte(i)})
		}
	}
	for _, kind := range kinds {
		for _, n := range []int{10, 100_000} {
			b.Run(fmt.Sprintf("%s/%d", kind.name, n), func(b *testing.B) {
				v := &state.View{}
				for i := range n {
					v.ACL[0].Entries = append(v.ACL[0].Entries, kind.entry(i))
				}
				var none *Lists
				l := none.Compile(v, world)
				i := 0
				for b.Loop() {
					l.Permits(state.Numbered(0), clients[i&1023])
					i++
				}
			})
		}
	}
}
