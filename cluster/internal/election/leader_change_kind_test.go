package election

import "testing"

// The texts are literals, because the previous release sends them and decides by them.
func TestReleasedReasonsKeepTheirTextsAndKinds(t *testing.T) {
	const detour = "transfer: the leader does not reach a possible holder"
	for _, c := range []struct {
		released string
		current  string // what this version sends in that case; empty: not built here
		kind     ChangeKind
		transfer bool
	}{
		{"", "", KindNone, false},
		{"start", ChangeStart, KindStart, false},
		{"silent", ChangeTimeout, KindTimeout, false},
		{"process gone", ChangeDead, KindDead, false},
		{"released by the holder", ChangeReleased, KindReleased, false},
		{"crash: released by the guard", ChangeGuard, KindGuard, false},
		{"raft's own timer", ChangeRaftTimer, KindRaftTimer, false},
		{"fallback: without a quorum", ChangeFallback, KindFallback, false},
		{"transfer", TransferReason(""), KindPlainTransfer, true},
		{"transfer: drained", TransferReason(CauseDrained), KindDrainTransfer, true},
		{detour, TransferReason(CauseDetour), KindDetourTransfer, true},
		{"transfer: stopping", TransferReason("stopping"), KindOtherTransfer, true},
		{"transfer: witness; previous holder: silent", "", KindOtherTransfer, true},
		{"transfer: witness; previous holder: transfer", "", KindOtherTransfer, true},
		{"transfer: witness; previous holder: transfer: drained", "", KindDrainTransfer, true},
		{"transfer: witness; previous holder: " + detour, "", KindDetourTransfer, true},
		{"a later version has drained", "", KindUnknown, false},
	} {
		if c.current != "" && c.current != c.released {
			t.Errorf("got the reason %q, want the released text %q", c.current, c.released)
		}
		if got := KindOf(c.released); got != c.kind {
			t.Errorf("%q: got kind %d, want %d", c.released, got, c.kind)
		}
		if got := KindOf(c.released).IsTransfer(); got != c.transfer {
			t.Errorf("%q is a transfer: got %t, want %t", c.released, got, c.transfer)
		}
	}
}
