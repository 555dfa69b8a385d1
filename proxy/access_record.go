package proxy

import (
	"crypto/tls"
	"net/netip"
	"time"

	"pen/state"
)

// Hooks is who is told what passes. A function that is nil is nobody, and costs
// nothing. They are called by those who move bytes, many at once: they return at
// once, call nothing of the Proxy, and keep nothing that they are given.
type Hooks struct {
	OnRequest func(*Request)      // of what one read from a client gave
	OnClose   func(*AccessRecord) // of a connection or a flow, when it is over
}

// Request is data that a client sent and a server gets.
type Request struct {
	At     time.Time
	Client netip.Addr // invalid: on a Unix socket
	Server netip.Addr // invalid: on a Unix socket
	Path   string     // of that
	Data   []byte     // MaxRequestData bytes at most
}

// MaxRequestData is how much of the data a Request has.
const MaxRequestData = 1024

// AccessRecord is a client's connection, or a flow of datagrams, that is over.
type AccessRecord struct {
	Service    string
	Protocol   state.Protocol
	Client     netip.AddrPort // the address is invalid for a Unix socket
	Server     int            // index, or state.None and its like
	Name       string         // of the server; it may have none
	Backend    netip.AddrPort // invalid: none, or on a Unix socket
	Path       string         // of that
	Cause      Cause
	Remembered bool // the client was known, and the server is the one it had
	Failovers  int  // servers that it did not get before

	Began    time.Time
	Connect  time.Duration // until the server answered the connect; 0: it did not
	First    time.Duration // until the server's first byte; 0: there was none
	Total    time.Duration
	Received uint64 // bytes from the client
	Sent     uint64 // bytes to the client

	TLS *TLSInfo // nil: plain, or the handshake did not come that far
}

// TLSInfo is what a client's TLS came to.
type TLSInfo struct {
	Version  uint16
	Suite    uint16
	Name     string // that the client asked for
	Protocol string // agreed by ALPN
	Resumed  bool
}

// tlsInfoOf returns what is known of a connection's TLS.
func tlsInfoOf(s tls.ConnectionState) *TLSInfo {
	return &TLSInfo{Version: s.Version, Suite: s.CipherSuite, Name: s.ServerName, Protocol: s.NegotiatedProtocol, Resumed: s.DidResume}
}

// Cause is why a connection or a flow ended.
type Cause uint8

// The causes.
const (
	causeUnset        Cause = iota // see the connection
	ClientClosed                   // both streams have ended, the client's first
	ServerClosed                   // the server's first
	ClientReset                    // the client broke it off, or takes nothing any more
	ServerReset                    // the server did
	ClientLeft                     // before a server had answered
	Idle                           // idle_timeout
	NoServer                       // none could be tried: failed before, denied, or none there
	ConnectFailed                  // all that were tried failed
	ServersFull                    // all that could be tried have as many connections as they may
	QueueFull                      // likewise, and the queue had no place either
	QueueTimeout                   // the client has waited in it for queue_timeout
	ClientConnMax                  // the client had as many connections as it may
	ClientRate                     // it came too often
	ClientDenied                   // by client_acl
	NoAbuseServer                  // by client_acl, and the abuse server could not be had
	NoPort                         // this node had no local port
	NoResources                    // this node had no descriptors or no memory
	HandshakeFailed                // of TLS
	HandshakeTimeout               // took too long
	HandshakeCrowded               // took too long for the number of those who waited
	NoCertificate                  // this node has none
	HeaderFailed                   // no PROXY header, or a bad one
	HeaderTimeout                  // it took too long
	HeaderCrowded                  // too many waited for theirs
	NoRoute                        // for the name and path that the client has asked for
	Misdirected                    // a request for another service than that of the handshake
	ServiceFull                    // the service that a route leads to had no place
	ACMECrowded                    // too many challenges were asked for
	ACMEChallenge                  // one was answered
	Redirected                     // to HTTPS
	Rerouted                       // the client's next request is for another service
	BadRequest                     // of HTTP
	RequestTimeout                 // its head took too long
	RequestCrowded                 // took too long for the number of those who waited
	NodeStandsBy                   // the addresses have gone to another node
	ClosedByOperator               // the word close
	ShutDown                       // this process ended
	ServerUnreachable              // of a flow: an ICMP message said so
	Moved                          // of a flow: its server is not wanted any more
	Evicted                        // it was left for others who needed a place
	ListenerClosed                 // of a flow
	causes
)

// String is the cause's name in the access log.
func (c Cause) String() string { return causeNames[c] }

var causeNames = [causes]string{
	causeUnset: "unknown", ClientClosed: "client_closed", ServerClosed: "server_closed", ClientReset: "client_reset",
	ServerReset: "server_reset", ClientLeft: "client_left", Idle: "idle", NoServer: "no_server", ConnectFailed: "connect_failed",
	ServersFull: "servers_full", QueueFull: "queue_full", QueueTimeout: "queue_timeout",
	ClientConnMax: "client_conn_max", ClientRate: "client_rate", ClientDenied: "denied", NoAbuseServer: "no_abuse_server", NoPort: "no_port", NoResources: "no_resources",
	HandshakeFailed: "tls_handshake", HandshakeTimeout: "tls_timeout", HandshakeCrowded: "tls_crowded", NoCertificate: "tls_certificate",
	HeaderFailed: "proxy_header", HeaderTimeout: "proxy_timeout", HeaderCrowded: "proxy_crowded",
	NoRoute: "no_route", Misdirected: "misdirected", ServiceFull: "service_full", ACMECrowded: "acme_crowded",
	ACMEChallenge: "acme", Redirected: "redirected", Rerouted: "rerouted",
	BadRequest: "bad_request", RequestTimeout: "http_timeout", RequestCrowded: "http_crowded",
	NodeStandsBy: "standby", ClosedByOperator: "operator", ShutDown: "shutdown", ServerUnreachable: "server_unreachable",
	Moved: "moved", Evicted: "evicted", ListenerClosed: "listener_closed",
}

// cause is why a client without a server was sent away.
func (sel *selection) cause() Cause {
	switch {
	case sel.refusal == refusedACL:
		return ClientDenied
	case sel.refusal == refusedAbuse:
		return NoAbuseServer
	case sel.refusal == refusedPorts:
		return NoPort
	case sel.refusal == refusedQueueFull:
		return QueueFull
	case sel.refusal == refusedQueueTimeout:
		return QueueTimeout
	case sel.tries > 0:
		return ConnectFailed
	case sel.sawFull:
		return ServersFull
	}
	return NoServer
}

// rejections are the causes of clients that did not come as far as a selection.
const (
	firstRejection = HandshakeFailed
	rejections     = ACMECrowded + 1 - firstRejection
)

// reject counts a client that is sent away for one of them.
func (f *frontend) reject(why Cause, client netip.Addr) Cause {
	f.rejected[why-firstRejection].Add(1)
	f.lastRejected[why-firstRejection].note(client)
	return why
}

// accessInfo is what a visit needs to be told of beside its connection. It is kept
// only while somebody is told.
type accessInfo struct {
	start                time.Time
	connected, firstByte time.Duration // since then; 0: never
	received, sent       uint64
	cause                Cause
	protocol             state.Protocol // of the service when it began
	port                 uint16         // the client's
}

// elapsed is a duration that is not 0.
func (a *accessInfo) elapsed(now time.Time) time.Duration { return max(now.Sub(a.start), 1) }

// fillRecord fills in what is known at the end. v may be nil.
func (a *accessInfo) fillRecord(to *AccessRecord, f *frontend, client netip.Addr, v *server, sel *selection, now time.Time) {
	*to = AccessRecord{
		Service: f.name, Protocol: a.protocol, Client: netip.AddrPortFrom(canonicalAddr(client), a.port), Server: state.None,
		Cause: a.cause, Failovers: max(0, int(sel.tries)-1),
		Began: a.start, Connect: a.connected, First: a.firstByte, Total: now.Sub(a.start), Received: a.received, Sent: a.sent,
	}
	if v != nil {
		to.Server, to.Name, to.Backend, to.Path = v.index, v.name(), v.addr, v.path
		to.Remembered = sel.origin == byMemory && sel.tries == 1
	}
}

// SetHooks tells w from now on, and nobody else. Of a connection that had begun before
// somebody was told of visits, nobody is.
func (p *Proxy) SetHooks(w Hooks) { p.engine.hooks.Store(&w) }
