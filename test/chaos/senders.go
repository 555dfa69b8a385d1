//go:build linux

package main

import (
	"fmt"
	"slices"
	"time"

	"pen/test/lib/lab"
)

// A node may send from the address while it has the lease, or a grant of the holder. Neither can be
// seen from outside. But a node with the lease answers for the address, and a grant needs a holder
// that the node can talk to.

const (
	// transferTime is how long a holder that has begun a transfer serves on without a successor.
	transferTime = time.Second
	// queueTime is how long the kernel keeps packets for a neighbour that does not answer.
	queueTime = 3 * time.Second
)

// contact is what the nodes could do since a moment, until the next one.
type contact struct {
	since time.Time
	nodes []reach
}

type reach struct {
	peers   []int     // with which it can talk in both directions
	linked  bool      // its cable is in
	started time.Time // its program
}

// markContact records the contacts. During a change all are possible. It is called with mu held.
func (w *world) markContact(now time.Time) {
	c := contact{since: now}
	for n, m := range w.nodes {
		r := reach{linked: m.linked, started: m.started}
		for other := range w.nodes {
			if other != n && (w.busy > 0 || w.hears(n, other) && w.hears(other, n) && !w.muted) {
				r.peers = append(r.peers, other)
			}
		}
		c.nodes = append(c.nodes, r)
	}
	w.contacts = append(w.contacts, c)
}

// contactsSince returns the contacts from a moment on, and forgets the earlier ones.
func (w *world) contactsSince(from time.Time) []contact {
	w.mu.Lock()
	defer w.mu.Unlock()
	for len(w.contacts) > 1 && w.contacts[1].since.Before(from) {
		w.contacts = w.contacts[1:]
	}
	return slices.Clone(w.contacts)
}

// senderJudge looks at the packets from the address.
type senderJudge struct {
	names []string    // of the nodes
	held  []time.Time // when each last answered for the address, before the packets that come next
}

// senderEvidence is what packets are judged by.
type senderEvidence struct {
	lab.Sight
	contacts []contact
	// How long a node may send after its last answer, and after its last contact with a holder.
	lease, grant time.Duration
}

// look returns a violation for each node that has sent without a right to, and the number of
// packets that are in doubt because the observer did not run.
func (j *senderJudge) look(packets []lab.Packet, e senderEvidence) (wrong []string, void int) {
	stray := make([][]lab.Packet, len(j.names))
	for _, p := range packets {
		n := slices.Index(j.names, p.Node)
		switch {
		case j.allowed(n, p.At, e):
		case stalled(span{p.At.Add(-e.lease), p.At.Add(answerDelay)}, e.Stalls) > answerDelay:
			void++
		default:
			stray[n] = append(stray[n], p)
		}
	}
	for n, all := range stray {
		if len(all) > 0 {
			wrong = append(wrong, fmt.Sprintf("%s sent from the address without lease or grant, from %s to %s; the first packet: %v",
				j.names[n], clock(all[0].At), clock(all[len(all)-1].At), all[0]))
		}
		j.held[n] = j.lastAnswer(n, time.Now(), e.Answers)
	}
	return wrong, void
}

// lastAnswer is when node n last answered for the address, up to a moment.
func (j *senderJudge) lastAnswer(n int, until time.Time, answers []lab.Answer) time.Time {
	for _, a := range slices.Backward(answers) {
		if !a.From.After(until) && slices.Contains(a.Nodes, j.names[n]) {
			if a.To.After(until) {
				return until
			}
			return a.To
		}
	}
	if j.held[n].After(until) {
		return until
	}
	return j.held[n]
}

func (j *senderJudge) allowed(n int, at time.Time, e senderEvidence) bool {
	soon := at.Add(answerDelay)
	held := j.lastAnswer(n, soon, e.Answers)
	if at.Sub(held) <= e.lease {
		return true
	}
	for i, c := range e.contacts {
		ago := time.Duration(0) // since it ended
		if i+1 < len(e.contacts) {
			ago = at.Sub(e.contacts[i+1].since)
		}
		r := c.nodes[n]
		switch {
		case c.since.After(soon):
		case !r.linked && ago <= queueTime:
			return true
		case ago <= e.grant && held.After(r.started) && slices.ContainsFunc(r.peers, func(holder int) bool {
			return at.Sub(j.lastAnswer(holder, soon, e.Answers)) <= e.grant
		}):
			return true
		}
	}
	return false
}

// lookAtSenders judges the packets up to a moment that the observer has reported on.
func (p *play) lookAtSenders(r round, to time.Time, v *verdict) []string {
	beat := heartbeat
	if r.strikes[0].kind.retimes {
		beat = slowHeartbeat
	}
	// A lease or a grant lasts half a heartbeat timeout. The rest is for the observer.
	e := senderEvidence{lease: beat + answerDelay, grant: beat + answerDelay}
	if len(r.strikes) > 1 || !r.strikes[0].kind.sudden {
		e.lease += transferTime + answerDelay
	}
	packets, err := p.sent.Take(to.Add(-answerDelay))
	if err != nil {
		return []string{"the observers are not to be trusted: " + err.Error()}
	}
	from := to
	if len(packets) > 0 {
		from = packets[0].At
	}
	e.Sight, e.contacts = p.watch.Sight(from.Add(-e.lease), to), p.world.contactsSince(from.Add(-queueTime))
	wrong, void := p.senders.look(packets, e)
	v.packets, v.voidPackets = len(packets), void
	return wrong
}
