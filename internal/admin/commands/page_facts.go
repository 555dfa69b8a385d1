package commands

import (
	"context"
	"slices"
	"sync"
	"time"

	"pen/internal/admin/facts"
	"pen/internal/base/wait"
)

// Beside the list of problems, `doctor` has findings that may be intended, and findings that take a
// probe. They fire no alert, but a page must not be green beside them. So they are looked for while
// somebody has the page open.

const (
	surveyEvery   = 10 * time.Second
	surveyTimeout = 10 * time.Second
	surveyLife    = time.Minute // after that, a result says nothing about the present
)

// survey has the latest result of doctor.Doctor.Survey.
type survey struct {
	wanted wait.Signal

	mu    sync.Mutex // guards the rest
	found []facts.Problem
	at    time.Time
}

// run calls look when a result is wanted, but not more often than surveyEvery, until ctx ends.
func (s *survey) run(ctx context.Context, look func(context.Context) []facts.Problem) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.wanted:
		}
		found := look(ctx)
		s.mu.Lock()
		s.found = found
		s.at = time.Now()
		s.mu.Unlock()
		if !wait.Sleep(ctx, surveyEvery) {
			return
		}
	}
}

// latest returns the last result if it is recent, and asks for the next.
func (s *survey) latest() (found []facts.Problem, known bool) {
	s.wanted.Send()
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.at) > surveyLife {
		return nil, false
	}
	return s.found, true
}

func (h *Handler) surveyNodes(ctx context.Context) []facts.Problem {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	found := h.doctor.Survey(ctx)
	if h.kind.checkClustered() == nil {
		found = append(found, h.unappliedFile(h.clusterStatus(), nil)...)
	}
	return found
}

// PageFacts is Facts with all problems, including the findings that `doctor` adds to them.
func (h *Handler) PageFacts(ctx context.Context) *facts.Node {
	found, known := h.survey.latest()
	n, s := h.factsWithClients(ctx)
	n.Checking = !known
	filesDiffer := slices.ContainsFunc(n.Problems, func(p facts.Problem) bool { return p.Kind == facts.FileDiffers })
	for _, p := range found {
		if p.Kind != facts.FileDiffers || !filesDiffer { // as in unappliedFile
			n.Problems = append(n.Problems, p)
		}
	}
	n.Problems = s.withoutSymptoms(n.Problems)
	return n
}
