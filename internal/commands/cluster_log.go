package commands

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"pen/state"
)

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
