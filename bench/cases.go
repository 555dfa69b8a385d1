//go:build linux

package main

import (
	"cmp"
	"time"

	"pen/bench/internal/load"
)

// A benchmark is one case. The templates in configs.tmpl read its fields.
type benchmark struct {
	Name string
	load.Shape
	Peers       []string // kinds of program
	ServerCount int

	OwnCore bool // the proxies do not share their core with the clients and servers
	Cluster bool // three nodes of each contender
	Idle    bool // no clients
	Relay   bool // the proxies do not parse HTTP, and haproxy splices
	RSA     bool // instead of ECDSA
	DNS     bool // the settings of the DNS recipe
	Auth    bool // a gateway is asked about each request
	Divert  bool // four `divert` lines match no request
	Site    bool // sticky cookies and an access log

	Timing string        // of pen's clusters, if not the default
	Slice  time.Duration // the clusters get their clients in turn, for so long each

	Survive bool // pen's connections are forwarded by the kernel; the whole machine's time counts
	Memory  bool // measures the memory for Workers clients, each time after a rest of Time

	// With a Turn, latency is measured. Each proxy has turns of this length, for Time in each round.
	Turn               time.Duration
	Burst              *load.Shape // a slice of this work begins with each turn
	Reload             bool        // a reload does
	Idlers, Remembered int         // clients that are connected, and that are in the affinity table

	capacity

	Rounds       int
	WarmUp, Time time.Duration // of one round

	// Command is another program of bench with its arguments, if that measures the case.
	Command []string
}

// IsUDP reports whether the proxies forward datagrams.
func (b benchmark) IsUDP() bool { return b.Protocol == load.UDP }

// IsHTTP reports whether the proxies parse HTTP.
func (b benchmark) IsHTTP() bool { return b.Protocol != load.TCP && !b.IsUDP() && !b.Relay }

// IsGRPC reports whether the servers speak HTTP/2.
func (b benchmark) IsGRPC() bool { return b.Protocol == load.GRPC }

// IsWebSocket reports whether the clients upgrade their connections.
func (b benchmark) IsWebSocket() bool { return b.Protocol == load.WebSocket }

// KeepsIdlers reports whether connections must outlast the default timeouts.
func (b benchmark) KeepsIdlers() bool { return b.Memory || b.Idlers > 0 }

// isOwnPeer reports whether pen with a feature is compared to pen without it.
func (b benchmark) isOwnPeer() bool { return b.Password || b.Keys > 0 || b.Divert }

// hasBaseline reports whether an older pen takes part. A crowd takes too long to prepare, and
// so does a turn at the capacity. Releases before 2.1.0 cannot compress.
func (b benchmark) hasBaseline() bool {
	return !b.isOwnPeer() && b.Idlers == 0 && b.Share == 0 && b.Text.File == ""
}

// roundsPerStart is 1, unless the processes take too long to prepare for each round.
func (b benchmark) roundsPerStart() int {
	if b.Survive || b.Remembered > 0 || b.Share > 0 {
		return b.Rounds
	}
	return 1
}

// timeLimit is when processes count as hanging.
func (b benchmark) timeLimit(contenders int) time.Duration {
	limit := b.WarmUp + b.Time + 2*patience
	if b.Turn > 0 || b.Slice > 0 || b.Memory || b.Survive {
		limit += time.Duration(contenders) * (patience + time.Duration(b.roundsPerStart())*b.Time)
	}
	if b.Share > 0 { // each turn may be repeated
		limit += time.Duration(2*contenders*b.Rounds) * (b.Ramp + b.WarmUp + b.Time + patience/4)
	}
	return limit
}

// benchmarks returns all cases. The shapes make a slice last 10 to 30 ms. Shorter slices cost pen
// more, so a changed shape makes the figures incomparable with earlier ones.
func benchmarks() []benchmark {
	var (
		trip      = load.Shape{Protocol: load.TCP}
		connect   = load.Shape{Protocol: load.TCP, Life: 1, Each: 1}
		https     = load.Shape{TLS: true}
		handshake = load.Shape{TLS: true, Life: 1, Workers: 16, Each: 1}
		visitors  = load.Shape{TLS: true, Browser: true, Down: 8000, Life: 20, Sources: 50_000, Rate: 20, Workers: 20}
		rush      = load.Shape{TLS: true, Browser: true, Down: 8000, Life: 20, Sources: 50_000, Rate: 1500, Workers: 75}
		queries   = load.Shape{Protocol: load.UDP, Life: 1, Sources: 1000, Workers: 24, Volleys: 1, Each: 16}
		download  = load.Shape{Down: load.MaxBody, Workers: 8, Each: 1}

		timed = load.Shape{TLS: true, Rate: 4000, Workers: 16}
		bulk  = load.Shape{TLS: true, Down: load.MaxBody, Sources: 64, Workers: 8, Volleys: 1, Each: 2}
		wave  = load.Shape{TLS: true, Life: 1, Sources: 64, Workers: 32, Volleys: 1, Each: 1}
	)
	const turn = 100 * time.Millisecond
	all := []benchmark{
		{Name: "site", Cluster: true, Shape: rush, Site: true, Slice: 250 * time.Millisecond, Rounds: 8, WarmUp: 500 * time.Millisecond, Time: 3 * time.Second},

		{Name: "trip", Shape: trip},
		{Name: "connect", Shape: connect},
		{Name: "down", Shape: download, Relay: true, Peers: []string{haproxy}},
		{Name: "http"},
		{Name: "http-new", Life: 1, Each: 1},
		{Name: "http-basic", Password: true, Peers: []string{}},
		{Name: "http-key", Keys: 1000, ServerCount: 10, Peers: []string{}},
		{Name: "http-divert", Divert: true, Peers: []string{}},
		{Name: "http-auth", Auth: true, Peers: []string{nginx}},
		{Name: "https", Shape: https},
		{Name: "tls-down", TLS: true, Down: load.MaxBody, Workers: 8, Each: 1},
		{Name: "tls-up", TLS: true, Up: load.MaxBody, Workers: 8, Each: 1},
		{Name: "h2", Protocol: load.HTTP2, TLS: true, Browser: true, Workers: 128, Each: 1},
		{Name: "grpc", Protocol: load.GRPC, TLS: true, Workers: 128, Each: 1},
		{Name: "ecdsa", Shape: handshake},
		{Name: "rsa", Shape: handshake, RSA: true, Rounds: 5},
		{Name: "udp", Protocol: load.UDP, Peers: []string{nginx}},
		// The warm-up outlasts idle_timeout, so that the expiry of flows is counted, and pen's first collection.
		{Name: "dns", Shape: queries, DNS: true, Peers: []string{nginx, dnsdist}, WarmUp: 8500 * time.Millisecond, Time: 3 * time.Second},

		{Name: "trip-own", Shape: trip, OwnCore: true},
		{Name: "connect-own", Shape: connect, OwnCore: true},
		{Name: "http-own", OwnCore: true},
		{Name: "https-own", Shape: https, OwnCore: true},
		{Name: "trip-slow", Protocol: load.TCP, Rate: 100, OwnCore: true},
		{Name: "https-slow", TLS: true, Rate: 100, OwnCore: true},

		{Name: "survive-trip", Shape: trip, Survive: true},
		{Name: "survive-down", Shape: download, Survive: true, Relay: true},

		{Name: "latency", Shape: timed, Turn: turn},
		{Name: "latency-bulk", Shape: timed, Turn: turn, Burst: &bulk},
		{Name: "latency-wave", Shape: timed, Turn: turn, Burst: &wave},
		{Name: "latency-crowd", Shape: timed, Turn: turn, Idlers: 5000, Remembered: 1_000_000},
		{Name: "latency-reload", Shape: timed, Turn: time.Second, Time: time.Second, Reload: true},

		{Name: "memory-tcp", Memory: true, Relay: true},
		{Name: "memory-https", Memory: true, Shape: https},
		{Name: "memory-h2", Memory: true, Protocol: load.HTTP2, TLS: true},
		{Name: "memory-websocket", Memory: true, Protocol: load.WebSocket, TLS: true},

		{Name: "idle", Cluster: true, Idle: true},
		{Name: "idle-vm", Cluster: true, Idle: true, Timing: "vm"},
		{Name: "idle-wan", Cluster: true, Idle: true, Timing: "wan"},
		{Name: "disk", Cluster: true, Shape: visitors},
		{Name: "site-slow", Cluster: true, Shape: visitors, Site: true},

		{Name: "clients", Rounds: 5, Command: []string{"clients"}},
		{Name: "large", Rounds: 6, Command: []string{"large"}},
		{Name: "takeover", Rounds: 3, Command: []string{"failover", "-run=^(killed|power lost|planned)$"}},
		// keepalived's gaps vary by a second: with the phase of its poll, and by default with that of its advertisements.
		{Name: "takeover-poll", Rounds: 20, Command: []string{"failover", "-keepalived", "-run=^killed$"}},
		{Name: "takeover-default", Rounds: 10, Command: []string{"failover", "-keepalived", "-contenders=^keepalived 1s", "-run=^(power lost|planned)$"}},
		{Name: "timings", Rounds: 3, Command: []string{"failover", "-timings", "-run=^power lost$"}},
		{Name: "pair", Rounds: 3, Command: []string{"failover", "-pair"}},
		{Name: "connections", Rounds: 3, Command: []string{"failover", "-connections", "-run=^(move|killed|power lost)$"}},
	}
	all = append(all, compressionCases()...)
	all = append(all, capacityCases()...)
	for i := range all {
		all[i].setDefaults()
	}
	return all
}

// compressionCases returns a case for each kind and size of text. A slice must stay well within the burst
// of 100 ms after which pen stops compressing.
func compressionCases() []benchmark {
	var (
		html   = load.Text{File: "/usr/share/doc/haproxy/html/configuration.html", Type: "text/html"}
		json   = load.Text{File: "/usr/share/iso-codes/json/iso_3166-2.json", Type: "application/json"}
		script = load.Text{File: "/usr/share/javascript/jquery-ui/jquery-ui.min.js", Type: "text/javascript"}
	)
	small := func(t load.Text) load.Shape { return load.Shape{Text: t, Down: 100_000, Workers: 4} }
	large := func(t load.Text) load.Shape {
		return load.Shape{Text: t, Down: 1_000_000, Workers: 2, Volleys: 1, Each: 1}
	}
	return []benchmark{
		{Name: "gzip-html", Shape: small(html)},
		{Name: "gzip-json", Shape: small(json)},
		{Name: "gzip-js", Shape: small(script)},
		{Name: "gzip-html-large", Shape: large(html)},
		{Name: "gzip-json-large", Shape: large(json)},
		{Name: "gzip-js-large", Shape: large(script)},
	}
}

func (b *benchmark) setDefaults() {
	if b.Cluster {
		b.OwnCore, b.Peers = true, []string{haproxy}
		b.Rounds, b.WarmUp, b.Time = cmp.Or(b.Rounds, 1), cmp.Or(b.WarmUp, 2*time.Second), cmp.Or(b.Time, 30*time.Second)
	}
	if b.Turn > 0 {
		b.OwnCore, b.WarmUp, b.Time = true, 20*time.Millisecond, cmp.Or(b.Time, 4*b.Turn)
	}
	if b.Memory {
		b.OwnCore, b.Browser, b.Workers, b.Up = true, true, 500, 128<<10
		b.Rounds, b.Time = 3, 5*time.Second
	}
	if b.Peers == nil {
		b.Peers = []string{haproxy, nginx}
	}
	b.ServerCount = cmp.Or(b.ServerCount, 2)
	b.Down = cmp.Or(b.Down, 512)
	b.Sources = cmp.Or(b.Sources, 64)
	b.Workers = cmp.Or(b.Workers, 64)
	b.Volleys = cmp.Or(b.Volleys, 2)
	b.Each = cmp.Or(b.Each, 2)
	b.Rounds = cmp.Or(b.Rounds, 8)
	b.WarmUp = cmp.Or(b.WarmUp, 300*time.Millisecond)
	b.Time = cmp.Or(b.Time, 1200*time.Millisecond)
}

func (b *benchmark) shrinkCrowds(factor int) {
	b.Idlers /= factor
	b.Remembered /= factor
	if b.Memory {
		b.Workers /= factor
	}
}
