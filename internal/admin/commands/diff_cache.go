package commands

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"pen/internal/admin/facts"
	"pen/internal/config"
	"pen/internal/node/reload"
	"pen/state"
)

// fileDiffCache remembers whether the settings differ from this node's file, as `diff` would show.
type fileDiffCache struct {
	comparing sync.Mutex // allows one comparison at a time
	last      atomic.Bool
	unapplied atomic.Bool // some of the difference comes from an edit of the file, not from a command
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
		differs, unapplied := h.compareFile()
		h.fileDiff.last.Store(differs)
		h.fileDiff.unapplied.Store(unapplied)
		close(done)
	}()
	select {
	case <-done:
	case <-time.After(fileDiffTimeout):
	}
	return h.fileDiff.last.Load()
}

// compareFile reports whether the settings differ from the file, and whether the file has been
// edited there since the last reload. It looks no name up. An unreadable file counts as equal; a
// reload reports it.
func (h *Handler) compareFile() (differs, unapplied bool) {
	anywhere := netip.MustParseAddr("192.0.2.0")
	resolve := func(context.Context, string) ([]netip.Addr, error) { return []netip.Addr{anywhere}, nil }
	seed, err := h.FileSettings(context.Background(), resolve)
	if err != nil {
		return false, false
	}
	file, loaded, now := state.New(), state.New(), h.State.View()
	if r := file.ApplyBytes(seed); r.Err != nil {
		return false, false
	}
	all := config.Differences(file.View(), now)
	subjects := map[string]bool{}
	for _, x := range all {
		subjects[x.Subject] = true
	}
	for _, x := range all {
		if strings.HasSuffix(x.Line, "source "+anywhere.String()) { // given by name
			delete(subjects, x.Subject)
		}
	}
	if len(subjects) == 0 {
		return false, false
	}
	return true, loaded.ApplyBytes(now.Seed).Err == nil &&
		slices.ContainsFunc(config.Differences(file.View(), loaded.View()), func(x config.Difference) bool { return subjects[x.Subject] })
}

// unappliedFile returns a problem if the nodes agree on their files, but this node's has an edit that
// is not in force. A restart applies none, so no other check would notice.
func (h *Handler) unappliedFile(s *clusterStatus, known []facts.Problem) []facts.Problem {
	if s == nil || !s.KnowsSettings || slices.ContainsFunc(known, func(p facts.Problem) bool { return p.Kind == facts.FileDiffers }) ||
		!h.differsFromFile() || !h.fileDiff.unapplied.Load() {
		return nil
	}
	return []facts.Problem{{
		Kind: facts.FileDiffers, Node: s.nameOf(s.self()), Text: "its configuration file has changes that are not in force",
		Why: "a restart keeps the cluster's settings; only a reload applies the file", Fix: "penctl reload check shows the changes, and penctl reload applies them",
	}}
}

// conflictProblems reports the access lists that the start has kept as they were stored.
func (h *Handler) conflictProblems() (all []facts.Problem) {
	if h.Conflicts == nil {
		return nil
	}
	for _, c := range h.Conflicts() {
		all = append(all, facts.Problem{
			Kind: facts.FileConflict, Text: "the file's changes to access list " + c.List.String() + " are not in force",
			Why: c.Reason, Fix: reload.ConflictRemedy + "; then reload",
		})
	}
	return all
}
