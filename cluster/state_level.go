package cluster

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"pen/cluster/internal/storage"
	"pen/cluster/internal/transport"
	"pen/state"
)

// The state's level rises when every member, and every listed node, was heard
// lately and says that it knows the new one: a node that is away may come back
// with an older program. It waits for a day after that, see state_level_delay.go, or until
// an operator says so. From then on a program that does not know it is refused
// at the handshake, and at its own start by its metadata.

// peerVersion is a node that has a say in the level.
type peerVersion struct {
	name  string
	heard bool
	knows state.Level
	at    netip.AddrPort
}

// commonLevel is the level that all know, newest at the most, and who keeps it
// from being that.
func commonLevel(all []peerVersion, newest state.Level) (level state.Level, waits []string) {
	level = newest
	for _, k := range all {
		switch {
		case !k.heard:
			level = 1
			waits = append(waits, k.name+" is not heard of")
		case k.knows < newest:
			level = min(level, max(k.knows, 1))
			waits = append(waits, fmt.Sprintf("%s knows up to %d", k.name, max(k.knows, 1)))
		}
	}
	return level, waits
}

// disambiguate adds the address to names that more than one has.
func disambiguate(all []peerVersion, self string) []peerVersion {
	count := map[string]int{self: 1}
	for _, k := range all {
		count[k.name]++
	}
	for i, k := range all {
		if at := k.at.String(); count[k.name] > 1 && k.name != at {
			all[i].name += " (" + at + ")"
		}
	}
	return all
}

// peerVersions are the other members and listed nodes.
func (n *raftNode) peerVersions() (all []peerVersion) {
	n.mu.Lock()
	defer n.mu.Unlock()
	var seen []netip.AddrPort
	add := func(h peerReport, at netip.AddrPort) {
		seen = append(seen, at)
		all = append(all, peerVersion{
			name:  cmp.Or(h.hello.Name, at.String()),
			heard: n.isAlive(h), knows: state.Level(h.hello.StateVersion), at: at,
		})
	}
	for _, s := range n.core.raft.GetConfiguration().Configuration().Servers {
		if string(s.ID) == n.core.id {
			continue
		}
		h := n.peers[parseID(s.ID)].peerReport
		at := h.hello.Addr
		if !h.heard() {
			at, _ = netip.ParseAddrPort(string(s.Address))
		}
		add(h, at)
	}
	for _, p := range n.peerList.Load().peers {
		if p.Addr != n.cfg.Self && !slices.Contains(seen, p.Addr) {
			add(peerReport{}, p.Addr)
		}
	}
	return disambiguate(all, n.cfg.Node)
}

// raiseLevel proposes the level that all know, if it is higher than that of the
// state. The first settings come before: a state that somebody brings along would
// not be taken after anything else.
func (n *raftNode) raiseLevel(ctx context.Context) {
	v := n.View()
	if v.Level() >= state.NewestLevel || len(v.Seed) == 0 || !n.Lease().CaughtUp {
		return
	}
	to, _ := commonLevel(n.peerVersions(), state.NewestLevel)
	if to <= v.Level() || n.levelDelayLeft() > 0 {
		return
	}
	if err := n.proposeLevel(ctx, "leader "+n.cfg.Self.Addr().String(), to); err != nil {
		n.log.Warn("raising the state level failed", "level", v.Level(), "err", err)
	}
}

func (n *raftNode) proposeLevel(ctx context.Context, by string, to state.Level) error {
	c := state.Command{By: by, Ops: []state.Op{state.SetLevel{Level: to}, state.Timestamp{Wall: state.At(time.Now())}}}
	r, err := n.Propose(ctx, c)
	if err = cmp.Or(err, r.Err); err == nil {
		n.log.Info("all nodes know a newer state level, which is used from now on", "level", to)
	}
	return err
}

// RaiseLevel makes the newest level that all nodes know the state's, without waiting. From then on no node can
// go back to a program that does not know it. Any node can be asked.
func (n *Node) RaiseLevel(ctx context.Context, by string) (state.Level, error) {
	c, now := n.core.Load(), n.View().Level()
	if c == nil {
		return now, errNotMember
	}
	if now >= state.NewestLevel {
		return now, nil
	}
	to, waits := commonLevel(n.withRaft(c).peerVersions(), state.NewestLevel)
	if to <= now {
		return now, fmt.Errorf("the state stays at level %d until all nodes know a newer one: %s", now, strings.Join(waits, ", "))
	}
	return to, n.withRaft(c).proposeLevel(ctx, by, to)
}

// persistLevel makes the level of the state what this node says of itself: to the
// others, and on its disk to whatever program is started next.
func (n *Node) persistLevel() {
	level := uint32(n.View().Level())
	if n.mux.Hello().Level >= level {
		return
	}
	if err := n.bootstrap.updateMeta(func(p *storage.NodeMeta) { p.Level = max(p.Level, level) }); err != nil {
		n.log.Warn("node.json could not be written", "err", err)
		return // it is tried again
	}
	n.mux.UpdateHello(func(h *transport.Hello) { h.Level = level })
}

// checkLevel tells why this program can not take part at the level that is in use.
func checkLevel(level uint32) error {
	if newest := uint32(state.NewestLevel); level > newest {
		return fmt.Errorf("the cluster uses state level %d, and this program knows up to %d: install a version that knows it; the level does not go down again", level, newest)
	}
	return nil
}

// LevelStatus is how far the state's level is.
type LevelStatus struct {
	Now   state.Level `json:"now"`
	Known state.Level `json:"known"`             // the newest that this node's program knows
	Waits []string    `json:"waits,omitempty"`   // who keeps it from rising to that
	Delay int64       `json:"delay_s,omitempty"` // all know it, and it rises in so many seconds
}

func (n *Node) levelStatus(c *raftCore) LevelStatus {
	s := LevelStatus{Now: n.View().Level(), Known: state.NewestLevel}
	if c != nil && s.Now < s.Known {
		_, s.Waits = commonLevel(n.withRaft(c).peerVersions(), s.Known)
		if len(s.Waits) == 0 {
			s.Delay = int64(n.levelDelayLeft().Seconds())
		}
	}
	return s
}
