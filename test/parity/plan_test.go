//go:build linux

package parity

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// Time is counted in rounds. A round lasts at least roundTime, and until both proxies have answered
// a heartbeat, so a busy machine stretches the plan and all its deadlines.
const (
	roundTime = 250 * time.Millisecond
	warmUp    = 8
	phase     = 32 // a server is away for one phase, and back for the next
	episodes  = 3
	rounds    = warmUp + episodes*2*phase
)

// role orders the servers: a client gets one of the lowest role that is available.
type role int

const (
	regular role = iota
	backup
	emergency
)

// fault is what is wrong with a server; empty: nothing.
type fault string

const (
	hung fault = "hangs"       // it answers TCP afterwards, and UDP never
	dead fault = "dies"        // its port is closed
	off  fault = "loses power" // its machine sends nothing
)

// status is the condition of a server in one round.
type status struct {
	fault   fault
	command string // with which the operator has taken it out
	closed  bool   // the operator ends its connections in this round
}

const (
	drain = "state drain"
	maint = "state maint"
)

func (s status) available() bool { return s == status{} }
func (s status) leaving() bool   { return s.command != "" && s.command != drain }

// habit is how a group of clients behaves.
type habit struct {
	name    string
	count   int
	every   int // rounds from one message to the next
	verb    verb
	size    int  // of a message's padding
	session bool // it keeps its connection or port
	fresh   bool // each message comes from a new address
	slow    bool // it reads half as fast as it asks
	deaf    bool // it reads nothing, so a message is done when it arrives
}

// plan is all that a seed draws.
type plan struct {
	setup
	roles  []role // by server
	habits []habit
	status [rounds][]status // by round and server
	events map[int]event    // by round
	story  []string
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

func newPlan(seed uint64) *plan {
	r := rand.New(rand.NewPCG(seed, 0))
	p := &plan{setup: drawSetup(r), roles: make([]role, pick(r, 1, 2, 2, 3)), events: map[int]event{}}
	if r.IntN(2) == 0 {
		p.roles = append(p.roles, backup)
	}
	if !p.udp() && r.IntN(4) == 0 {
		p.roles = []role{regular, backup} // as for a database
	}
	if r.IntN(3) == 0 {
		p.roles = append(p.roles, emergency)
	}
	p.drawHabits(r)
	for i := range p.status {
		p.status[i] = make([]status, len(p.roles))
	}
	events := []event{strays, scan, burst, pause, vanish, reload}
	for i, n := range r.Perm(len(events))[:episodes] {
		start := warmUp + i*2*phase
		switch r.IntN(5) {
		case 0, 1:
			p.drawFault(r, start)
		case 2, 3:
			p.drawCommand(r, start)
		}
		at := start + pick(r, 0, 0, phase) + r.IntN(4)
		p.events[at] = events[n]
		p.tell("round %d: %s", at, events[n])
	}
	return p
}

func (p *plan) drawHabits(r *rand.Rand) {
	// Frequent queries hide what happens while a server gets no new client.
	every := pick(r, 4, phase)
	if p.udp() {
		every = pick(r, 1, every, phase)
	}
	p.habits = []habit{
		{name: "new clients", count: 4, every: every, verb: echo, fresh: true},
		{name: "returning clients", count: 3, every: every, verb: echo},
	}
	others := []habit{{name: "one-way senders", count: 3, every: 2, verb: note, session: true, deaf: true}}
	if p.udp() {
		others = append(others,
			habit{name: "sessions", count: 4, every: 2, verb: echo, session: true},
			habit{name: "large datagrams", count: 2, every: 2, verb: echo, session: true, size: pick(r, 1460, 4000, 15000)})
	} else {
		others = append(others,
			habit{name: "pooled connections", count: 4, every: pick(r, 2, 2, phase), verb: echo, session: true},
			habit{name: "long polls", count: 6, every: phase, verb: poll},
			habit{name: "slow readers", count: 2, every: 2, verb: echo, session: true, size: 15000, slow: true})
	}
	p.habits = append(p.habits, slices.DeleteFunc(others, func(habit) bool { return r.IntN(3) == 0 })...)
	for _, h := range p.habits {
		p.tell("%d %s, every %d rounds", h.count, h.name, h.every)
	}
}

// drawFault lets one server fail, or all regular ones.
func (p *plan) drawFault(r *rand.Rand, start int) {
	f, one, all := pick(r, hung, dead, off), r.IntN(len(p.roles)), r.IntN(3) == 0
	for server, role := range p.roles {
		if all && role == regular || !all && server == one {
			for i := range phase {
				p.status[start+i][server].fault = f
			}
			p.tell("round %d: server %d %s, until round %d", start, server, f, start+phase)
		}
	}
}

// drawCommand takes a server out. With maint, that is the deployment of operations.md.
func (p *plan) drawCommand(r *rand.Rand, start int) {
	command, stop, server := pick(r, maint, maint, maint, drain, drain, "state leave", "disable"), pick(r, dead, off), r.IntN(len(p.roles))
	if len(p.roles) == 1 {
		return
	}
	if p.roles[server] == emergency {
		server = 0
	}
	for i := range phase {
		s := status{command: command, closed: command == maint && i == 16}
		if command == maint && i > 16 && i < 26 {
			s.fault = stop
		}
		p.status[start+i][server] = s
	}
	p.tell("round %d: server %d %s, until round %d", start, server, command, start+phase)
}

func (p *plan) tell(format string, args ...any) {
	p.story = append(p.story, fmt.Sprintf(format, args...))
}

func (p *plan) String() string { return p.penService() + strings.Join(p.story, "\n") }
