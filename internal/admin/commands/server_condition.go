package commands

import (
	"cmp"
	"context"
	"errors"
	"net"
	"os"
	"syscall"

	"pen/internal/admin/facts"
	"pen/internal/base/textfmt"
	"pen/internal/config"
	"pen/internal/health"
	"pen/state"
)

// conditionOf returns a server's condition: whether it gets clients and, if not, why, and since or
// until when.
func (l *serverLines) conditionOf(i int) facts.Condition {
	s, f := &l.Servers[i], l.of(i)
	if (!s.Usable() && !config.Direct(l.Service)) ||
		(!s.Path() && (!s.HasIP() || s.IP.IsUnspecified())) {
		return unusedCondition(s)
	}
	if s.State != state.Ready {
		return facts.Condition{State: s.State.String(), By: l.by(i)}
	}
	if until := s.OutUntil; until > l.now {
		c := facts.Condition{State: "out", By: l.by(i)}
		if !until.IsForever() {
			back := until.Wall(l.now, l.wall).Time().In(l.wall.Location())
			c.Until = &back
		}
		return c
	}
	if f.Down.Since != 0 {
		replica := health.WrongRole(f.Down.Reason)
		return facts.Condition{
			State:      "failed",
			Seconds:    l.secondsSince(f.Down.Since),
			Why:        oneWord(f.Down.Reason),
			FailsCheck: true,
			Replica:    replica,
			Unchecked:  replica && f.Unchecked,
		}
	}
	mark := f.FailedAt
	switch {
	case mark != 0 && (f.Skipped || l.probed):
	case f.Silent.Since != 0:
		return facts.Condition{State: "silent", Seconds: l.secondsSince(f.Silent.Since), Why: oneWord(f.Silent.Reason)}
	case f.Unchecked, i >= len(l.figures) && l.Health.Check != "":
		return facts.Condition{State: "up", Unchecked: true}
	case f.Share > 0 && f.Share < 100:
		return facts.Condition{State: "up", Share: f.Share}
	default:
		return facts.Condition{State: "up"}
	}
	c := facts.Condition{State: "failed", Seconds: l.secondsSince(mark)}
	if f.Reason != nil { // nil if another node saw the failure
		c.Why = whyText(f.Reason)
	}
	return c
}

func (l *serverLines) secondsSince(t state.Time) int64 { return int64(max(l.now-t, 0)) / 1000 }

// unusedCondition returns the condition of a server that lacks an address or a port.
func unusedCondition(s *state.Server) facts.Condition {
	c := facts.Condition{State: "unused", Why: "no address"}
	switch {
	case s.Host != "" && !s.Path() && !s.HasIP():
		c.Why = "unresolved"
		c.Host = s.Host
	case s.HasIP() && !s.IP.IsUnspecified():
		c.Why = "no port"
	}
	return c
}

// by returns who has taken a server out, if the log of changes still has that.
func (l *serverLines) by(i int) string {
	if l.takenOutBy == nil {
		l.takenOutBy = l.whoTookOut()
	}
	return l.takenOutBy[i]
}

// whoTookOut returns who has last set the state of each slot. The log has the numbers of its time, so
// the search ends where servers were renumbered.
func (l *serverLines) whoTookOut() map[int]string {
	all := map[int]string{}
	for c := range l.changes {
		for _, o := range l.changes[c].Ops() {
			if o, ok := o.(state.SetNumbers); ok && o.Service == l.Name {
				clear(all)
			}
			if o, ok := o.(state.SetServer); ok &&
				o.Fields&(state.FieldFailedAt|state.FieldOutUntil|state.FieldState) != 0 &&
				l.Name == cmp.Or(o.Service, state.DefaultService) {
				all[l.Numbers.Slot(o.Index)] = shortBy(l.changes[c].By)
			}
		}
	}
	return all
}

// whyText is why a connect has failed, in one word.
func whyText(err error) string {
	for _, known := range []struct {
		err  error
		text string
	}{
		{syscall.ECONNREFUSED, "refused"},
		{syscall.EHOSTUNREACH, "unreachable"},
		{syscall.ENETUNREACH, "unreachable"},
		{syscall.ECONNRESET, "reset"},
		{syscall.ENOENT, "missing"}, // a Unix socket
		{os.ErrDeadlineExceeded, "timeout"},
		{context.DeadlineExceeded, "timeout"},
		{syscall.ETIMEDOUT, "timeout"},
	} {
		if errors.Is(err, known.err) {
			return known.text
		}
	}
	if t, ok := errors.AsType[net.Error](err); ok && t.Timeout() {
		return "timeout"
	}
	const enough = 60
	return textfmt.Truncate(oneWord(err.Error()), enough)
}
