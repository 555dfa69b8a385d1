package commands

import (
	"context"
	"fmt"

	"pen/internal/config"
)

// accessList answers `acl LIST` as the original does, and `acl LIST hits` with the number of
// clients that each entry has matched.
func (h *Handler) accessList(ctx context.Context, r request) error {
	if !r.AsksHits() {
		r.w.WriteString(r.Reply(h.State.View(), h.Local()))
		return nil
	}
	name := r.List()
	list := h.State.View().List(name)
	if list == nil {
		return replyError(r.w, fmt.Errorf("there is no access list %v", name))
	}
	if len(list.Entries) == 0 {
		fmt.Fprintf(r.w, "access list %v is empty: it permits everybody\n", name)
		return nil
	}
	if h.forwardToHolder(ctx, r) {
		return nil
	}
	hits, others := h.Proxy.ListHits(name)
	for i, e := range list.Entries {
		n := uint64(0)
		if i < len(hits) {
			n = hits[i]
		}
		fmt.Fprintf(r.w, "acl %v %s hits %d\n", name, config.EntryText(e), n)
	}
	fmt.Fprintf(r.w, "acl %v others hits %d\n", name, others)
	h.writeStandbyNote(r.w)
	return nil
}
