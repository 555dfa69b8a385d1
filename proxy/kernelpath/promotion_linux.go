package kernelpath

import (
	"cmp"
	"errors"
	"math/rand/v2"
	"time"

	"pen/internal/base/inet"

	"golang.org/x/sys/unix"
)

const (
	// patience is how long a promotion keeps a sender stopped while the number of its undelivered
	// bytes does not change. Then the attempt is given up.
	patience = time.Second
	// A promotion that is given up for a temporary reason is tried again after minBackoff. The delay
	// doubles with each attempt, up to maxDoublings times.
	minBackoff   = time.Second
	maxDoublings = 6
	// minPoll and maxPoll bound the time between steps while a promotion waits for the peers' packets
	// or for a backlog to be flushed.
	minPoll, maxPoll = time.Millisecond, 50 * time.Millisecond
	// maxUnseen is how many attempts may end with OtherRoute or NeedsTimestamps before the promotion is
	// given up for good. One such attempt proves little: the eBPF programs also miss a probe that waits
	// for a neighbour entry.
	maxUnseen = 3
	// A peer from which no packet has been seen is probed at once, or after firstProbe if there are
	// undelivered bytes, and then every probeGap: Linux answers only two probes a second. After
	// listenTime the attempt is given up.
	firstProbe, probeGap, listenTime = 5 * time.Millisecond, 600 * time.Millisecond, 2 * time.Second
)

// A Promotion moves one relayed connection into the kernel. It is not safe for concurrent use.
type Promotion struct {
	path *Path
	id   uint64 // the owner of the sockets' table entries in Path.owners, until they are joined
	ends [2]end

	last     Outcome   // the result of the last attempt at promotion
	resume   time.Time // when the next attempt at promotion begins
	attempts int
	unseen   int

	began, progress time.Time // when this promotion attempt began, and when backlog last changed
	backlog         int       // undelivered bytes from the peers that were shown a closed window
	nextProbe       time.Time // when to probe a peer from which no packet has been seen
}

// An end is the relay's socket to the client or to the server, with its state in the promotion.
type end struct {
	socket
	flow  inet.Flow
	mtu   uint32 // the path MTU towards this side
	state uint8  // state of the socket's entry in the kernel's table; 0: no entry
	heard bool   // the ingress program has seen a packet of this side, and no trial is pending
	asked bool   // the opposite peer was probed to acknowledge this peer's last bytes

	trial timestampTrial
}

// Promote prepares the promotion of a connection, given its two sockets. The caller goes on relaying,
// and calls Step until the promotion is over, or Abort.
func (p *Path) Promote(client, server int) *Promotion {
	return &Promotion{
		path: p,
		id:   rand.Uint64(),
		ends: [2]end{{fd: client}, {fd: server}},
	}
}

// Step advances the promotion without blocking. buffered is how many bytes the caller has read from
// each side and not yet written to the other. The sockets must not be used during the call.
func (m *Promotion) Step(now time.Time, buffered [2]int) Outcome {
	switch {
	case m.over():
		return m.last
	case now.Before(m.resume):
		return Outcome{Reason: m.last.Reason, Retry: m.resume.Sub(now)}
	case m.began.IsZero():
		if reason := m.obstacle(); reason != 0 {
			return m.giveUp(now, reason)
		}
		m.began = now
		m.progress = now
		m.nextProbe = now
		// Delay the first probe if there are undelivered bytes, since both peers then send soon anyway.
		// Peers limit their answers to probes, so an early probe could leave the later probe of
		// Promotion.flush unanswered.
		if m.backlogs(buffered) != [2]int{} {
			m.nextProbe = now.Add(firstProbe)
		}
	}
	if !m.heard() {
		if reason := m.listen(now); reason != 0 {
			return m.giveUp(now, reason)
		}
		if !m.heard() {
			return Outcome{Reason: m.last.Reason, Retry: min(max(now.Sub(m.began)/2, minPoll), maxPoll)}
		}
		m.began = now
		m.progress = now
	}
	backlog := m.backlogs(buffered)
	if backlog == [2]int{} && !m.failed() {
		joined, reason := m.join()
		if joined != nil {
			m.last = Outcome{Joined: joined}
			return m.last
		}
		if reason != Backlog {
			return m.giveUp(now, reason)
		}
		backlog = m.backlogs(buffered)
	}
	if reason := m.flush(now, backlog); reason != 0 {
		return m.giveUp(now, reason)
	}
	return Outcome{Reason: Backlog, Retry: min(max(now.Sub(m.began)/8, minPoll), maxPoll)}
}

// Abort ends a promotion that is not over, and leaves the connection to its sockets. It must be
// called before they are closed.
func (m *Promotion) Abort() {
	if !m.over() {
		m.reopen(Client)
		m.reopen(Server)
		m.last = Outcome{Reason: Failed}
	}
}

// Err returns the error behind the reason Failed, or nil if no system call has failed.
func (m *Promotion) Err() error { return cmp.Or(m.ends[Client].err, m.ends[Server].err) }

func (m *Promotion) over() bool { return m.last != Outcome{} && m.last.Retry == 0 }

func (m *Promotion) failed() bool { return m.Err() != nil }

// giveUp undoes the attempt, and schedules another if the reason may be temporary.
func (m *Promotion) giveUp(now time.Time, reason Reason) Outcome {
	m.reopen(Client)
	m.reopen(Server)
	m.last = Outcome{Reason: reason}
	unseen := reason == OtherRoute || reason == NeedsTimestamps
	if unseen {
		m.unseen++
	}
	if reason <= NoLease || (unseen && m.unseen < maxUnseen) {
		m.last.Retry = minBackoff << min(m.attempts, maxDoublings)
		m.resume, m.began = now.Add(m.last.Retry), time.Time{}
		m.attempts++
	}
	return m.last
}

// obstacle returns the reason why no attempt can begin now, or 0. It sends nothing to the peers.
func (m *Promotion) obstacle() Reason {
	var announced, takes [2]int
	var timestamps [2]bool
	for s := range m.ends {
		e := &m.ends[s]
		e.flow = e.socket.flow()
		if m.path.ifindex(e.flow.Local.Addr()) == 0 {
			return NotVirtual
		}
		info := e.info()
		if info.State != tcpEstablished || !e.flow.Remote.IsValid() {
			return HalfClosed
		}
		announced[s], takes[s] = ownSegmentSize(info), e.peerSegmentSize(info, e.flow)
		e.mtu, timestamps[s] = info.Pmtu, info.Options&optionTimestamps != 0
	}
	for _, s := range sides {
		m.ends[s].trial = timestampTrial{pending: !m.ends[s].heard && timestamps[s] && !timestamps[s.other()]}
	}
	switch {
	case m.failed():
		return Failed
	case m.ends[Client].flow.Local.Addr().Is6() != m.ends[Server].flow.Local.Addr().Is6():
		return MixedFamilies
	// The segment size that a client has announced is the limit of its own path, so it sends no
	// larger segments either.
	case announced[Server] > takes[Client] || min(announced[Client], takes[Client]) > takes[Server]:
		return SegmentTooLarge
	case !m.path.leased(m.path.now()):
		return NoLease
	case m.path.Len() >= m.path.capacity:
		return TableFull
	}
	return 0
}

func (m *Promotion) heard() bool { return m.ends[Client].heard && m.ends[Server].heard }

// listen notes which peers the ingress program has seen a packet of, and probes the others. Packets
// that arrive on another interface reach the sockets, but could not be forwarded.
func (m *Promotion) listen(now time.Time) Reason {
	probe := !now.Before(m.nextProbe)
	if probe {
		m.nextProbe = now.Add(probeGap)
	}
	for _, s := range sides {
		e := &m.ends[s]
		switch {
		case e.heard:
			continue
		case e.info().State != tcpEstablished:
			return HalfClosed
		case e.state == 0:
			if reason := m.enter(s, stateListen); reason != 0 {
				return reason
			}
		}
		if e.trial.pending {
			m.tryWithoutTimestamps(e, probe)
		} else if probe && m.lastSent(s).Ifindex == 0 {
			e.probe()
		}
		e.heard = !e.trial.pending && m.lastSent(s).Ifindex != 0
		if e.heard {
			m.leave(s)
		}
	}
	switch {
	case m.failed():
		return Failed
	case m.heard() || now.Sub(m.began) <= listenTime:
		return 0
	case m.ends[Client].trial.pending || m.ends[Server].trial.pending:
		return NeedsTimestamps
	}
	return OtherRoute
}

// backlogs returns the bytes of each side that this node has received, and the other side has not
// acknowledged.
func (m *Promotion) backlogs(buffered [2]int) [2]int {
	for _, s := range sides {
		buffered[s] += m.ends[s].queued(unix.SIOCINQ) + m.ends[s.other()].queued(unix.SIOCOUTQ)
	}
	return buffered
}

// flush stops the senders that have a backlog, by showing them a closed window. It stops the second
// sender only when the first has no backlog left, since a peer may have to write before it reads
// on.
func (m *Promotion) flush(now time.Time, backlog [2]int) Reason {
	first := Client
	// Begin with the side that has the larger backlog, and with the other side on every second
	// attempt.
	if (backlog[Server] > backlog[Client]) == (m.attempts%2 == 0) {
		first = Server
	}
	stopped := 0
	for _, s := range [2]Side{first, first.other()} {
		e, other := &m.ends[s], &m.ends[s.other()]
		if e.info().State != tcpEstablished {
			return HalfClosed
		}
		if e.state == 0 && backlog[s] > 0 && (other.state == 0 || backlog[s.other()] == 0) {
			if reason := m.enter(s, stateNarrow); reason != 0 {
				return reason
			}
		}
		if e.state == 0 {
			continue
		}
		stopped += backlog[s]
		if !e.asked &&
			backlog[s] > 0 &&
			backlog[s] == other.queued(unix.SIOCOUTQ) &&
			other.queued(unix.SIOCOUTQNSD) == 0 {
			e.asked = true
			other.probe() // ask for the acknowledgement now: a delayed one would take 40 ms or more
		}
	}
	switch {
	case m.failed():
		return Failed
	case stopped != m.backlog:
		m.backlog = stopped
		m.progress = now
	case now.Sub(m.progress) > patience:
		return Backlog
	}
	return 0
}

// join stops both sockets from sending, verifies that they hold no data, and lets the kernel forward.
// The reason Backlog means that data has arrived meanwhile; both senders are then stopped for the next
// step.
func (m *Promotion) join() (*Joined, Reason) {
	// Nothing is acknowledged from here on, so a peer retransmits whatever the sockets still receive.
	for _, s := range sides {
		if reason := m.enter(s, stateHold); reason != 0 {
			return nil, reason
		}
	}
	j := new(Joined)
	for _, s := range sides {
		if reason := m.describe(s, &j.peers[s]); reason != 0 {
			return nil, reason
		}
	}
	switch backlog := m.backlogs([2]int{}); {
	case m.failed():
		return nil, Failed
	case !m.path.leased(m.path.now()):
		return nil, NoLease
	case backlog != [2]int{} || m.ends[Client].readable() || m.ends[Server].readable():
		if reason := cmp.Or(m.enter(Client, stateNarrow), m.enter(Server, stateNarrow)); reason != 0 {
			return nil, reason
		}
		return nil, Backlog
	}
	entries, err := m.forward(j)
	m.ends[Client].check(err)
	if err != nil {
		return nil, Failed
	}
	for _, s := range sides {
		// In repair mode the socket closes silently. Entering that mode has just worked in describe; if
		// it failed now, the egress program would drop the FIN.
		m.ends[s].set(unix.IPPROTO_TCP, unix.TCP_REPAIR, unix.TCP_REPAIR_ON)
		// Send the peer the other peer's window, and any acknowledgement that was held back. If this
		// segment is lost, the peer asks again.
		_ = m.path.inject(m.path.segmentTo(j, &entries, s))
	}
	return j, 0
}

// describe fills p with the TCP state of the socket towards s, whose entry must be in stateHold.
func (m *Promotion) describe(s Side, p *peer) Reason {
	e := &m.ends[s]
	p.flow = e.flow
	p.seq, p.ack = e.numbers(true)
	sent, info := m.lastSent(s), e.info()
	p.window = info.Snd_wnd
	p.clock = sent.Tsecr
	p.ownClock = sent.Tsval
	p.scale, p.ownScale = windowScales(info)
	p.timestamps, p.sack = info.Options&optionTimestamps != 0, info.Options&optionSACK != 0
	switch {
	case e.err != nil:
		return Failed
	case info.State != tcpEstablished:
		return HalfClosed
	case sent.Ifindex == 0 || sent.Ifindex != m.path.ifindex(e.flow.Local.Addr()):
		return OtherRoute
	}
	return 0
}

// enter writes the table entry of the socket towards s, with stateListen, stateNarrow or stateHold.
func (m *Promotion) enter(s Side, state uint8) Reason {
	p, e := m.path, &m.ends[s]
	p.mu.Lock()
	defer p.mu.Unlock()
	// put may overwrite an entry of an earlier connection with the same addresses and ports, which
	// has ended.
	if err := p.put(m.id, keyOf(e.flow), &entry{State: state}); errors.Is(err, unix.E2BIG) || errors.Is(err, unix.ENOMEM) {
		return TableFull
	} else if err != nil {
		e.check(err)
		return Failed
	}
	e.state = state
	return 0
}

// leave removes the entry of the socket towards s.
func (m *Promotion) leave(s Side) {
	e := &m.ends[s]
	m.path.mu.Lock()
	defer m.path.mu.Unlock()
	m.path.erase(keyOf(e.flow))
	e.state = 0
	e.asked = false
}

// lastSent returns what the eBPF programs have noted in the entry of the socket towards s.
func (m *Promotion) lastSent(s Side) (sent entry) {
	m.path.mu.RLock()
	defer m.path.mu.RUnlock()
	m.ends[s].check(m.path.get(keyOf(m.ends[s].flow), &sent))
	return sent
}

func (m *Promotion) forward(j *Joined) (entries [2]entry, err error) {
	p := m.path
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.now()
	for _, s := range sides {
		entries[s] = j.entry(s, p.link(j.Flow(s.other()).Local.Addr()), now)
		entries[s].HeardAt, entries[s].MTU = now, uint64(m.ends[s.other()].mtu)
		if err := p.put(j.id(), keyOf(j.Flow(s)), &entries[s]); err != nil {
			return entries, err
		}
	}
	return entries, nil
}

// reopen removes the entry of the socket towards s, and shows the peer the socket's real window.
func (m *Promotion) reopen(s Side) {
	e := &m.ends[s]
	if e.state == stateListen {
		m.leave(s)
	}
	if e.state == 0 {
		return
	}
	_, written := e.numbers(true)
	sent, unsent, info := m.lastSent(s), e.queued(unix.SIOCOUTQNSD), e.info()
	m.leave(s)
	if e.err != nil || sent.Ifindex == 0 {
		return
	}
	// The socket believes that its window is open, and would send no update. If this update is lost,
	// the peer's window probe gets another.
	_ = m.path.inject(segment{
		flow:       e.flow,
		seq:        written - uint32(unsent),
		ack:        uint32(sent.Ack),
		flags:      flagACK,
		window:     uint16(sent.Window),
		timestamps: info.Options&optionTimestamps != 0,
		tsval:      sent.Tsval,
		tsecr:      sent.Tsecr,
	})
}
