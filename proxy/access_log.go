package proxy

import (
	"crypto/tls"
	"net/netip"
	"time"

	"pen/internal/base/inet"
	"pen/proxy/internal/backend"
	"pen/proxy/internal/http1"
	"pen/state"
)

// Hooks are callbacks that observe traffic. A nil function is skipped at no cost. The data path
// calls them concurrently: they must return at once, must not call the Proxy, and must not retain
// their argument.
type Hooks struct {
	OnRequest func(*Request)      // called with data that a client has sent
	OnClose   func(*AccessRecord) // called with each access record
	OnHTTP    func([]*HTTPRecord) // called with requests that have ended, see http_log
}

// Request is data that a client sent and a server gets.
type Request struct {
	At     time.Time
	Client netip.Addr // zero if the client has no IP address, as over a Unix socket
	Server netip.Addr // zero if the server listens on a Unix socket
	Path   string     // the server's Unix socket, if it has one
	Data   []byte     // MaxRequestData bytes at most
}

// MaxRequestData is the maximum length of Request.Data.
const MaxRequestData = 1024

// AccessRecord describes a client connection or a UDP flow that has ended. An HTTP connection can have
// several records: one ends whenever the client leaves its server, see leaveServer.
type AccessRecord struct {
	Service    string
	Protocol   state.Protocol
	Client     netip.AddrPort // the address is zero if the client has none, as over a Unix socket
	Server     int            // the server's number, or state.None, state.Emergency, state.Abuse
	Name       string         // the server's name; may be empty
	Backend    netip.AddrPort // the server's address; zero without a server, or for a Unix socket
	Path       string         // the server's Unix socket, if it has one
	Cause      Cause
	Remembered bool // the server came from the affinity table or a cookie
	Failovers  int  // attempts before the last one, since the selection began or started over

	Began    time.Time
	Connect  time.Duration // from Began until the server was connected; 0: it never was
	First    time.Duration // from Began until the server's first byte; 0: there was none
	Total    time.Duration
	Received uint64 // bytes from the client
	Sent     uint64 // bytes to the client

	TLS TLSInfo // zero for plaintext or an incomplete handshake
}

// TLSInfo is the result of a client's TLS handshake.
type TLSInfo struct {
	Version  uint16
	Suite    uint16
	Name     string // server name requested by the client (SNI)
	Protocol string // the application protocol agreed by ALPN
	Resumed  bool
}

// tlsInfoOf returns what is known of a connection's TLS.
func tlsInfoOf(s tls.ConnectionState) TLSInfo {
	return TLSInfo{
		Version:  s.Version,
		Suite:    s.CipherSuite,
		Name:     s.ServerName,
		Protocol: s.NegotiatedProtocol,
		Resumed:  s.DidResume,
	}
}

// Cause is why a connection or a flow ended. See conn.cause.
type Cause uint8

// The causes for which a connection or a flow ends.
const (
	causeUnset        Cause = iota // none recorded; conn.cause derives it from the connection's state
	ClientClosed                   // an orderly end, begun by the client
	ServerClosed                   // an orderly end, begun by the server, or by pen after its dummy page
	ClientReset                    // the client reset the connection, stopped reading, or vanished
	ServerReset                    // the server reset the connection, stopped reading, or vanished
	ClientLeft                     // the client left before a server accepted
	Idle                           // the connection was idle for too long, usually longer than idle_timeout
	NoServer                       // the service has no server that could be tried for this client
	ConnectFailed                  // all servers that were tried failed
	ServersFull                    // no server was tried, and at least one was skipped as full or hanging
	QueueFull                      // the client had to wait, but the queue was full or closed
	QueueTimeout                   // queue_timeout passed, or the queue was emptied early
	ClientConnMax                  // the client reached client_conn_max
	ClientRate                     // the client exceeded client_rate
	ClientDenied                   // client_acl denied the client
	NoAbuseServer                  // denied by client_acl, and the abuse server is unavailable
	NoPort                         // this node had no local port or address to connect from
	NoResources                    // this node had no descriptors or no memory
	HandshakeFailed                // the TLS handshake failed
	HandshakeTimeout               // the TLS handshake timed out
	HandshakeCrowded               // a TLS handshake was dropped because too many were pending
	NoCertificate                  // this node has no usable certificate
	HeaderFailed                   // no PROXY header, or a bad one
	HeaderTimeout                  // the PROXY header timed out
	HeaderCrowded                  // too many connections were waiting for a PROXY header
	NoRoute                        // no usable route, or changed settings force a non-HTTP client to reconnect
	Misdirected                    // the request needs a new connection, and gets status 421
	ServiceFull                    // the service that the client or request is for had no room
	Banned                         // the client is banned by the ban command
	Misnamed                       // the header that client_from names is malformed
	RequestRate                    // the client exceeded request_rate, or the rate of a path line
	PathDenied                     // a path line refused the request, or non-HTTP data would bypass path or auth
	TunnelRefused                  // a CONNECT request is for a service without http_connect
	Unauthorized                   // auth, or a target's ssl_client_certificate, has refused the request
	AuthFailed                     // the auth check could not reach a verdict
	Revoked                        // ssl_crl_file revokes the client's certificate
	ACMECrowded                    // too many concurrent ACME challenge requests
	ACMEChallenge                  // an ACME challenge was answered
	Redirected                     // pen answered with a redirect
	Rerouted                       // the client's next request is for another service or server
	Answered                       // the server has answered the HTTP request, or all DNS queries
	BadResponse                    // the server sent no valid HTTP response
	BadRequest                     // invalid HTTP request
	RequestTimeout                 // the request head timed out
	RequestCrowded                 // a slow request head was dropped because too many were pending
	NodeStandsBy                   // this node does not hold the virtual addresses, or is stopping
	ClosedByOperator               // an operator's command closed the connection
	ShutDown                       // this process ended
	ServerUnreachable              // the server can no longer be reached, or a flow got an ICMP error
	Moved                          // a flow may no longer use its server, or its listener has a new service
	Evicted                        // closed to make room for other clients
	ListenerClosed                 // a flow's listener was closed, or a connection's virtual address removed
	ServerDown                     // the server went down, or was taken out while this node was suspended
	Responded                      // pen answered as the respond setting says
	Maintenance                    // pen answered that the service is in maintenance
	ResponseTimeout                // the server's response timed out
	BodyTooLarge                   // the request's body exceeded body_max
	Stalled                        // among those stalled longest when the buffer budget was used up
	causes
)

// String is the cause's name in the access log.
func (c Cause) String() string { return causeNames[c] }

var causeNames = [causes]string{
	causeUnset:        "unknown",
	ClientClosed:      "client_closed",
	ServerClosed:      "server_closed",
	ClientReset:       "client_reset",
	ServerReset:       "server_reset",
	ClientLeft:        "client_left",
	Idle:              "idle",
	NoServer:          "no_server",
	ConnectFailed:     "connect_failed",
	ServersFull:       "servers_full",
	QueueFull:         "queue_full",
	QueueTimeout:      "queue_timeout",
	ClientConnMax:     "client_conn_max",
	ClientRate:        "client_rate",
	ClientDenied:      "denied",
	NoAbuseServer:     "no_abuse_server",
	NoPort:            "no_port",
	NoResources:       "no_resources",
	HandshakeFailed:   "tls_handshake",
	HandshakeTimeout:  "tls_timeout",
	HandshakeCrowded:  "tls_crowded",
	NoCertificate:     "tls_certificate",
	HeaderFailed:      "proxy_header",
	HeaderTimeout:     "proxy_timeout",
	HeaderCrowded:     "proxy_crowded",
	NoRoute:           "no_route",
	Misdirected:       "misdirected",
	ServiceFull:       "service_full",
	ACMECrowded:       "acme_crowded",
	Revoked:           "tls_revoked",
	ACMEChallenge:     "acme",
	Redirected:        "redirected",
	Rerouted:          "rerouted",
	Answered:          "answered",
	BadResponse:       "bad_response",
	BadRequest:        "bad_request",
	RequestTimeout:    "http_timeout",
	RequestCrowded:    "http_crowded",
	NodeStandsBy:      "standby",
	ClosedByOperator:  "operator",
	ShutDown:          "shutdown",
	ServerUnreachable: "server_unreachable",
	Moved:             "moved",
	Evicted:           "evicted",
	ListenerClosed:    "listener_closed",
	ServerDown:        "server_down",
	Responded:         "respond",
	ResponseTimeout:   "response_timeout",
	BodyTooLarge:      "http_body_max",
	Stalled:           "stalled",
	Banned:            "banned",
	Maintenance:       "maintenance",
	Misnamed:          "client_from",
	RequestRate:       "request_rate",
	PathDenied:        "path",
	TunnelRefused:     "http_connect",
	Unauthorized:      "auth",
	AuthFailed:        "auth_unavailable",
}

// causeOfSelection returns why a selection found no server for the client.
func causeOfSelection(sel *backend.Selection) Cause {
	why := causeOfRefusal(sel.Refusal())
	switch {
	case why != NoServer:
		return why
	case sel.Tries() > 0:
		return ConnectFailed
	case sel.SawFull():
		return ServersFull
	}
	return NoServer
}

func causeOfRefusal(why backend.Refusal) Cause {
	switch why {
	case backend.RefusedACL:
		return ClientDenied
	case backend.RefusedAbuse:
		return NoAbuseServer
	case backend.RefusedPorts:
		return NoPort
	case backend.RefusedQueueFull:
		return QueueFull
	case backend.RefusedQueueTimeout:
		return QueueTimeout
	}
	return NoServer
}

// causeOfFault returns the cause to record for a connection that ends with this HTTP/1 fault.
func causeOfFault(f http1.Fault) Cause {
	switch f {
	case http1.FaultTime:
		return RequestTimeout
	case http1.FaultBodySize:
		return BodyTooLarge
	case http1.FaultTooManySlow:
		return RequestCrowded
	}
	return BadRequest
}

// The rejections are the range of causes that frontend.reject counts. Most of them turn a client away
// before a server is selected.
const (
	firstRejection = HandshakeFailed
	rejections     = ACMECrowded + 1 - firstRejection
)

// reject counts a client that is turned away for one of the rejection causes, and returns why.
func (f *frontend) reject(why Cause, client netip.Addr) Cause {
	f.rejected[why-firstRejection].Add(1)
	f.lastRejected[why-firstRejection].Note(client)
	return why
}

// accessInfo is the extra per-connection data that an AccessRecord needs. It is kept if Hooks.OnClose
// is set, and for connections that `survive` may promote.
type accessInfo struct {
	start time.Time
	// connected and firstByte are the times from the connection's start until the server was
	// connected, and until its first byte; 0: never.
	connected, firstByte time.Duration
	received, sent       uint64
	cause                Cause
	protocol             state.Protocol // the service's protocol when the connection began
	port                 uint16         // the client's port
	uncheckedPort        uint16         // the server port that choosePort chose; 0: the server's usual port
}

// elapsed returns the time since a.start, and at least 1, because a duration of 0 in an accessInfo
// means that the event has not happened.
func (a *accessInfo) elapsed(now time.Time) time.Duration { return max(now.Sub(a.start), 1) }

// fillRecord writes a connection's access record into *to. v is the connection's server, or nil.
func (a *accessInfo) fillRecord(to *AccessRecord, f *frontend, client netip.Addr, v *backend.Server, sel *backend.Selection, now time.Time) {
	*to = AccessRecord{
		Service:   f.name,
		Protocol:  a.protocol,
		Client:    netip.AddrPortFrom(inet.Canonical(client), a.port),
		Server:    state.None,
		Cause:     a.cause,
		Failovers: max(0, sel.Tries()-1),
		Began:     a.start,
		Connect:   a.connected,
		First:     a.firstByte,
		Total:     now.Sub(a.start),
		Received:  a.received,
		Sent:      a.sent,
	}
	if v != nil {
		to.Server, to.Name, to.Backend, to.Path = v.Number(), v.Name(), v.Addr(), v.Path()
		to.Remembered = sel.Remembered()
		if a.uncheckedPort != 0 {
			to.Backend = netip.AddrPortFrom(v.Addr().Addr(), a.uncheckedPort)
		}
	}
}

// SetHooks replaces the hooks. Connections that began while OnClose was nil may not be reported.
func (p *Proxy) SetHooks(w Hooks) { p.engine.hooks.Store(&w) }
