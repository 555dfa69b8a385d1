package commands

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"pen/internal/config"
	"pen/state"
)

// askFile asks a node for the settings that its file and command line ask for.
const askFile = "file"

// diff compares the settings in force with those of a node's file.
func (h *Handler) diff(ctx context.Context, r request) error {
	file, err := h.fileOf(ctx, r.arg(0))
	if err != nil {
		return replyError(r.w, err)
	}
	now := h.State.View()
	all := config.Differences(file, now)
	if len(all) == 0 {
		fmt.Fprintln(r.w, "no difference")
	}
	for i, x := range all {
		line := signed(x)
		// Who it was stands at the last line about it.
		if i+1 == len(all) || all[i+1].Subject != x.Subject {
			if c := LastAbout(now.Changes(), x.Subject); c != nil {
				line += "  # " + ChangeAuthor(c)
			}
		}
		fmt.Fprintln(r.w, line)
	}
	return nil
}

// fileOf are the settings that a node's file asks for; this one's without a name.
func (h *Handler) fileOf(ctx context.Context, node string) (*state.View, error) {
	var b []byte
	var err error
	switch {
	case node == "":
		b, err = h.FileSettings(ctx, nil)
	case h.Node == nil:
		err = errNotClustered
	default:
		b, err = h.Node.Query(ctx, node, askFile)
	}
	if err != nil {
		return nil, err
	}
	file := state.New()
	if r := file.ApplyBytes(b); r.Err != nil {
		return nil, fmt.Errorf("the settings of the file can not be understood: %w", r.Err)
	}
	return file.View(), nil
}

// LastAbout is the last change that was about that, or nil.
func LastAbout(all []state.Change, subject string) *state.Change {
	service, _, _ := strings.Cut(subject, "/")
	for i := range slices.Backward(all) {
		for _, o := range all[i].Ops() {
			if about := config.Subjects(o); about == subject || about == service+"/" {
				return &all[i]
			}
		}
	}
	return nil
}

// ChangeAuthor is when a change was made, and who has asked for it.
func ChangeAuthor(c *state.Change) string {
	by := c.By
	if by == "" {
		by = "unknown"
	}
	return c.Time.Time().Format(time.DateTime) + " " + by
}

// changes tells the last changes, the newest last.
func (h *Handler) changes(_ context.Context, r request) error {
	v := h.State.View()
	if v.Level() < 2 {
		return replyError(r.w, fmt.Errorf("changes are not kept yet: %s", h.levelText()))
	}
	all := v.Changes()
	if n, err := strconv.Atoi(r.arg(0)); err == nil && n < len(all) {
		all = all[len(all)-n:]
	}
	for i := range all {
		fmt.Fprintln(r.w, h.changeText(&all[i]))
	}
	if len(all) == 0 {
		fmt.Fprintln(r.w, "no change since they are kept")
	}
	return nil
}

// changeText is a change in one line: when, who, and what as it could have been
// typed.
func (h *Handler) changeText(c *state.Change) string {
	return ChangeAuthor(c) + ": " + h.changedText(c, math.MaxInt)
}

// changedText is what a change was, with so many of its operations at most.
func (h *Handler) changedText(c *state.Change, most int) string {
	var words []string
	ops := c.Ops()
	for _, o := range ops[:min(most, len(ops))] {
		words = append(words, h.opText(o))
	}
	if more := c.More + len(ops) - len(words); more > 0 {
		words = append(words, fmt.Sprintf("and %d more", more))
	}
	if len(words) == 0 {
		words = append(words, "known clients")
	}
	return strings.Join(words, "; ")
}

// opText says an operation with the names that people know.
func (h *Handler) opText(o state.Op) string {
	switch o := o.(type) {
	case state.SetNode:
		p := &clusterStatus{NodeStatus: h.Node.Status()}
		word := "undrain"
		if o.Drained {
			word = "drain"
		}
		return "cluster " + word + " " + p.formerName(o.Node)
	case state.SetServer:
		if o.Fields&state.FieldState != 0 && o.Server.FailedAt == 0 && o.Server.OutUntil == 0 {
			o.Fields &^= state.FieldFailedAt | state.FieldOutUntil // what comes with the state
			return fmt.Sprint(o)
		}
		if o.Fields == 0 || o.Fields&^(state.FieldFailedAt|state.FieldOutUntil) != 0 {
			break
		}
		now, end := time.Now(), o.Server.OutUntil
		if s := h.State.View().Service(o.Service); end == 0 && o.Server.FailedAt != 0 && s != nil {
			// The language has seconds from then on; the state, when the failure would
			// have been that ends at that time.
			end = o.Server.FailedAt + state.Time(s.Blacklist)*1000
		}
		o.Fields = 0
		switch {
		case end.IsForever():
			return o.String() + " disable"
		case end == 0:
			return o.String() + " blacklist 0"
		}
		return o.String() + " blacklist until " + end.Wall(h.Clock.At(now), now).Time().Format(time.DateTime)
	}
	return fmt.Sprint(o)
}

// signed is a line that has gone or come.
func signed(x config.Difference) string {
	if x.Second {
		return "+ " + x.Line
	}
	return "- " + x.Line
}

// How many lines of changes a person reads, and a log needs.
const (
	MaxReportedChanges = 40
	MaxLoggedChanges   = 6
)

// ChangeLines tells what has gone and what has come, up to a bound.
func ChangeLines(all []config.Difference, most int) (lines []string) {
	for i, x := range all {
		if i == most {
			return append(lines, fmt.Sprintf("and %d more lines", len(all)-most))
		}
		lines = append(lines, signed(x))
	}
	return lines
}
