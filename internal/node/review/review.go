// Package review collects the objections to a change that an operator makes with files, and turns them
// into one refusal, or into warnings if the operator has said `anyway`. The rules that find the
// objections are elsewhere. A fault is no objection: it is an error, which no word overrides.
package review

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"pen/internal/base/notice"
	"pen/internal/base/textfmt"
	"pen/internal/config"
)

// A Review belongs to one request. It is not safe for concurrent use. The methods of a nil Review do
// nothing, so a change without one is never refused.
type Review struct {
	// Local has the node's own settings from a file that is being reloaded. Otherwise it is nil.
	Local *config.Local

	anyway     bool
	statements []config.Statement
	objections []string
}

type contextKey struct{}

// Begin returns the context for a request whose change is reviewed.
func Begin(ctx context.Context, anyway bool) context.Context {
	return context.WithValue(ctx, contextKey{}, &Review{anyway: anyway})
}

// Of returns the review of the request of ctx, or nil.
func Of(ctx context.Context) *Review {
	r, _ := ctx.Value(contextKey{}).(*Review)
	return r
}

// SetText names the text that is under review, and forgets the objections to an earlier attempt.
// local becomes Review.Local.
func (r *Review) SetText(statements []config.Statement, local *config.Local) {
	if r == nil {
		return
	}
	r.Local = local
	r.statements = statements
	r.objections = nil
}

// Object adds a reason against the change. If the text has a service of that name, the reason begins
// with the position of its line. service may be empty.
func (r *Review) Object(service, reason string) {
	if r == nil {
		return
	}
	if pos, ok := r.position(service); ok {
		reason = fmt.Sprintf("%s:%d: %s", pos.File, pos.Line, reason)
	}
	reason = textfmt.Printable(reason) // it may quote a server
	if !slices.Contains(r.objections, reason) {
		r.objections = append(r.objections, reason)
	}
}

// position returns the `service` line of a service. The default service needs none, so its first
// setting stands in.
func (r *Review) position(service string) (config.Pos, bool) {
	i := slices.IndexFunc(r.statements, func(s config.Statement) bool {
		return s.Service == service && s.Keyword.Name == "service"
	})
	if i < 0 {
		i = slices.IndexFunc(r.statements, func(s config.Statement) bool {
			return s.Service == service && s.Keyword.PerService
		})
	}
	if i < 0 {
		return config.Pos{}, false
	}
	return r.statements[i].Pos, true
}

// Conclude takes the objections so far. Without the word `anyway` it returns them as a *Refusal. With
// the word they become warnings, and overridden reports whether there were any.
func (r *Review) Conclude(ctx context.Context) (overridden bool, err error) {
	if r == nil || len(r.objections) == 0 {
		return false, nil
	}
	reasons := r.objections
	r.objections = nil
	if !r.anyway {
		return false, &Refusal{Reasons: reasons}
	}
	for _, reason := range reasons {
		notice.Warn(ctx, "%s", reason)
	}
	return true, nil
}

// A Refusal is the error of a change that the word `anyway` would let through.
type Refusal struct{ Reasons []string }

// Error returns a line for each reason.
func (r *Refusal) Error() string { return strings.Join(r.Reasons, "\n") }
