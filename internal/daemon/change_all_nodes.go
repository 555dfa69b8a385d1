package daemon

import (
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"pen/cluster"
	"pen/internal/base/notice"
	"pen/internal/base/wait"
	"pen/internal/node/preflight"
	"pen/state"
)

const (
	// tryQuery asks a node for its preflight.Verdict. A result of requestFor follows.
	tryQuery = "try-change "
	// tryTimeout is how long a change waits for the verdicts.
	tryTimeout = 2 * time.Second
)

// checkOnAllNodes has every node try a change that needs something of the machine. Warnings go to
// the requester and the log.
func (d *daemon) checkOnAllNodes(ctx context.Context, c state.Command) error {
	if !slices.ContainsFunc(c.Ops, preflight.NeedsMachine) {
		return nil
	}
	before := d.state.View()
	c, after, err := d.previewChange(ctx, before, c)
	if err != nil {
		return err
	}
	own := d.process(ctx, before).Try(after)
	strict := slices.ContainsFunc(c.Ops, preflight.ChangesRevision)
	if own.Fails != "" || (strict && own.Lacks != "") {
		return errors.New(cmp.Or(own.Fails, own.Lacks))
	}
	all := d.hooks.tryOnNodes(ctx, c, own)
	warnings, err := preflight.Judge(all, strict)
	for _, w := range warnings {
		d.log.Warn("not every node has passed the check of a change", "result", w)
		notice.Warn(ctx, "%s", w)
	}
	var checked []string
	for _, v := range all {
		if v.Unchecked == "" {
			checked = append(checked, v.Node)
		}
	}
	if strict && len(checked) > 0 {
		notice.Advise(ctx, "checked on %s", strings.Join(checked, ", "))
	}
	return err
}

// tryOnNodes implements hooks.tryOnNodes.
func (m *member) tryOnNodes(ctx context.Context, c state.Command, own preflight.Verdict) []preflight.NodeVerdict {
	ctx, cancel := context.WithTimeout(ctx, tryTimeout)
	defer cancel()
	request := m.requestFor(c)
	nodes := slices.DeleteFunc(slices.Clone(m.node.Status().Members), func(n cluster.MemberStatus) bool { return n.Role == cluster.RoleWitness })
	all := make([]preflight.NodeVerdict, len(nodes))
	var asking sync.WaitGroup
	for i, n := range nodes {
		v := &all[i]
		v.Node, v.Candidacy = displayName(n, nodes), candidacyOf(n)
		switch {
		case n.Self:
			v.Verdict = own
		case v.Candidacy == preflight.Dead:
			v.Unchecked = "nothing is heard from it"
		default:
			asking.Go(func() {
				b, err := m.node.QueryWith(ctx, n.ID.String(), tryQuery, request)
				if err == nil {
					err = json.Unmarshal(b, &v.Verdict)
				}
				if err != nil {
					v.Unchecked = err.Error()
				}
			})
		}
	}
	asking.Wait()
	return all
}

// displayName returns a node's name if that is unique, and else its address.
func displayName(n cluster.MemberStatus, all []cluster.MemberStatus) string {
	if n.Name == "" ||
		slices.ContainsFunc(all, func(o cluster.MemberStatus) bool { return o.Name == n.Name && o.Addr != n.Addr }) {
		return n.Addr.Addr().String()
	}
	return n.Name
}

func candidacyOf(n cluster.MemberStatus) preflight.Candidacy {
	switch {
	case !n.Alive || n.Role == cluster.RoleAbsent:
		return preflight.Dead
	case n.Drained:
		return preflight.Drained
	case n.Holding || !n.Fitness.Capacity.IsZero():
		return preflight.Eligible
	}
	return preflight.Ineligible
}

// answerTry answers tryQuery.
func (d *daemon) answerTry(ctx context.Context, request []byte) ([]byte, error) {
	before, after, err := d.previewRequest(ctx, request)
	if err != nil {
		return nil, err
	}
	if _, err := d.revisions.Open(after); err != nil {
		return json.Marshal(preflight.Verdict{Fails: err.Error()})
	}
	return json.Marshal(d.process(ctx, before).Try(d.revisions.WithFiles(after)))
}

// requestFor encodes a change about which another node is asked: the index of this node's view, and the
// command.
func (m *member) requestFor(c state.Command) []byte {
	request, _ := c.Append(binary.AppendUvarint(nil, m.node.View().Index)) // the commit reports an error
	return request
}

// previewRequest returns the settings before and after the change in a result of requestFor.
func (d *daemon) previewRequest(ctx context.Context, request []byte) (before, after *state.View, err error) {
	index, n := binary.Uvarint(request)
	c, err := state.Decode(request[max(n, 0):])
	if err := errors.Join(err, d.Ready()); err != nil {
		return nil, nil, err
	}
	behind, cancel := context.WithTimeout(ctx, tryTimeout/4)
	defer cancel()
	_ = wait.Until(behind, 5*time.Millisecond, func() bool { return d.state.View().Index >= index }) // an older view usually does too
	before = d.state.View()
	after, err = before.Preview(c)
	return before, after, err
}
