package state

import (
	"bytes"
	"net/netip"
	"slices"
	"testing"
)

func TestBansAreBoundedAndSaved(t *testing.T) {
	ban := func(n int, now Time) Op {
		return SetBan{Ban{netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 0, byte(n >> 8), byte(n)}), 32), Time(100 + n)}, now}
	}
	m, ops := New(), []Op{SetLevel{5}}
	for n := range MaxBans {
		ops = append(ops, ban(n, 1))
	}
	m.Apply(Command{Ops: ops})
	full := m.View()
	if m.Apply(Command{Ops: []Op{ban(MaxBans, 99)}}).Err == nil {
		t.Error("a ban beyond the bound is accepted")
	}
	if err := m.Apply(Command{Ops: []Op{ban(MaxBans, 100)}}).Err; err != nil {
		t.Errorf("a ban that has ended still counts: %v", err)
	}
	var saved bytes.Buffer
	full.WriteSettings(&saved)
	if err := m.Restore(&saved); err != nil || !slices.Equal(m.View().Bans(0), full.Bans(0)) || full.Bans(0)[0].Until != 100 {
		t.Errorf("restored %d of %d bans: %v", len(m.View().Bans(0)), MaxBans, err)
	}
}
