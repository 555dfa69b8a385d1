package commands

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"pen/internal/config"
)

// key answers `key VALUE` with a line for each service that has keys. It asks no other node, so the
// key does not leave this one.
func (h *Handler) key(_ context.Context, r request) error {
	view := h.State.View()
	if r.namesService() && view.Service(r.Service) == nil {
		return replyError(r.w, config.UnknownService(view, r.Service))
	}
	var words []string
	for _, word := range r.Args {
		words = append(words, word.Text)
	}
	now, keyed := h.Clock.At(time.Now()), false
	for _, s := range view.Services {
		if s.StickyKey().Name == "" || r.namesService() && s.Name != r.Service {
			continue
		}
		entry, known := h.Proxy.FindKey(s.Name, strings.Join(words, " "))
		fmt.Fprintf(r.w, "service %s known %s", s.Name, yesNo(known))
		if keyed = true; known {
			fmt.Fprintf(r.w, " server %s%s used %d", slotText(s.Numbers.Of(entry.Server)), serverText(s, entry.Server), max(now-entry.Used, 0)/1000)
		}
		fmt.Fprintln(r.w)
	}
	if !keyed {
		return replyError(r.w, errors.New("key needs a service with sticky query or sticky header"))
	}
	return nil
}

var keyCommand = regexp.MustCompile(`^(\s*(?:service\s+\S+\s+)?key)\s.*`)

// withoutKey returns a line of the control port as the log may show it.
func withoutKey(line string) string { return keyCommand.ReplaceAllString(line, "$1 ...") }
