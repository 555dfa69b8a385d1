package commands

import (
	"context"
	"fmt"
	"net/netip"
	"strconv"
	"time"

	"pen/internal/base/notice"
	"pen/state"
)

// bans answers `bans` with one line for each.
func (h *Handler) bans(_ context.Context, r request) error {
	for _, b := range h.State.View().Bans(state.At(time.Now())) {
		fmt.Fprintf(r.w, "%s left %s\n", b.Clients(), secondsLeft(b))
	}
	return nil
}

// unbanned answers `unban`, which has been carried out.
func (h *Handler) unbanned(ctx context.Context, r request) error {
	if b, ok := h.banOf(r.BanPrefix()); ok {
		notice.Warn(ctx, "%s is still banned as part of %s", r.arg(0), b.Clients())
	}
	return nil
}

// banOf returns the longest-lasting ban that covers all of a prefix.
func (h *Handler) banOf(p netip.Prefix) (longest state.Ban, found bool) {
	for _, b := range h.State.View().Bans(state.At(time.Now())) {
		if b.Prefix.Bits() <= p.Bits() && b.Prefix.Overlaps(p) && b.Until > longest.Until {
			longest, found = b, true
		}
	}
	return longest, found
}

func secondsLeft(b state.Ban) string {
	if b.Until == state.Forever {
		return "forever"
	}
	return strconv.Itoa(int(time.Until(b.Until.Time()).Round(time.Second).Seconds()))
}
