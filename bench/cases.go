package main

import "strconv"

// The names of the proxies.
const (
	ours      = "pen"
	reusing   = "pen, http_reuse"
	surviving = "pen, survive"
	baseline  = "pen, baseline"
	original  = "original pen"
	haproxy   = "haproxy"
	spliced   = "haproxy, splice"
	remembers = "haproxy, stick table"
	nginx     = "nginx"
	direct    = "no proxy"
)

// loadCase is a task of the common kind: a load for some time, and the CPU time
// that the proxy needs for it.
type loadCase struct {
	Name    string
	Backend backendMode
	Load    loadMode
	Conns   int
	Streams int // requests in flight on each connection
}

// flows reports whether it is datagrams that go to and fro.
func (c loadCase) flows() bool { return c.Backend == packet }

// contenders are the proxies that are asked: those that pass on datagrams, or that
// people let end TLS.
func (c loadCase) contenders() []string {
	switch {
	case c.flows():
		return []string{ours, baseline, original}
	case c.Load.http2():
		return http2Proxies
	case c.Load == sessions:
		return []string{ours, haproxy}
	case c.Load == visits:
		return []string{ours, reusing, baseline, original, haproxy, nginx}
	case c.Backend == pages && !c.Load.secure():
		return []string{ours, baseline, original, haproxy, nginx}
	case c.Load.secure():
		return []string{ours, baseline, haproxy, nginx}
	}
	return []string{ours, baseline, original, haproxy, spliced, nginx}
}

// http2Proxies are those that speak HTTP/2.
var http2Proxies = []string{ours, reusing, baseline, haproxy, nginx}

// bulk reports whether bytes count, not operations.
func (c loadCase) bulk() bool { return c.Load.bulk() }

var loadCases = []loadCase{
	{"connrate", echo, connects, 64, 1},
	{"pp64", echo, roundTrip, 64, 1},
	{"udp64", packet, datagrams, 64, 1},
	{"down1", source, receive, 1, 1},
	{"down8", source, receive, 8, 1},
	{"down64", source, receive, 64, 1},
	{"up1", sink, send, 1, 1},
	{"up8", sink, send, 8, 1},
	{"up64", sink, send, 64, 1},
	{"http64", pages, requests, 64, 1},
	{"http1000", pages, requests, 1000, 1},
	{"httpsite", pages, sessions, 64, 1},
	{"httprate", pages, visits, 64, 1},
	{"https64", pages, requestsTLS, 64, 1},
	{"https1000", pages, requestsTLS, 1000, 1},
	{"httpsrate", pages, visitsTLS, 64, 1},
	{"tlsrate", echo, connectsTLS, 64, 1},
	{"tlsdown8", source, receiveTLS, 8, 1},
	{"h2few", documents, requestsH2, 16, 8},
	{"h2many", documents, requestsH2, 1000, 1},
	{"h2down", files, receiveH2, 8, 1},
	{"h2up", files, sendH2, 8, 1},
	{"h2grpc", calls, callsH2, 16, 8},
}

// wiredCases are put to a proxy behind an interface, whose softirq time counts too.
var wiredCases = []loadCase{
	{"wirepp64", echo, roundTrip, 64, 1},
	{"wiredown8", source, receive, 8, 1},
	{"wireup8", sink, send, 8, 1},
}

// wiredProxies are those that are asked.
var wiredProxies = []string{ours, surviving, haproxy, spliced}

// idleSizes are how many connections are held. Twenty thousand files, a common
// limit, are two for each of nine thousand connections and some to spare.
var idleSizes = []int{3000, 9000}

// idleTLS is how many connections of TLS are held.
const idleTLS = 1000

// The names of that case, and of the same with HTTP/2.
const (
	idleTLSCase   = "tlsidle1000"
	idleHTTP2Case = "h2idle1000"
)

func idleCase(conns int) string { return "idle" + strconv.Itoa(conns) }

// knownSizes are how many clients a proxy knows; the first is what the others
// are compared with.
var knownSizes = []int{1000, 100_000, 1_000_000}

// mostForOriginal bounds the table of the original pen, which is filled by real
// connections and searched from end to end.
const mostForOriginal = 100_000

func knownCase(clients int) string { return "known" + strconv.Itoa(clients) }
