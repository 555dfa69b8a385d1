package cluster

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"pen/cluster/internal/transport"
	"pen/state"
)

// What a holder has decided about its clients is committed a moment later. Where that can not
// be, as its disk takes nothing, or where there is no time for it, the decisions go with the
// word that the address is free, and the next holder takes them over before it serves.

// Bounds of what is handed over.
const (
	unsavedMax = 1 << 20          // bytes
	unsavedAge = 10 * time.Second // after that who was to have it does not serve
)

// unsavedClients is what other nodes have handed over last, and what this one would.
type unsavedClients struct {
	own func() state.Command // of this node; nil: it has none
	log *slog.Logger

	mu      sync.Mutex
	command state.Command // no operations: nothing
	at      time.Time
}

// encode is what this node hands over; nil: nothing.
func (u *unsavedClients) encode() []byte {
	if u == nil || u.own == nil {
		return nil
	}
	c := u.own()
	if len(c.Ops) == 0 {
		return nil
	}
	b, err := c.Append(nil)
	if err == nil && len(b) > unsavedMax {
		err = fmt.Errorf("%d bytes are more than %d", len(b), unsavedMax)
	}
	if err != nil {
		u.log.Warn("the latest clients are not handed over", "err", err)
		return nil
	}
	return b
}

// receive keeps what the one who has let the address go hands over. It may say the same
// twice, and more the second time.
func (u *unsavedClients) receive(from transport.Hello, b []byte) {
	if u == nil || len(b) == 0 {
		return
	}
	c, err := state.Command{}, errors.New("too long")
	if len(b) <= unsavedMax {
		c, err = state.Decode(b)
	}
	if err == nil && !c.OnlyVisits() {
		err = errors.New("there is more in it than clients")
	}
	if err != nil {
		u.log.Warn("invalid list of clients of the holder before", "member", from.Name, "id", from.Node, "err", err)
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.command, u.at = c, time.Now()
}

// consume returns what was handed over lately, once.
func (u *unsavedClients) consume() state.Command {
	u.mu.Lock()
	defer u.mu.Unlock()
	c := u.command
	if u.command = (state.Command{}); time.Since(u.at) > unsavedAge {
		return state.Command{}
	}
	return c
}

// ConsumeUnsaved returns what Config.Unsaved has said on the node that held the address before this
// one, as far as it could still say so. It has no operations if there is nothing, or if it was
// returned already.
func (n *Node) ConsumeUnsaved() state.Command { return n.unsaved.consume() }
