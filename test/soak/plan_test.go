//go:build linux

package soak

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"pen/test/lib/rig"
)

// fault is what a server does with a request, beyond answering it.
type fault string

const (
	noFault      fault = "none"
	closes       fault = "closes"        // announces the close
	unframed     fault = "unframed"      // the body ends with the connection
	hangsUp      fault = "hangs-up"      // closes after the response, unannounced
	crosses      fault = "crosses"       // closes when the next request arrives, which it does not run
	surplus      fault = "surplus"       // sends more bytes with the response
	secondAnswer fault = "second-answer" // these bytes are a valid response
	lateSurplus  fault = "late-surplus"  // sends more bytes when the next request has arrived
	lateAnswer   fault = "late-answer"   // these bytes are a valid response
	unread       fault = "unread"        // refuses the request, and takes its body for the next one
	early        fault = "early"         // refuses the request before its body, and closes
	short        fault = "short"         // closes in the middle of the body
	silent       fault = "silent"        // never answers
	crashes      fault = "crashes"       // runs the request, and closes without a response
)

var faults = []fault{closes, unframed, hangsUp, crosses, surplus, secondAnswer, lateSurplus, lateAnswer, unread, early, short, silent, crashes}

func (f fault) in(list ...fault) bool { return slices.Contains(list, f) }

// protocol is how a client talks.
type protocol string

const (
	oneShot   protocol = "HTTP/1.1, one request per connection"
	kept      protocol = "HTTP/1.1"
	pipelined protocol = "HTTP/1.1, pipelined"
	http10    protocol = "HTTP/1.0"
	streams   protocol = "HTTP/2"
	grpc      protocol = "gRPC"
)

func (p protocol) multiplexes() bool { return p == streams || p == grpc }

// dialing is how pen connects to servers.
type dialing struct {
	source int    // a host of the block
	tls    string // the value of ssl_servers
	name   string // that of ssl_servers_name
	proxy  bool   // proxy_out
}

// round is a part of the run, in which all clients send requests while one thing may happen.
type round struct {
	reload  *dialing
	restart int // a server; -1: none
}

// plan is everything that a seed decides.
type plan struct {
	seed                       uint64
	tls, reuse, cookie, routes bool
	diverts                    bool // with diverts, the first service listens and divert takes the place of the routes
	roundRobin, oneLoop, queue bool
	weighted, backup           bool
	cdn                        bool // client_from and request_rate
	compress                   bool
	bulk                       int // transfers beside the calls of each round
	max, hard                  int
	responseTimeout            time.Duration
	dialings                   []dialing // at the start, and after each reload
	faults                     []fault
	clients                    []protocol

	rounds []round
	calls  []*call // by id
}

// call is one request, with what the client and the servers have seen of it.
type call struct {
	id, client, round int
	protocol          protocol
	method            string
	fault             fault
	service           int
	up, down          int  // sizes of the bodies
	chunked           bool // both bodies
	asksToClose       bool
	resets            bool // the server's close is a reset
	delay             time.Duration
	coding

	arrived chan struct{} // closed at the first run
	result
	evidence
}

const (
	serversPerService = 2
	rounds            = 6
	callsPerRound     = 6
)

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

func newPlan(seed uint64) *plan {
	r := rand.New(rand.NewPCG(seed, 0))
	oneIn := func(n int) bool { return r.IntN(n) == 0 }
	p := &plan{
		seed: seed, tls: oneIn(3), reuse: !oneIn(4), cookie: oneIn(3), routes: oneIn(3),
		roundRobin: oneIn(2), oneLoop: oneIn(3), max: pick(r, 0, 0, 1, 2, 4),
	}
	p.weighted, p.backup = seed%8 == 3, seed%7 == 6
	p.diverts = p.routes && (p.weighted || p.backup)
	p.cdn = seed%4 == 3
	p.compress = seed%5 == 3 || p.backup
	if seed%3 == 0 {
		p.bulk = bulkPerRound
	}
	if p.max > 0 {
		p.queue, p.hard = !oneIn(5), pick(r, 0, 0, p.max+2)
	}
	if oneIn(8) {
		p.responseTimeout = 300 * time.Millisecond
	}
	// Each seed leaves most faults out, since one may hide the effect of another.
	p.faults = slices.DeleteFunc(slices.Clone(faults), func(fault) bool { return !oneIn(3) })
	for range 4 + r.IntN(6) {
		p.clients = append(p.clients, pick(r, oneShot, oneShot, oneShot, kept, kept, pipelined, http10, streams, streams, grpc))
	}
	p.dialings = []dialing{{source: 2, tls: pick(r, "off", "off", "insecure", "verify"), name: "localhost", proxy: oneIn(12)}}
	for i := range rounds {
		next := round{restart: -1}
		switch r.IntN(8) {
		case 0, 1, 2:
			next.reload = new(p.dialings[len(p.dialings)-1].changed(r))
			p.dialings = append(p.dialings, *next.reload)
		case 3:
			next.restart = r.IntN(p.services() * serversPerService)
		}
		p.rounds = append(p.rounds, next)
		for client := range p.clients {
			for range callsPerRound {
				p.calls = append(p.calls, p.newCall(r, client, i))
			}
		}
	}
	return p
}

// changed returns d with another setting, or now and then as it is.
func (d dialing) changed(r *rand.Rand) dialing {
	switch n := r.IntN(10); {
	case n < 4:
		d.source++
	case n < 5, n < 8 && d.proxy:
		d.proxy = !d.proxy
	case d.tls == "insecure" && n < 8:
		d.name = fmt.Sprintf("n%d.test", r.IntN(1000))
	case d.tls == "off":
		d.tls = "insecure"
	default:
		d.tls, d.name = pick(r, "off", "verify"), "localhost"
	}
	return d
}

func (p *plan) newCall(r *rand.Rand, client, round int) *call {
	size := func() int {
		return pick(r, 0, 1, r.IntN(300), r.IntN(300), r.IntN(5000), 16384, 65535+r.IntN(3), r.IntN(maxBody))
	}
	c := &call{
		id: len(p.calls), client: client, round: round, protocol: p.clients[client], fault: noFault,
		method: pick(r, "GET", "GET", "GET", "POST", "POST", "PUT", "HEAD"), service: r.IntN(p.services()),
		down: size(), chunked: r.IntN(3) == 0, resets: r.IntN(2) == 0, arrived: make(chan struct{}),
		delay: pick(r, 0, 0, time.Millisecond, 3*time.Millisecond), coding: codingOf(len(p.calls)),
	}
	if len(p.faults) > 0 && r.IntN(5) == 0 {
		c.fault = pick(r, p.faults...)
	}
	switch c.protocol {
	case grpc:
		if c.method = "POST"; !c.fault.in(early, short, silent, crashes) {
			c.fault = noFault
		}
	case http10:
		c.chunked, c.asksToClose = false, true
	case oneShot:
		c.asksToClose = r.IntN(2) == 0
	}
	if c.fault.in(unread, early) || c.fault == short && c.method == "HEAD" {
		c.method = "POST"
	}
	if c.method[0] == 'P' {
		c.up = size()
	}
	switch c.fault {
	case surplus, secondAnswer:
		c.down %= 300 // so that the surplus arrives with the response
	case unread:
		c.up, c.chunked = 100+c.up%300, false
	case short:
		c.down += 2
	}
	return c
}

func (p *plan) services() int {
	if p.routes {
		return 2
	}
	return 1
}

// alwaysShares reports whether no server connection belongs to an HTTP/1.1 client.
func (p *plan) alwaysShares() bool {
	return (p.reuse || p.cdn) && !slices.ContainsFunc(p.dialings, func(d dialing) bool { return d.proxy })
}

func serverAddr(b rig.Block, server int) string { return b.Addr(101+server, 9000) }

// config returns pen's file. Servers are never marked as failed, so that a restart excuses only the
// failures while it lasts.
func (p *plan) config(b rig.Block, d dialing) string {
	var text strings.Builder
	line := func(wanted bool, format string, args ...any) {
		if wanted {
			fmt.Fprintf(&text, format+"\n", args...)
		}
	}
	entry := func() {
		line(true, "listen %s\nhttp", b.Listen())
		line(p.cdn, "acl cdn permit 127.0.0.0/8\nclient_from X-Forwarded-For cdn\nrequest_rate %d/86400", rounds*callsPerRound*len(p.clients))
		line(p.seed%2 == 0, "path /closed deny\npath / request_rate %d/86400 count", callsPerRound)
		line(p.compress && p.seed%2 == 0, "compress")
		line(p.tls, "ssl_certificate site.pem")
		line(p.diverts, "divert header X-Service 1 s1")
	}
	if p.routes && !p.diverts {
		line(true, "service entry\nroute */0 s0\nroute */1%s s1", []string{"", "*", "/*"}[p.seed%3])
		entry()
	}
	// At a max, a key gets 503 beside a free server. None of the fixed seeds that 1.2.0 can play has a key.
	hashes := p.seed%4 == 2 && p.max == 0
	for service := range p.services() {
		line(true, "service s%d\nblacklist 0\nhealth none\ntimeout 600s", service)
		if !p.routes || (p.diverts && service == 0) {
			entry()
		}
		line(p.reuse, "http_reuse")
		line(p.compress && p.seed%2 == 1, "compress")
		line(p.cookie && !hashes, "cookie s%d", service)
		line(p.roundRobin, "roundrobin")
		line(hashes, "balance hash path")
		line(p.queue, "queue 1000\nqueue_timeout 600")
		line(p.weighted || p.backup, "retries 1\non_down_after 30") // in seeds that need a recent release anyway
		line(p.responseTimeout > 0, "response_timeout %g", p.responseTimeout.Seconds())
		line(p.weighted, "body_max 1G")
		line(true, "source %s\nssl_servers %s", b.Host(d.source), d.tls)
		line(d.tls != "off", "ssl_servers_name %s", d.name)
		line(d.tls == "verify", "ssl_servers_ca_file site.pem")
		line(d.proxy, "proxy_out v1")
		for i := range serversPerService {
			host, port, _ := strings.Cut(serverAddr(b, service*serversPerService+i), ":")
			line(true, "server %d address %s port %s max %d hard %d", i, host, port, p.max, p.hard)
		}
		line(p.weighted, "weighted_roundrobin\nserver 0 weight 1\nserver 1 weight 3")
		line(p.backup, "server 0 backup")
	}
	host, port, _ := strings.Cut(bulkServerAddr(b), ":")
	line(p.bulk > 0, "service bulk\nlisten %s\nserver 0 address %s port %s", bulkListenAddr(b), host, port)
	return text.String()
}

const maxBody = 200_000

var noise = func() []byte {
	b := make([]byte, 2*maxBody)
	rand.NewChaCha8([32]byte{}).Read(b)
	for i := range b {
		b[i] = 'a' + b[i]%26
	}
	return b
}()

// secret is what only the call's own client may see.
func (c *call) secret() string { return fmt.Sprintf("secret-%d;", c.id) }

func (c *call) requestBody() []byte {
	if c.fault == unread {
		return []byte(strings.Repeat(c.secret(), c.up)[:c.up])
	}
	return noise[c.id*131%maxBody:][:c.up]
}

func (c *call) responseBody() []byte {
	if c.method == "HEAD" || c.fault.in(unread, early) {
		return nil
	}
	return noise[c.id*7919%maxBody:][:c.down]
}

// visitor is the address that the call claims in X-Forwarded-For.
func (c *call) visitor() string { return fmt.Sprint("192.0.2.", c.id%7) }

func (c *call) path() string { return fmt.Sprintf("/%d/%d", c.service, c.id) }

func (c *call) String() string {
	return fmt.Sprintf("%s %s (%s; fault %s, %d bytes up, %d down)", c.method, c.path(), c.protocol, c.fault, c.up, c.down)
}
