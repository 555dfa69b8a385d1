package commands

import (
	"context"
	"fmt"
	"io"
	"strings"

	"pen/internal/admin/replies"
)

// Commands about connections go to the holder, which adds those of the nodes that are draining.

// queryDraining is like queryHolder, for a node that answers only about its own connections.
const queryDraining = "draining "

// drainingReplies is what the draining nodes have answered to a command.
type drainingReplies struct {
	connections []string // their lines, each with the name of its node
	more        int      // connections that they have not listed
	closed      int
	silent      []string // the nodes that have not answered
}

// askDraining passes a command on to the other nodes that are draining.
func (h *Handler) askDraining(ctx context.Context, r request) (all drainingReplies) {
	if r.ownOnly {
		return all
	}
	ctx, cancel := context.WithTimeout(ctx, drainingTimeout)
	defer cancel()
	s := h.kind.members()
	for i := range s.Members {
		m := &s.Members[i]
		if m.Self || !m.Draining {
			continue
		}
		if reply, err := h.node.Query(ctx, m.ID.String(), queryDraining+h.Author(r.by)+"\n"+r.Text); err != nil {
			all.silent = append(all.silent, s.nameOf(m))
		} else {
			all.add(s.nameOf(m), string(reply))
		}
	}
	return all
}

// drainingTimeout leaves the holder time to answer a standby that has forwarded the command.
const drainingTimeout = 4 * holderTimeout

func (d *drainingReplies) add(node, reply string) {
	for line := range strings.Lines(reply) {
		var n int
		if strings.HasPrefix(line, "connection ") {
			d.connections = append(d.connections, strings.TrimSuffix(line, "\n")+" node "+oneWord(node)+"\n")
		} else if _, err := fmt.Sscanf(line, "closed %d", &n); err == nil {
			d.closed += n
		} else if _, err := fmt.Sscanf(line, "and %d more", &n); err == nil {
			d.more += n
		}
	}
}

// of returns the lines of the connections of one service.
func (d *drainingReplies) of(service string) (lines []string) {
	for _, line := range d.connections {
		if replies.Text(replies.Pairs(line, replies.Object{})["service"]) == service {
			lines = append(lines, line)
		}
	}
	return lines
}

// writeSilent names the nodes whose connections are missing from a reply.
func writeSilent(w io.Writer, nodes []string) {
	if len(nodes) > 0 {
		fmt.Fprintf(w, "figures of some nodes: no answer from %s\n", strings.Join(nodes, ", "))
	}
}
