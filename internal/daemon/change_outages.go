package daemon

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"pen/cluster"
	"pen/internal/admin/control"
	"pen/internal/base/notice"
	"pen/internal/base/textfmt"
	"pen/internal/base/wait"
	"pen/internal/config"
	"pen/internal/health"
	"pen/internal/node/outage"
	"pen/internal/node/review"
	"pen/proxy"
	"pen/state"
)

// The node that gets a change decides whether it would stop a site. The holder only tries the servers for
// it, since its way to them is the one that clients take.

const (
	// triesQuery asks a node for a round of tries. A triesRequest follows in one line of JSON, and then a
	// result of requestFor.
	triesQuery = "try-servers "
	// triesReplyTime is the part of a round that is left for the holder's reply to arrive.
	triesReplyTime = 500 * time.Millisecond
	// commitTime is the part of a command's time that the tries leave for the commit.
	commitTime = 4 * time.Second
)

// errInterrupted ends a change whose requester has left, and may have made a newer change by now.
var errInterrupted = errors.New("nothing was changed: the command was interrupted")

// A triesRequest is a round of tries, see outage.Round.
type triesRequest struct {
	Side     outage.Side   `json:"side"`
	Services []string      `json:"services"`
	Time     time.Duration `json:"time_ns"`
}

// objectToOutages adds to a review what the command would stop. What cannot be tried is only a warning.
func (d *daemon) objectToOutages(ctx context.Context, r *review.Review, c state.Command) error {
	before := d.state.View()
	c, after, err := d.previewChange(ctx, before, c)
	if err != nil {
		return err
	}
	discovered, undiscovered := d.discoverer.Preview(ctx, before, after)
	if len(discovered) > 0 {
		c.Ops = slices.Concat(c.Ops, discovered)
		if after, err = before.Preview(c); err != nil {
			return err
		}
	}
	t := &tries{
		daemon:       d,
		command:      c,
		change:       d.outageChange(before, after),
		reloaded:     r.Local,
		undiscovered: undiscovered,
	}
	limited, cancel := limitTries(ctx)
	defer cancel()
	// A wait for another change can leave too little time for the two rounds that decide.
	isLate := endsWithin(limited, 2*outage.MaxRound)
	outages := outage.Find(limited, t.change, t.round)
	isCutShort := isLate && endsWithin(limited, triesReplyTime) // the holder ends its round early
	switch {
	case control.HasLeft(ctx):
		return errInterrupted
	case ctx.Err() != nil:
		return fmt.Errorf("nothing was changed: try the servers: %w", ctx.Err())
	}
	for _, o := range outages {
		switch {
		case !o.Unsure:
			r.Object(o.Service, o.Text)
		case isCutShort:
			r.Object(o.Service, o.Text+"; no time was left for the tries, so try again")
		default:
			notice.Warn(ctx, "%s", textfmt.Printable(o.Text)) // it may quote a server
		}
	}
	return nil
}

// limitTries returns the context for the tries of a command. It ends in time for the commit, or when the
// requester has left.
func limitTries(ctx context.Context) (limited context.Context, cancel context.CancelFunc) {
	if end, ok := ctx.Deadline(); ok {
		limited, cancel = context.WithDeadline(ctx, end.Add(-commitTime))
	} else {
		limited, cancel = context.WithCancel(ctx)
	}
	go func() {
		defer cancel()
		_ = wait.Until(limited, 50*time.Millisecond, func() bool { return control.HasLeft(ctx) })
	}()
	return limited, cancel
}

// endsWithin reports whether ctx has a deadline within d from now.
func endsWithin(ctx context.Context, d time.Duration) bool {
	end, ok := ctx.Deadline()
	return ok && time.Until(end) <= d
}

// outageChange returns the change between two views, with their files as the data plane would get them.
func (d *daemon) outageChange(before, after *state.View) outage.Change {
	return outage.Change{
		Before:  d.revisions.WithFiles(d.host.files(before)),
		After:   d.revisions.WithFiles(d.host.files(after)),
		Virtual: virtualAddrs(d.local.Load()),
		Now:     d.clock.At(time.Now()),
	}
}

// tries runs the rounds of one change.
type tries struct {
	*daemon
	command      state.Command
	change       outage.Change
	reloaded     *config.Local    // the node's own settings after a reload; nil: they stay
	undiscovered map[string]error // why a new `discover` line has no servers, by service
	holderFailed bool             // the holder has not answered, and is not asked again
}

// round implements outage.Round.
func (t *tries) round(ctx context.Context, side outage.Side, services []string) []outage.Result {
	request := triesRequest{Side: side, Services: services}
	var results []outage.Result
	if !t.holderFailed {
		var err error
		if results, err = t.hooks.tryOnHolder(ctx, t.command, request); err != nil {
			t.holderFailed = true
			notice.Warn(ctx, "%v, so this node tries them", err)
		}
	}
	if results == nil {
		results = t.tryServices(ctx, t.change, request, t.reloaded)
	}
	for i, service := range services {
		if err := t.undiscovered[service]; err != nil && side == outage.After && results[i].Failure != "" {
			results[i] = withLookupFailure(results[i], err)
		}
	}
	return results
}

// withLookupFailure adds to a failed try why DNS has given the service no further servers.
func withLookupFailure(r outage.Result, err error) outage.Result {
	failure, isOfDNS := errors.AsType[*net.DNSError](err)
	r.Unsure = r.Unsure || (isOfDNS && !failure.IsNotFound)
	r.Failure += "; discover: " + err.Error()
	return r
}

// tryServices runs a round of tries on this node. reloaded, unless it is nil, has the node's own settings
// after the change.
func (d *daemon) tryServices(ctx context.Context, c outage.Change, request triesRequest, reloaded *config.Local) []outage.Result {
	ctx, cancel := context.WithTimeout(ctx, outage.MaxRound)
	defer cancel()
	view, local := c.Before, d.local.Load()
	if request.Side == outage.After {
		view = c.After
		local = cmp.Or(reloaded, local)
	}
	allowed := proxy.Local{Programs: local.Programs, Passwords: local.PasswordUses}
	results := make([]outage.Result, len(request.Services))
	rules := config.NewAddressRules(local, view)
	for i, err := range d.proxy.TryServices(ctx, view, request.Services, allowed, c.Now) {
		if err == nil && request.Side == outage.After {
			err = checkNotOnlyOwnPorts(rules, view.Service(request.Services[i]))
		}
		if err != nil {
			results[i] = outage.Result{Failure: err.Error(), Unsure: errors.Is(err, health.ErrUnable)}
		}
	}
	return results
}

// checkNotOnlyOwnPorts returns an error if each server of s is a port of pen on this machine. Such a server passes
// its try through the settings that are still in force.
func checkNotOnlyOwnPorts(rules *config.AddressRules, s *state.Service) (err error) {
	for _, server := range s.Servers {
		if !server.Usable() {
			continue
		}
		if server.Path() {
			return nil
		}
		if err = rules.Refusal(s, netip.AddrPortFrom(server.IP, server.Port)); err == nil {
			return nil
		}
	}
	return err
}

// tryOnHolder implements hooks.tryOnHolder.
func (m *member) tryOnHolder(ctx context.Context, c state.Command, request triesRequest) ([]outage.Result, error) {
	node, ok := m.nodeForTries()
	if !ok || ctx.Err() != nil {
		return nil, nil
	}
	limit := outage.MaxRound
	if end, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(end))
	}
	request.Time = limit - triesReplyTime
	line, _ := json.Marshal(request) // it has only numbers and strings

	// A holder that has died sends no reset, and the rest of the round is needed here.
	asking, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		defer cancel()
		_ = wait.Until(asking, 50*time.Millisecond, func() bool {
			now, err := m.node.Status().Find(node.ID.String())
			return err != nil || !now.Alive
		})
	}()
	reply, err := m.node.QueryWithin(asking, limit, node.ID.String(), triesQuery+string(line)+"\n", m.requestFor(c))
	var results []outage.Result
	if err != nil || json.Unmarshal(reply, &results) != nil || len(results) != len(request.Services) {
		// err is left out, because a node that does not know the query only quotes its beginning.
		return nil, fmt.Errorf("%s has not tried the servers", displayName(node, m.node.Status().Members))
	}
	return results, nil
}

// nodeForTries returns the holder, if that is another node and alive. Without a holder, a witness returns
// any node that may serve, since it need not reach the servers itself.
func (m *member) nodeForTries() (_ cluster.MemberStatus, ok bool) {
	nodes := m.node.Status().Members
	i := slices.IndexFunc(nodes, func(n cluster.MemberStatus) bool { return n.Holding && n.Alive })
	if i < 0 && m.self.Witness {
		i = slices.IndexFunc(nodes, func(n cluster.MemberStatus) bool { return n.Alive && n.Role != cluster.RoleWitness })
	}
	if i < 0 || nodes[i].Self {
		return cluster.MemberStatus{}, false
	}
	return nodes[i], true
}

// answerTries answers triesQuery.
func (d *daemon) answerTries(ctx context.Context, query []byte) ([]byte, error) {
	line, change, _ := bytes.Cut(query, []byte("\n"))
	var request triesRequest
	if err := json.Unmarshal(line, &request); err != nil {
		return nil, err
	}
	if len(request.Services) > state.MaxServices {
		return nil, errors.New("too many services")
	}
	ctx, cancel := context.WithTimeout(ctx, request.Time)
	defer cancel()
	before, after, err := d.previewRequest(ctx, change)
	if err != nil {
		return nil, err
	}
	if _, err := d.revisions.Open(after); err != nil {
		return nil, err
	}
	return json.Marshal(d.tryServices(ctx, d.outageChange(before, after), request, nil))
}
