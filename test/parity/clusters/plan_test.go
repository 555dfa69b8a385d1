//go:build linux

package clusters

import (
	"fmt"
	"math"
	"math/rand/v2"
	"time"
)

type shape string

const (
	pair      shape = "a pair"
	trio      shape = "three nodes"
	witnessed shape = "a pair with a witness"
)

// source is where pen's file comes from.
type source string

const (
	imported  source = "the import"
	recipe    source = "the recipe"
	surviving source = "the recipe and survive"

	importedSurviving source = "the import and survive" // only in the table of short faults
)

// part is what is away in a fault.
type part string

const (
	wholeSwitch part = "the switch"
	frontSwitch part = "the clients' switch"
	router      part = "the router"
	standby     part = "a standby"
	witness     part = "the witness"
	holder      part = "the holder"
	oneServer   part = "one server"
	allServers  part = "every server"
)

// manner is how a part is away.
type manner string

const (
	silent    manner = "passes no packets"
	unplugged manner = "has no carrier"
	frozen    manner = "is frozen" // its kernel still answers
	off       manner = "has no power"
	refusing  manner = "refuses connects"
	severed   manner = "is cut off from the servers, and then from all"
)

// span is an interval. Like all times, it counts from the start of the play.
type span struct{ from, to time.Duration }

func (s span) length() time.Duration { return s.to - s.from }
func (s span) overlaps(o span) bool  { return s.from <= o.to && o.from <= s.to }

type fault struct {
	part   part
	manner manner
	span
	server  string // the one, if the part is oneServer
	endless bool   // its planned span only places the clients
}

// lasting returns a first fault.
func lasting(p part, m manner, seconds float64) fault {
	length := time.Duration(seconds * float64(time.Second))
	return fault{part: p, manner: m, span: span{firstFault, firstFault + length}, server: serverName(0)}
}

func (f fault) String() string {
	if f.endless {
		return fmt.Sprintf("%s %s for good", f.part, f.manner)
	}
	return fmt.Sprintf("%s %s for %.2g s", f.part, f.manner, f.length().Seconds())
}

// request is sent at a time, or after the previous response. No server answers it before delay has passed.
type request struct{ at, delay time.Duration }

// script has the requests of one connection.
type script []request

// group is some users who behave alike. Each has an address and a cookie of its own.
type group struct {
	name    string
	users   int
	port    uint16
	scripts []script
}

// writes reports whether the users number their requests, and reconnect after an error.
func (g group) writes() bool { return g.port == tcpStorePort || g.port == webStorePort }

// busyWriter is the group that sends keepalive probes throughout, and so learns of a takeover while
// it waits for a response.
const busyWriter = "busy writer"

const (
	stagger    = 10 * time.Millisecond // between the users of a group
	firstFault = 2500 * time.Millisecond
	aftermath  = 5 * time.Second // from the end of the last fault to the last requests
)

// plan is all that a seed draws.
type plan struct {
	shape     shape
	source    source
	degraded  bool // a standby has been stopped beforehand
	lively    bool // clients connect during the faults, so that not only the checks notice them
	colocated bool // the servers run on the first two nodes
	operated  bool // an operator takes a server out during the last fault
	faults    []fault
	groups    []group
	end       time.Duration
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

func newPlan(seed uint64) *plan {
	r := rand.New(rand.NewPCG(seed, 0))
	p := &plan{
		shape:    pick(r, pair, pair, trio, witnessed),
		source:   pick(r, imported, imported, recipe, surviving),
		degraded: r.IntN(6) == 0,
		lively:   r.IntN(3) > 0,
	}
	if first := p.drawFault(r, firstFault); first.length() < 5*time.Second {
		p.drawFault(r, first.to+pick(r, 3*time.Second, 6*time.Second))
	}
	p.vary(rand.New(rand.NewPCG(seed, 4)))
	p.prolong(rand.New(rand.NewPCG(seed, 5)))
	p.end = p.faults[len(p.faults)-1].to + aftermath
	p.addSessions()
	p.addSlowUsers(r)
	p.addWriters()
	for _, f := range p.faults {
		p.addConnections(f.from - 2*time.Second)
		if p.lively {
			// The holder has not replicated the last of these when the fault begins.
			p.add("newcomers", 30, tcpPort, script{{at: f.from - 25*stagger}})
			// After a takeover, these are on the new holder when the old one returns.
			p.addConnections(f.to - min(f.length()/4, time.Second))
		}
	}
	return p
}

func (p *plan) drawFault(r *rand.Rand, from time.Duration) fault {
	parts := []part{wholeSwitch, frontSwitch, router, oneServer, allServers}
	if !p.degraded {
		parts = append(parts, holder, holder, standby)
	}
	if p.shape == witnessed {
		parts = append(parts, witness, witness)
	}
	f, manners := fault{part: pick(r, parts...), server: serverName(0)}, []manner{silent, unplugged}
	switch f.part {
	case holder, standby, witness:
		manners = append(manners, frozen, off)
	case oneServer, allServers:
		manners = append(manners, frozen, refusing)
	}
	tenths := math.Round(2 * math.Pow(100, r.Float64())) // 0.2 to 20 s, and half of them under 2
	f.manner, f.span = pick(r, manners...), span{from, from + time.Duration(tenths)*time.Second/10}
	p.faults = append(p.faults, f)
	return f
}

// vary has random numbers of its own, so that a new choice here leaves the rest of each plan as it is.
func (p *plan) vary(r *rand.Rand) {
	p.operated = r.IntN(2) == 0
	if p.degraded { // it has no node to spare
		return
	}
	p.colocated = r.IntN(3) == 0
	for i := range p.faults {
		f := &p.faults[i]
		ofCable := f.manner == silent || f.manner == unplugged
		switch {
		case ofCable && f.part == holder && r.IntN(2) == 0:
			f.manner = severed
		case ofCable && p.colocated && (f.part == oneServer || f.part == allServers):
			f.part, f.manner = pick(r, holder, standby), severed
		}
	}
	if r.IntN(4) > 0 {
		return
	}
	f := &p.faults[len(p.faults)-1]
	f.endless, f.to = true, f.from+15*time.Second
	if !p.colocated && r.IntN(2) == 0 {
		f.part, f.manner = oneServer, pick(r, silent, unplugged)
	} else {
		f.part, f.manner = pick(r, holder, standby), pick(r, off, off, severed, frozen)
	}
}

// prolong lets some outages of all servers outlast the 30 seconds of on_down_after.
func (p *plan) prolong(r *rand.Rand) {
	if f := &p.faults[len(p.faults)-1]; f.part == allServers && r.IntN(4) == 0 {
		f.to = f.from + 35*time.Second
	}
}

func (p *plan) add(name string, users int, port uint16, scripts ...script) {
	p.groups = append(p.groups, group{name, users, port, scripts})
}

// every returns requests at an interval, and a last one at the end of the plan.
func (p *plan) every(interval, from time.Duration) (s script) {
	for at := from; at < p.end; at += interval {
		s = append(s, request{at: at})
	}
	return append(s, request{at: p.end})
}

// apart gives each request a connection of its own.
func (s script) apart() (all []script) {
	for _, r := range s {
		all = append(all, script{r})
	}
	return all
}

func (p *plan) addConnections(from time.Duration) {
	const users = 2
	for _, port := range []uint16{tcpPort, webPort} {
		p.add("idle", users, port, p.every(p.end, from))
		p.add("busy", users, port, p.every(250*time.Millisecond, from+users*stagger))
	}
}

// addWriters adds two of each kind, one for each server.
func (p *plan) addWriters() {
	const turn = 100 * time.Millisecond
	for _, port := range []uint16{tcpStorePort, webStorePort} {
		p.add(busyWriter, 2, port, p.every(2*turn, 0))
		p.add("idle writer", 2, port, p.every(p.end, turn))
		p.add("waiting writer", 2, port, script{{at: 2 * turn}, {time.Second, p.end - time.Second}})
	}
}

func (p *plan) addSessions() {
	interval := p.end
	if p.lively {
		interval = 1300 * time.Millisecond
	}
	for _, port := range []uint16{tcpPort, webPort} {
		p.add("sticky", 4, port, p.every(interval, 0).apart()...)
	}
}

// addSlowUsers fills the quiet service, whose servers then send nothing for a long time.
func (p *plan) addSlowUsers(r *rand.Rand) {
	waitFor := func(d time.Duration) script { return script{{}, {time.Second, d}} }
	if r.IntN(2) == 0 {
		p.add("slow page", 6, quietPort, waitFor(8*time.Second), script{{at: 7500 * time.Millisecond}})
	} else {
		p.add("long poll", 6, quietPort, waitFor(p.end-time.Second), script{{at: p.end - time.Second}})
	}
}

func (p *plan) String() string {
	text := fmt.Sprintf("%s, %s, degraded %t, lively %t, colocated %t, operated %t", p.shape, p.source, p.degraded, p.lively, p.colocated, p.operated)
	for _, f := range p.faults {
		text += fmt.Sprintf("; at %v %v", f.from, f)
	}
	return text
}
