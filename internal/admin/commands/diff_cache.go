package commands

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"pen/internal/config"
	"pen/state"
)

// fileDiffCache remembers whether the settings differ from this node's file, as `diff` would show.
type fileDiffCache struct {
	comparing sync.Mutex // allows one comparison at a time
	last      atomic.Bool
}

// fileDiffTimeout is how long `cluster` waits for the file: it must answer even if the disk hangs.
// Later calls do not wait for the same comparison again.
const fileDiffTimeout = time.Second

// differsFromFile reports whether the settings differ from the file. When the comparison takes
// long, the result of the last one counts.
func (h *Handler) differsFromFile() bool {
	if !h.fileDiff.comparing.TryLock() {
		return h.fileDiff.last.Load()
	}
	done := make(chan struct{})
	go func() {
		defer h.fileDiff.comparing.Unlock()
		h.fileDiff.last.Store(h.compareFile())
		close(done)
	}()
	select {
	case <-done:
	case <-time.After(fileDiffTimeout):
	}
	return h.fileDiff.last.Load()
}

// compareFile reports whether the settings differ from the file, without DNS look-ups. An
// unreadable file counts as equal; a reload reports it.
func (h *Handler) compareFile() bool {
	anywhere := netip.MustParseAddr("192.0.2.0")
	seed, err := h.FileSettings(context.Background(), func(context.Context, string) (netip.Addr, error) { return anywhere, nil })
	if err != nil {
		return false
	}
	file := state.New()
	if r := file.ApplyBytes(seed); r.Err != nil {
		return false
	}
	all := config.Differences(file.View(), h.State.View())
	unknown := map[string]bool{} // ignored: a `source` given by name shows the placeholder address
	for _, x := range all {
		unknown[x.Subject] = unknown[x.Subject] || strings.HasSuffix(x.Line, "source "+anywhere.String())
	}
	return slices.ContainsFunc(all, func(x config.Difference) bool { return !unknown[x.Subject] })
}
