package commands

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"pen/cluster"
	"pen/internal/admin/facts"
)

// An order to move the addresses changes no setting, so the audit log lacks it. It often precedes a restart
// of the node that took it. So each node keeps a copy in memory, as it does of the moves.

// Queries about the orders, as JSON events.
const (
	askMoveOrders = "move orders"
	tellMoveOrder = "move order " // the event follows
)

// moveOrders has the events of the kind facts.EventCommand.
type moveOrders struct {
	eventRecord
	adding sync.Mutex // held while an event is looked for and added

	// fetched has the members whose orders this node has, by their AliveSince. One goroutine uses it.
	fetched map[cluster.ID]time.Time
}

// merge adds the orders that are new.
func (o *moveOrders) merge(orders ...facts.Event) {
	o.adding.Lock()
	defer o.adding.Unlock()
	known := o.list()
	for _, e := range orders {
		if !slices.ContainsFunc(known, func(k facts.Event) bool { return k.Time.Equal(e.Time) && k.Text == e.Text }) {
			o.add(e)
		}
	}
}

// noteMoveOrder records who has ordered a move, on all nodes that answer.
func (h *Handler) noteMoveOrder(r request) {
	s, by := h.clusterStatus(), shortBy(h.Author(r.by))
	e := facts.Event{Time: time.Now(), Kind: facts.EventCommand, Node: s.name(s.Self.String()), By: by, Text: by + ": " + r.Text}
	h.moveOrders.merge(e)
	if text, err := json.Marshal(e); err == nil {
		askOthers[struct{}](context.Background(), h, s, tellMoveOrder+string(text)) // also if the requester has gone
	}
}

// answerMoveOrder answers tellMoveOrder.
func (h *Handler) answerMoveOrder(text string) ([]byte, error) {
	var e facts.Event
	if err := json.Unmarshal([]byte(text), &e); err != nil {
		return nil, err
	}
	h.moveOrders.merge(e)
	return json.Marshal(struct{}{})
}

// fetchMoveOrders asks for the orders that this node may have missed, whenever it hears a member anew.
func (h *Handler) fetchMoveOrders(ctx context.Context, s *clusterStatus) {
	alive, hearsAnew := map[cluster.ID]time.Time{}, false
	for i := range s.Members {
		if m := &s.Members[i]; m.Alive && !m.Self {
			since, known := h.moveOrders.fetched[m.ID]
			hearsAnew = hearsAnew || !known || !since.Equal(m.AliveSince)
			alive[m.ID] = m.AliveSince
		}
	}
	h.moveOrders.fetched = alive
	if !hearsAnew {
		return
	}
	for _, theirs := range askOthers[[]facts.Event](ctx, h, s, askMoveOrders) {
		h.moveOrders.merge(theirs...)
	}
}
