package commands

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"pen/internal/admin/doctor"
	"pen/internal/config"
)

// queryHolder is the prefix of a forwarded command about connections, which only the holder has.
// The requester and the command follow, on two lines.
const queryHolder = "holder "

// forwardToHolder forwards a command that only the holder can answer, and reports whether it was
// answered. If not, the caller answers it.
func (h *Handler) forwardToHolder(ctx context.Context, r request) bool {
	if r.forwarded {
		return false
	}
	s := h.standbyStatus()
	if s == nil || s.Holder == "" || s.Holder == s.Self.String() {
		return false
	}
	reply, err := h.node.Query(ctx, s.Holder, queryHolder+h.Author(r.by)+"\n"+r.Text)
	if err != nil {
		h.Log.Debug("the holder does not answer in this node's place", "member", s.name(s.Holder), "err", err)
		return false
	}
	_, _ = r.w.Write(reply) // the peer may have gone
	fmt.Fprintf(r.w, "figures of %s, which holds the address\n", s.name(s.Holder))
	return true
}

// queryJSON asks a node and decodes its answer.
func (h *Handler) queryJSON(ctx context.Context, node, what string, answer any) error {
	b, err := h.node.Query(ctx, node, what)
	if err != nil {
		return err
	}
	return json.Unmarshal(b, answer)
}

// answerForwarded answers a command that another node has forwarded. Changes of settings are never
// forwarded this way.
func (h *Handler) answerForwarded(ctx context.Context, asked string, ownOnly bool) ([]byte, error) {
	by, line, _ := strings.Cut(asked, "\n")
	s, reply := config.ParseControl(line)
	if reply != nil {
		return nil, errors.New(strings.TrimSpace(reply.Text))
	}
	about := h.State.View().Service(s.Service)
	handle := map[string]func(*Handler, context.Context, request) error{
		"acl": (*Handler).accessList, "client": (*Handler).client, "connections": (*Handler).connections, "server": (*Handler).server,
	}[s.Keyword.Name]
	if handle == nil || about == nil {
		return nil, fmt.Errorf("%s: not answered for other nodes", s.Keyword.Name)
	}
	var b bytes.Buffer
	w := bufio.NewWriter(&b)
	err := handle(h, ctx, request{Statement: s, by: by, w: w, service: about, forwarded: true, ownOnly: ownOnly})
	err = errors.Join(err, w.Flush())
	return b.Bytes(), err
}

// AnswerNode answers what other nodes ask, see cluster.Node.Query.
func (h *Handler) AnswerNode(ctx context.Context, what string) ([]byte, error) {
	line, forHolder := strings.CutPrefix(what, queryHolder)
	line, forDraining := strings.CutPrefix(line, queryDraining)
	switch {
	case forHolder, forDraining:
		return h.answerForwarded(ctx, line, forDraining)
	case what == askLoad:
		return json.Marshal(h.ownLoad())
	case what == askSurvival:
		return json.Marshal(h.ownSurvival())
	case what == askEndDrain:
		return h.endDrain(ctx)
	case what == askCloses:
		return json.Marshal(h.closes.report())
	case what == askEvents:
		return h.answerEvents()
	case what == askServerFailures:
		return json.Marshal(h.transitions.failures(true))
	case what == askMoveOrders:
		return json.Marshal(h.moveOrders.list())
	case strings.HasPrefix(what, tellMoveOrder):
		return h.answerMoveOrder(what[len(tellMoveOrder):])
	case what == askFacts:
		own, _ := h.ownFacts(h.Proxy.Report())
		return json.Marshal(own)
	case what == askProblems:
		return json.Marshal(h.nodeProblems(h.clusterStatus()))
	case what == askHistory:
		return json.Marshal(h.history.History())
	case what == askRecentHistory:
		return json.Marshal(h.history.History().Tail(2 * copySteps))
	case strings.HasPrefix(what, doctor.Question):
		return h.doctor.Answer(ctx, what)
	case strings.HasPrefix(what, askServed):
		return h.answerServed(what[len(askServed):])
	case strings.HasPrefix(what, askVisits):
		return h.answerVisits(what[len(askVisits):])
	case what == askClientCounts:
		return json.Marshal(h.ownClientCounts())
	case strings.HasPrefix(what, askClientList):
		return h.answerClientList(what[len(askClientList):])
	case what == askFile:
		return h.FileSettings(ctx, nil)
	}
	return h.rehearsalClient.answer(ctx, what)
}
