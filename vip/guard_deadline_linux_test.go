package vip

import (
	"encoding/json"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// A deadline that only moves on wakes nobody. The guard gets an order, and has to answer, when the
// one before has passed: it may have acted.
func TestDeadlineMovesOnInMemory(t *testing.T) {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_NONBLOCK, 0)
	must(t, err)
	defer unix.Close(pair[0])
	defer unix.Close(pair[1])
	var deadline atomic.Int64
	g := &guardSupervisor{fd: pair[0], shared: &deadline, reported: guardReport{Seq: 1}}
	ordered := func(until int64) *guardOrder {
		t.Helper()
		g.lastReportAt = time.Now()
		g.send(guardOrder{Holder: 1, Deadline: until, Message: []byte("released")})
		if deadline.Load() != until {
			t.Errorf("deadline %d, want %d", deadline.Load(), until)
		}
		b := make([]byte, maxOrder)
		n, err := unix.Read(pair[1], b)
		if errors.Is(err, unix.EAGAIN) {
			return nil
		}
		must(t, err)
		var o guardOrder
		must(t, json.Unmarshal(b[:n], &o))
		return &o
	}
	later := bootTime() + int64(time.Hour)
	if o := ordered(later); o == nil || o.Answer {
		t.Errorf("first order: %+v, want one without a question", o)
	}
	if o := ordered(later + 1); o != nil {
		t.Errorf("a deadline that moved on: %+v, want no order", o)
	}
	g.deadline = bootTime() // as if that was it
	if o := ordered(later + 2); o == nil || !o.Answer {
		t.Errorf("after a deadline: %+v, want an order with a question", o)
	}
	if o := ordered(0); o == nil {
		t.Error("the end of the holding is no order")
	}
}
