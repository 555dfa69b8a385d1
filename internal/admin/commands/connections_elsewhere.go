package commands

import (
	"context"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"pen/cluster"
	"pen/internal/admin/control"
	"pen/internal/admin/replies"
	"pen/state"
)

// Commands about connections go to the holder, which adds those of the other nodes that have any.

// queryDraining is like queryHolder, for a node that answers only about its own connections.
const queryDraining = "draining "

// otherReplies is what the other nodes have answered to a command.
type otherReplies struct {
	connections []string // their lines, each with the name of its node
	more        int      // connections that they have not listed
	closed      int
	ofServer    int      // connections of the server that was asked about
	silent      []string // the nodes that have not answered
}

// standbysServe reports whether standbys may have clients of one of these services.
func (h *Handler) standbysServe(services ...*state.Service) bool {
	view := h.State.View()
	asked := func(s *state.Service) bool {
		return slices.ContainsFunc(services, func(o *state.Service) bool { return o.Name == s.Name })
	}
	return h.selfStatus().VIP && slices.ContainsFunc(view.Services, func(entry *state.Service) bool {
		return entry.ServeStandby && slices.ContainsFunc(view.Reachable(entry), asked)
	})
}

// askOthers passes a command on to the nodes that are draining and, if allServe, to every live node
// that is no witness.
func (h *Handler) askOthers(ctx context.Context, r request, allServe bool) (all otherReplies) {
	query, hasHolder := queryDraining, h.selfStatus().VIP
	if r.ownOnly || r.forwarded && !hasHolder {
		return all
	}
	if !hasHolder {
		query = queryHolder // means the same there, and every version knows it
	}
	ctx, cancel := context.WithTimeout(ctx, othersTimeout)
	defer cancel()
	s := h.kind.members()
	answers, errs := make([][]byte, len(s.Members)), make([]error, len(s.Members))
	var asking sync.WaitGroup
	for i, m := range s.Members {
		if !m.Self && (m.Draining || allServe && m.Alive && m.Role != cluster.RoleWitness) {
			asking.Go(func() { answers[i], errs[i] = h.node.Query(ctx, m.ID.String(), query+h.Author(r.by)+"\n"+r.Text) })
		}
	}
	asking.Wait()
	for i := range s.Members {
		if name, reply := s.nameOf(&s.Members[i]), string(answers[i]); errs[i] != nil || strings.HasPrefix(reply, control.Refusal) {
			all.silent = append(all.silent, name)
		} else {
			all.add(name, reply)
		}
	}
	slices.Sort(all.silent)
	return all
}

// othersTimeout leaves the holder time to answer a standby that has forwarded the command.
const othersTimeout = 4 * holderTimeout

// serverConns finds the number of connections in a server's line.
var serverConns = regexp.MustCompile(`^\d+ addr .*? conn (\d+)`)

func (d *otherReplies) add(node, reply string) {
	for line := range strings.Lines(reply) {
		var n int
		if strings.HasPrefix(line, "connection ") {
			d.connections = append(d.connections, strings.TrimSuffix(line, "\n")+" node "+oneWord(node)+"\n")
		} else if _, err := fmt.Sscanf(line, "closed %d", &n); err == nil {
			d.closed += n
		} else if _, err := fmt.Sscanf(line, "and %d more", &n); err == nil {
			d.more += n
		} else if found := serverConns.FindStringSubmatch(line); found != nil {
			n, _ = strconv.Atoi(found[1])
			d.ofServer += n
		}
	}
}

// of returns the lines of the connections of one service.
func (d *otherReplies) of(service string) (lines []string) {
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
