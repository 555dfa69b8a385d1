package direct

import (
	"time"

	"pen/internal/host/neigh"
)

// frameHandler decides what to do with the frames of one interface. It is not safe for concurrent
// use.
type frameHandler struct {
	neighbours  *neighbours
	totals      *totals
	fragments   *fragmentTable
	tarpitLimit rateLimiter

	// onReachable is called when a server has become reachable.
	onReachable func()
}

// action is what becomes of a frame: it is sent on, answered, or neither.
type action uint8

const (
	drop         action = iota
	forwardFrame        // send the frame, which was modified in place
	replyFrame          // send the reply that handle has appended to its buffer
)

// handle decides about one frame. A frame to forward is modified in place; a reply is appended to
// b, which is returned. packets and answers are the results of Options.Allowed.
func (f *frameHandler) handle(rt *routeTable, frame, b []byte, packets, answers bool, now time.Time) (action, []byte) {
	k := parse(frame)
	switch k.kind {
	case broken:
		if rt.routes[k.dst] != nil {
			f.totals.malformed.Add(1)
		}
	case request:
		if !k.src.IsUnspecified() {
			f.learn(&k)
		}
		return f.answerNeighbour(rt, &k, b, answers)
	case reply:
		f.learn(&k)
	case segment:
		if rt.routes[k.dst] == nil {
			return f.tarpit(rt, frame, &k, b, answers, now)
		}
		return f.forward(rt, frame, &k, packets, now), b
	case laterFragment, icmpError:
		return f.forward(rt, frame, &k, packets, now), b
	}
	return drop, b
}

func (f *frameHandler) learn(k *packet) {
	if f.neighbours.learn(k.src, k.from) {
		f.onReachable()
	}
}

// answerNeighbour answers an ARP request or neighbour solicitation for a service's or the tarpit's
// address. Announcements get no answer, and the tarpit also ignores duplicate address probes.
func (f *frameHandler) answerNeighbour(rt *routeTable, k *packet, b []byte, answers bool) (action, []byte) {
	switch {
	case !answers || k.src == k.dst || k.from == rt.mac:
	case rt.answersFor(k.dst):
		f.totals.answers.Add(1)
		return f.reply(rt, k, b)
	case !k.src.IsUnspecified() && rt.inTarpit(k.dst):
		if !f.tarpitLimit.allow() {
			f.totals.tarpitLimited.Add(1)
			break
		}
		f.totals.tarpitReplies.Add(1)
		return f.reply(rt, k, b)
	}
	return drop, b
}

func (f *frameHandler) reply(rt *routeTable, k *packet, b []byte) (action, []byte) {
	frame, err := neigh.Reply(rt.mac[:], neigh.Message{Sender: k.src, MAC: k.from[:], Target: k.dst})
	if err != nil {
		return drop, b
	}
	return replyFrame, append(b, frame...)
}

// forward rewrites the frame's MACs so that it goes to a server.
func (f *frameHandler) forward(rt *routeTable, frame []byte, k *packet, packets bool, now time.Time) action {
	// The socket's filter has rejected frames for other machines. The destination need not be rt.mac,
	// because a balance-alb bond also receives at the MACs of its other members.
	if frame[0]&1 != 0 {
		return drop // broadcast or multicast: not from a client
	}
	v, reported := f.selectServer(rt, k, packets, now)
	if v == nil {
		return drop
	}
	to, ok := v.neighbour.mac()
	switch {
	case !ok:
		v.service.noServer.Add(1)
		return drop
	case to == mac(frame[6:12]):
		// The frame came from the chosen server. If that server forwards too, it could loop for ever.
		f.totals.looped.Add(1)
		return drop
	}
	if k.kind == segment && k.moreFragments {
		f.fragments.remember(k, v, now)
	}
	copy(frame, to[:])
	copy(frame[6:], rt.mac[:])
	s := v.service
	s.packets.Add(1)
	s.bytes.Add(uint64(len(frame)))
	v.packets.Add(1)
	v.bytes.Add(uint64(len(frame)))
	if reported {
		s.icmpErrors.Add(1)
	}
	return forwardFrame
}

// selectServer returns the server for a packet, or nil if the packet is to be dropped. reported
// means that the packet is an ICMP error.
func (f *frameHandler) selectServer(rt *routeTable, k *packet, packets bool, now time.Time) (to *server, reported bool) {
	if k.kind == laterFragment {
		if rt.routes[k.dst] == nil || !packets {
			return nil, false
		}
		if to = f.fragments.lookup(k, now); to == nil || to.neighbour == nil {
			f.totals.orphanFragments.Add(1)
			return nil, false
		}
		return to, false
	}
	r := rt.lookup(k.dst, k.proto, k.dport)
	if r == nil {
		return nil, false
	}
	if !packets {
		f.totals.standby.Add(1)
		return nil, false
	}
	i := NoServer
	if c := r.choice.Load(); c != nil {
		i = c.Server(k.src, k.sport)
	}
	switch {
	case i == Denied:
		r.denied.Add(1)
		return nil, false
	case i < 0 || i >= len(r.servers) || r.servers[i].neighbour == nil:
		r.noServer.Add(1)
		return nil, false
	}
	return &r.servers[i], k.kind == icmpError
}
