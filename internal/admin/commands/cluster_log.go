package commands

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"pen/internal/config"
	"pen/state"
)

// changes answers `cluster log` with the latest changes, the newest last.
func (h *Handler) changes(_ context.Context, r request) error {
	v := h.State.View()
	all := h.changeLog(v)
	if n, err := strconv.Atoi(r.arg(0)); err == nil && n < len(all) {
		all = all[len(all)-n:]
	}
	for _, line := range all {
		fmt.Fprintln(r.w, line)
	}
	if len(all) == 0 {
		fmt.Fprintln(r.w, "no change since they are kept")
	}
	return nil
}

// changeText formats a change as one line: time, author, and the equivalent commands.
func (h *Handler) changeText(c *state.Change) string {
	return ChangeAuthor(c) + ": " + h.changedText(c, math.MaxInt)
}

// changedText formats the operations of a change, up to most of them.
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

// opText formats an operation in the operator's terms.
func (h *Handler) opText(o state.Op) string {
	switch o := o.(type) {
	case state.SetNode:
		word := "undrain"
		if o.Drained {
			word = "drain"
		}
		return "cluster " + word + " " + h.kind.members().formerName(o.Node)
	case state.SetServer:
		if isAdmission(o) {
			o.Fields &^= state.FieldDown
			return h.opText(o) + " admit"
		}
		if o.Fields&state.FieldState != 0 && o.Server.FailedAt == 0 && o.Server.OutUntil == 0 {
			o.Fields &^= state.FieldFailedAt | state.FieldOutUntil // reset implicitly when the state is set
			return fmt.Sprint(o)
		}
		if o.Fields == 0 || o.Fields&^(state.FieldFailedAt|state.FieldOutUntil) != 0 {
			break
		}
		now, end := time.Now(), o.Server.OutUntil
		if s := h.State.View().Service(o.Service); end == 0 && o.Server.FailedAt != 0 && s != nil {
			// `server N blacklist` takes seconds from now, but the state stores a failure time
			// chosen so that the blacklisting ends then.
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
	return config.PublicOp(o)
}
