package commands

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"pen/internal/admin/control"
	"pen/internal/admin/facts"
	"pen/internal/config"
)

// An action from the web page or the API becomes a control command and is carried out as one. No
// user input reaches that line verbatim: services, servers and nodes are looked up, and the rest
// are constants of this file and numbers.

// longestOut is the longest time, in seconds, for which an action can take a server out.
const longestOut = 365 * 24 * 3600

// serverActions maps each action on a server to its control words and to its effect on the server's
// existing clients.
var serverActions = map[string]struct{ word, clients string }{
	"ready": {word: "state ready"},
	"drain": {"state drain", "known clients still get it"},
	"leave": {"state leave", clientsMove},
	"maint": {"state maint", clientsMove + "; its health is not checked"},
	"out":   {"blacklist", clientsMove},
}

const clientsMove = "known clients get another server on their next connection (with http, their next request)"

// planned is a validated action: its control command, and a sentence that describes the effect.
type planned struct {
	line, sentence string
	// basis has what the operator's decision rests on, without figures that change by themselves.
	basis []string
}

// warn adds a sentence about a danger of that kind.
func (p *planned) warn(kind, sentence string) {
	p.sentence += " " + sentence
	p.basis = append(p.basis, kind)
}

func (p *planned) digest() string {
	sum := sha256.Sum256([]byte(strings.Join(p.basis, "\n")))
	return hex.EncodeToString(sum[:8])
}

var errOutdatedPreview = errors.New("nothing was done: the situation has changed since the preview")

func (h *Handler) plan(ctx context.Context, a facts.Action) (planned, error) {
	if a.Do == "transfer" {
		return h.planTransfer(ctx, a)
	}
	do, ok := serverActions[a.Do]
	if !ok {
		return planned{}, errors.New("expected ready, drain, leave, maint, out or transfer")
	}
	if a.Server == nil {
		return planned{}, fmt.Errorf(`%s needs the number of a server, as in "server":1`, a.Do)
	}
	n := h.Facts(ctx)
	at := slices.IndexFunc(n.Services, func(s facts.Service) bool { return s.Name == a.Service })
	if at < 0 {
		return planned{}, errors.New("there is no such service")
	}
	service := &n.Services[at]
	at = slices.IndexFunc(service.Servers, func(s facts.Server) bool { return s.Number == *a.Server })
	if at < 0 {
		return planned{}, fmt.Errorf("service %s has no server %d", service.Name, *a.Server)
	}
	server := &service.Servers[at]
	p := planned{line: fmt.Sprintf("service %s server %d %s", service.Name, server.Number, do.word)}
	p.basis = []string{server.Label()} // a reload may give the number to another server
	if a.Do == "ready" {
		p.sentence = fmt.Sprintf("Server %s gets clients again, as soon as it answers.", server.Label())
		return p, nil
	}
	if s := h.State.View().Service(service.Name); a.Do == "drain" && s != nil && s.HashesKey() {
		do.clients = "its keys move to other servers at their next request"
	}
	until := ""
	if a.Do == "out" {
		if a.Seconds < 1 || a.Seconds > longestOut {
			return planned{}, fmt.Errorf("expected seconds from 1 to %d", longestOut)
		}
		p.line += fmt.Sprint(" ", a.Seconds)
		until = " for " + facts.Span(int64(a.Seconds))
	}
	p.sentence = fmt.Sprintf("Server %s gets no new clients%s; %s. %s", server.Label(), until, do.clients, openConnsText(server.Connections))
	if server.Condition.GetsClients() && service.Usable == 1 {
		p.warn("last server", fmt.Sprintf("It is the only server of %s that gets clients now: no other server can take them.", service.Name))
	}
	return p, nil
}

func openConnsText(connections int) string {
	switch connections {
	case 0:
		return "It has no connection now."
	case 1:
		return "Its open connection is not closed."
	}
	return fmt.Sprintf("Its %d open connections are not closed.", connections)
}

func (h *Handler) planTransfer(ctx context.Context, a facts.Action) (planned, error) {
	if err := h.kind.checkClustered(); err != nil {
		return planned{}, err
	}
	n, _ := h.factsWithAllProblems(ctx, h.Proxy.Report())
	c, to := n.Cluster, "the best standby"
	p := planned{line: "cluster transfer"}
	if c.Holder == "" {
		return planned{}, errors.New("no node is known to hold the addresses")
	}
	if a.Node != "" {
		at := slices.IndexFunc(c.Members, func(m facts.Member) bool { return m.Name == a.Node })
		switch {
		case at < 0:
			return planned{}, errors.New("there is no such node")
		case c.Members[at].Holder:
			return planned{}, fmt.Errorf("%s holds the addresses already", a.Node)
		case c.Members[at].TransferRefusal != "":
			return planned{}, fmt.Errorf("%s cannot hold the addresses: %s", a.Node, c.Members[at].TransferRefusal)
		}
		to = a.Node
		p.line += " " + c.Members[at].Address
	}
	connections := 0
	for i := range n.Services {
		connections += n.Services[i].Connections
	}
	what := "No connection is open now."
	if connections > 0 && c.MoveObstacle == "" && h.State.View().Global.TransferDrainTime() > 0 {
		what = fmt.Sprintf("%s goes on serving its %s, for up to %s.",
			c.Holder, facts.ConnectionsText(connections), facts.Span(int64(h.State.View().Global.TransferDrain.Seconds())))
	} else if connections == 1 {
		what = "The open connection is cut; its client can connect again at once, and gets the same server."
	} else if connections > 1 {
		what = fmt.Sprintf("The %d open connections are reset; their clients can connect again at once, and get the same servers.", connections)
	}
	p.sentence = fmt.Sprintf("%s moves from %s to %s. %s", cmp.Or(strings.Join(c.Addresses, ", "), "The address"), c.Holder, to, what)
	p.basis = []string{c.Holder, c.MoveObstacle}
	ctx, cancel := context.WithTimeout(ctx, holderTimeout)
	defer cancel()
	p.warnOfSuccessors(c, a.Node, append(n.Problems, h.doctor.Advice(ctx)...))
	return p, nil
}

// networkChecks are the checks of `doctor` whose findings can keep clients from a node.
var networkChecks = []string{"route", "firewall", "rp_filter", "ipvs", "interfaces", "prefix", "ipv6"}

// warnOfSuccessors names the first fault in the network of each node that may get the addresses. to is
// empty if the cluster chooses.
func (p *planned) warnOfSuccessors(c *facts.Cluster, to string, problems []facts.Problem) {
	for _, m := range c.Members {
		if m.TransferRefusal != "" || (to != "" && m.Name != to) {
			continue
		}
		at := slices.IndexFunc(problems, func(f facts.Problem) bool { return f.Node == m.Name && slices.Contains(networkChecks, f.Check) })
		if at >= 0 {
			p.warn(m.Name+" "+problems[at].Check, fmt.Sprintf("Some clients may not be served by %s: %s.", m.Name, problems[at].Detail()))
		}
	}
}

// Preview describes in a sentence what an action will do.
func (h *Handler) Preview(ctx context.Context, a facts.Action) (facts.Preview, error) {
	p, err := h.plan(ctx, a)
	return facts.Preview{Text: p.sentence, Basis: p.digest()}, err
}

// Act carries out an action and returns the command's reply.
func (h *Handler) Act(ctx context.Context, by string, a facts.Action) (string, error) {
	p, err := h.plan(ctx, a)
	if err != nil {
		return "", err
	}
	if a.Basis != "" && a.Basis != p.digest() {
		return "", errOutdatedPreview
	}
	s, reply := config.ParseControl(p.line)
	if reply != nil {
		return "", errors.New(strings.TrimSpace(strings.TrimPrefix(reply.Text, control.Refusal)))
	}
	h.Log.Info("asked for by a token", "name", by, "command", p.line)
	var b bytes.Buffer
	w := bufio.NewWriter(&b)
	if err := h.execute(ctx, request{Statement: s, by: "control " + by, w: w}); err != nil {
		return "", err
	}
	_ = w.Flush() // into memory
	if text, refused := strings.CutPrefix(b.String(), control.Refusal); refused {
		return "", errors.New(strings.TrimSpace(text))
	}
	return strings.TrimSpace(b.String()), nil
}
