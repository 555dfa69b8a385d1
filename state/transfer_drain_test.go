package state

import (
	"bytes"
	"testing"
	"time"
)

func TestTransferDrainIsAnHourUnlessSet(t *testing.T) {
	if got := New().View().Global.TransferDrainTime(); got != time.Hour {
		t.Errorf("a new state has %v, want an hour", got)
	}
	for _, seconds := range []int{0, 7, DefaultTransferDrain, MaxTransferDrain} {
		m := New()
		if r := m.Apply(Command{Ops: []Op{Set{Option: OptTransferDrain, Value: Int(seconds)}}}); r.Err != nil {
			t.Fatal(r.Err)
		}
		var b bytes.Buffer
		if _, err := m.Snapshot().WriteSettings(&b); err != nil {
			t.Fatal(err)
		}
		restored := New()
		if err := restored.Restore(&b); err != nil {
			t.Fatal(err)
		}
		if got, want := restored.View().Global.TransferDrainTime(), time.Duration(seconds)*time.Second; got != want {
			t.Errorf("after a snapshot: got %v, want %v", got, want)
		}
	}
}
