package balance

import (
	"fmt"
	"net/netip"
	"testing"

	"pen/state"
)

// tableShares counts who gets whom of the table's clients.
func tableShares(t *Table, port uint16) map[int]int {
	all := map[int]int{}
	for i := range 20_000 {
		all[t.Server(netip.AddrFrom4([4]byte{10, 1, byte(i >> 8), byte(i)}), port)]++
	}
	return all
}

func TestTableGivesEachItsShare(t *testing.T) {
	servers := []TableServer{{Key: 1, Weight: 1, Available: true}, {Key: 2, Weight: 2, Available: true}, {Key: 3, Weight: 1, Available: true}, {Key: 4, Weight: 9}}
	for _, compat := range []bool{false, true} {
		table := NewTable(servers, compat, nil)
		for _, port := range []uint16{0, 4711} {
			got := tableShares(table, port)
			for i, want := range []int{5000, 10_000, 5000, 0} {
				if got[i] < want*9/10 || got[i] > want*11/10 {
					t.Errorf("compat %v, port %d: shares %v, want a quarter, half, a quarter and none", compat, port, got)
					break
				}
			}
		}
		client := netip.MustParseAddr("10.1.2.3")
		if got := table.ServerAmong(client, 0, func(i int) bool { return i == 2 }); got != 2 {
			t.Errorf("compat %v: got %d, want the one that is left", compat, got)
		}
	}
	if got := fmt.Sprint(tableShares(NewTable([]TableServer{{Key: 1, Weight: 1}}, true, nil), 0)); got != fmt.Sprint(map[int]int{state.None: 20_000}) {
		t.Errorf("without a server: got %v", got)
	}
}
