package main

import (
	"net/netip"
	"time"
)

// The parent tells a child what to do by one JSON value on its standard input
// and gets one back: from the backend when it listens, from the load generator
// when it has measured. End of input ends a child that waits.

// backendMode is what the backend does with every connection it accepts.
type backendMode string

const (
	echo   backendMode = "echo"   // sends back what it gets
	source backendMode = "source" // sends without end
	sink   backendMode = "sink"   // greets, and throws away what it gets
	packet backendMode = "packet" // sends back the datagrams that it gets
	pages  backendMode = "pages"  // answers requests of HTTP

	documents backendMode = "documents" // as pages, with documentSize bytes
	files     backendMode = "files"     // sends and takes bodies of fileSize bytes by HTTP/1.1
	calls     backendMode = "calls"     // answers calls of gRPC
)

// http reports whether the backend speaks HTTP, of whatever version.
func (m backendMode) http() bool { return m == pages || m == documents || m == files || m == calls }

// backendJob is what the parent tells the backend.
type backendJob struct {
	Mode   backendMode
	Listen []netip.AddrPort
	// Certificate is the file with which servers of pages or documents talk TLS; empty: they do not.
	Certificate string
}

// ready is the backend's answer.
type ready struct{ Error string }

// loadMode is what the load generator does with its connections.
type loadMode string

const (
	connects  loadMode = "connects"  // connect, one round trip, close, over and over
	roundTrip loadMode = "roundTrip" // round trips on connections that stay
	datagrams loadMode = "datagrams" // the same with sockets of UDP
	requests  loadMode = "requests"  // the same with requests of HTTP
	sessions  loadMode = "sessions"  // the same, with the cookie that a proxy with rules and a log has set
	visits    loadMode = "visits"    // as connects, with a request of HTTP
	receive   loadMode = "receive"   // takes all that comes
	send      loadMode = "send"      // sends without end
	hold      loadMode = "hold"      // one round trip each, then keeps them open until end of input

	connectsTLS loadMode = "connectsTLS" // connect, full handshake, one round trip, close, over and over
	receiveTLS  loadMode = "receiveTLS"  // takes all that comes
	holdTLS     loadMode = "holdTLS"     // as hold
	requestsTLS loadMode = "requestsTLS" // as requests
	visitsTLS   loadMode = "visitsTLS"   // as connectsTLS, with a request of HTTP
	crowdTLS    loadMode = "crowdTLS"    // all at once, each until it has one response of HTTP
	stallTLS    loadMode = "stallTLS"    // as holdTLS, but reads only the first byte of all that comes

	requestsH2 loadMode = "requestsH2" // as requestsTLS, by HTTP/2
	receiveH2  loadMode = "receiveH2"  // downloads a file over and over
	sendH2     loadMode = "sendH2"     // uploads a file over and over
	callsH2    loadMode = "callsH2"    // unary calls of gRPC
	holdH2     loadMode = "holdH2"     // as hold, with a request of HTTP/2
	stallH2    loadMode = "stallH2"    // as holdH2, but asks for a file and does not read it
)

// http2 reports whether the clients speak HTTP/2.
func (m loadMode) http2() bool {
	return m == requestsH2 || m == receiveH2 || m == sendH2 || m == callsH2 || m == holdH2 || m == stallH2
}

// secure reports whether the clients talk TLS, which the proxy ends.
func (m loadMode) secure() bool {
	return m == connectsTLS || m == receiveTLS || m == holdTLS || m == requestsTLS || m == visitsTLS ||
		m == crowdTLS || m == stallTLS || m.http2()
}

// http reports whether the clients speak HTTP/1.1.
func (m loadMode) http() bool {
	return m == requests || m == sessions || m == visits || m == requestsTLS || m == visitsTLS || m == crowdTLS
}

// bulk reports whether bytes count, not operations.
func (m loadMode) bulk() bool {
	return m == receive || m == send || m == receiveTLS || m == receiveH2 || m == sendH2
}

// holds reports whether connections are kept open when all is done.
func (m loadMode) holds() bool {
	return m == hold || m == holdTLS || m == holdH2 || m == stallTLS || m == stallH2
}

// loadJob is what the parent tells the load generator.
type loadJob struct {
	Mode    loadMode
	Target  netip.AddrPort
	Conns   int // at once
	Streams int // requests in flight on a connection of HTTP/2
	// Clients is how many source addresses there are, counted up from FirstClient.
	FirstClient netip.Addr
	Clients     int
	// Random draws the source address of each connection; otherwise they take turns.
	Random bool
	Warm   time.Duration // before anything counts
	Time   time.Duration // that counts
	Limit  uint64        // ends after so many operations; 0: by time only
	// Watch are the processes whose CPU time is taken at the very moments at
	// which counting begins and ends.
	Watch []int
}

// outcome is the load generator's answer.
type outcome struct {
	Ops      uint64 // connections or round trips
	Bytes    uint64 // received or sent, in bulk
	Failures uint64
	First    string // what the first failure was
	Took     time.Duration
	CPU      time.Duration // of the watched processes, meanwhile
	P50, P99 time.Duration // of an operation; without meaning in bulk
	Error    string        // why there is nothing else
}

// messageSize is the size of a message in each direction.
const messageSize = 64

// Sizes of bodies in the cases of HTTP/2.
const (
	documentSize = 512
	fileSize     = 1 << 20
)

// answerMost is how long an answer may be: a message, with the head of HTTP before it
// where there is one.
const answerMost = 512
