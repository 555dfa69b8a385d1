// Package notice carries warnings and hints from the code that serves a request to the requester. They
// travel beside the result, so a new warning changes nothing that a script reads.
package notice

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
)

// A Notice is a message for a person. Its JSON names are stable, and its wording is not.
type Notice struct {
	Kind Kind   `json:"kind"`
	Text string `json:"text"`
	// Standing marks a notice that a sound site gets at every run of the command, see Advise.
	Standing bool `json:"standing,omitempty"`
}

// String returns the kind and the text.
func (n Notice) String() string { return string(n.Kind) + ": " + n.Text }

// Kind says how much a notice matters.
type Kind string

// The kinds.
const (
	KindWarning Kind = "warning" // the result may not be what was meant
	KindHint    Kind = "hint"    // what else happened, or what to do next
)

// The bounds of a List.
const (
	maxNotices = 100
	maxText    = 2000 // bytes
)

// A List holds notices in order, each once. The zero value is empty. It is safe for concurrent use.
type List struct {
	mu      sync.Mutex
	notices []Notice // guarded by mu
	omitted int      // how many found no room; guarded by mu
}

// Add appends a notice, unless the list has it already.
func (l *List) Add(n Notice) {
	if len(n.Text) > maxText {
		n.Text = strings.ToValidUTF8(n.Text[:maxText-len("...")], "") + "..."
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case slices.Contains(l.notices, n):
	case len(l.notices) == maxNotices:
		l.omitted++
	default:
		l.notices = append(l.notices, n)
	}
}

// Take empties the list and returns its notices. If there were too many, the last one says so.
func (l *List) Take() []Notice {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := l.notices
	if l.omitted > 0 {
		all[len(all)-1] = Notice{Kind: KindWarning, Text: fmt.Sprintf("%d more warnings and hints are left out", l.omitted+1)}
	}
	l.notices = nil
	l.omitted = 0
	return all
}

// Log writes notices to the log, for a requester who cannot receive them. public returns a text without
// what the readers of the log must not see.
func Log(log *slog.Logger, all []Notice, public func(string) string) {
	for _, n := range all {
		if n.Kind == KindWarning {
			log.Warn("notice", "text", public(n.Text))
		} else {
			log.Info("notice", "text", public(n.Text))
		}
	}
}

type listKey struct{}

// Collect returns a context for a request, and the list that receives its notices.
func Collect(ctx context.Context) (context.Context, *List) {
	l := new(List)
	return context.WithValue(ctx, listKey{}, l), l
}

// Warn adds a warning to the request of ctx, and does nothing outside a request. The requester gets
// it even if the request fails, so warn of a change after making it.
func Warn(ctx context.Context, format string, args ...any) {
	Tell(ctx, Notice{Kind: KindWarning, Text: fmt.Sprintf(format, args...)})
}

// Hint is Warn for a hint.
func Hint(ctx context.Context, format string, args ...any) {
	Tell(ctx, Notice{Kind: KindHint, Text: fmt.Sprintf(format, args...)})
}

// Advise is Hint for advice that says nothing about this request. penctl prints it only on a terminal,
// since cron would mail it every time.
func Advise(ctx context.Context, format string, args ...any) {
	Tell(ctx, Notice{Kind: KindHint, Text: fmt.Sprintf(format, args...), Standing: true})
}

// Tell is Warn for a notice of any kind.
func Tell(ctx context.Context, n Notice) {
	if l, ok := ctx.Value(listKey{}).(*List); ok {
		l.Add(n)
	}
}
