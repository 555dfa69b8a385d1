package control

import (
	"net"
	"testing"
)

type fakeStream struct {
	net.Conn
	closed bool
}

func (f *fakeStream) Close() error      { f.closed = true; return nil }
func (f *fakeStream) CloseWrite() error { return nil }

// fill takes all places.
func fill(t *testing.T, c *connLimiter) (all []*connSlot) {
	t.Helper()
	for range MaxPeers {
		p := &connSlot{conn: &fakeStream{}, idle: true}
		if displaced, ok := c.add(p); displaced != nil || !ok {
			t.Fatal("no place before all are taken")
		}
		all = append(all, p)
	}
	return all
}

func TestNewcomerDisplacesTheOldestIdle(t *testing.T) {
	var c connLimiter
	all := fill(t, &c)
	c.pin(all[0])
	c.pin(all[1])
	c.unpin(all[1])
	p := &connSlot{conn: &fakeStream{}}
	displaced, ok := c.add(p)
	if displaced != all[1].conn || !ok {
		t.Errorf("displaced %p, %v, want %p", displaced, ok, all[1].conn)
	}
	if c.pin(all[1]) {
		t.Error("the displaced one may begin to be answered")
	}
	if !c.pin(all[2]) {
		t.Error("another one lost its place")
	}
}

func TestAnsweredPeersAreNotDisplaced(t *testing.T) {
	var c connLimiter
	all := fill(t, &c)
	for _, p := range all {
		c.pin(p)
	}
	p := &connSlot{conn: &fakeStream{}, idle: true}
	if displaced, ok := c.add(p); displaced != nil || ok {
		t.Errorf("got %v, %v", displaced, ok)
	}
	c.remove(all[5])
	if displaced, ok := c.add(p); displaced != nil || !ok {
		t.Errorf("after one left: got %v, %v", displaced, ok)
	}
}

// What has not been asked before the end is not carried out after it.
func TestIdlePeersCanNotAskAfterTheEnd(t *testing.T) {
	var c connLimiter
	all := fill(t, &c)
	c.pin(all[0])
	c.closeIdle()
	if all[0].conn.(*fakeStream).closed || !c.pin(all[0]) {
		t.Error("the reply under way is cut")
	}
	if !all[1].conn.(*fakeStream).closed || c.pin(all[1]) {
		t.Error("an idle peer goes on")
	}
	c.closeAll()
	if !all[0].conn.(*fakeStream).closed {
		t.Error("left open")
	}
}
