package policy

import (
	"cmp"

	"pen/proxy/internal/cookie"
	"pen/proxy/internal/http1"
)

// Decision is what has been decided about a client's latest request. One Decision serves all requests
// of a connection or stream; its zero value is ready for the first.
type Decision struct {
	Destination
	Cookies *cookie.Table // the service's cookies for choosing a server; nil: it has none

	overRate *Destination // the refusal of a request that exceeds a rate limit; nil: it exceeds none
	rated    bool         // limitRate has counted the request, see Commit
	private  bool         // a cache in front must not show the response to other clients
	naming   naming

	Keyed bool // the service chooses the server by a hash of part of the request

	// Preference is what the request says about its server. With Cookies, that is the server which its
	// cookie names, or state.None. If Keyed is set, it is the result of hashkey.Of.
	Preference int32
}

// Destination is where a request goes: to a service's servers, or, if Service is nil, pen answers it
// itself.
type Destination struct {
	Service  *Service
	Answerer *Service        // the service whose settings give pen's response; nil: the entry
	Response *http1.Response // pen's response; nil for an ACME challenge that has yet to be looked up
	Err      error           // why pen answers the request itself, in detail, for the log; may be nil
	User     string          // the user whom a key or a remembered password has authenticated
	Reason   Reason          // why pen answers the request itself
	WrongKey bool            // `auth bearer` has refused the key that the request has

	Reconnect bool // only a new connection can get another answer

	diverted bool         // a `divert` line has chosen the target
	strip    int32        // how many leading bytes of the path the server does not get
	path     string       // the path that the server gets instead of the client's; empty: no change
	auth     *pendingAuth // the checks that may still refuse the request; nil: none
}

// Reason says why pen answers a request itself.
type Reason uint8

// The reasons. The zero value means that the request goes to a server.
const (
	ACMEChallenge Reason = iota + 1 // the request is for a challenge of ACME
	AuthFailed                      // an auth check has no verdict, or a line lacks its file
	BadRequest                      // the host or the path has no clear meaning
	Banned                          // the client is banned
	BodyTooLarge                    // the body exceeds body_max
	ClientDenied                    // client_acl denies the client
	Maintenance                     // the entry or the target is in maintenance
	Misdirected                     // the request needs another connection
	Misnamed                        // the header of client_from is malformed
	NoRoute                         // no service takes the request
	NoServer                        // the target of a `divert` line is missing
	PathDenied                      // a `path` line refuses the request
	Redirected                      // `redirect` answers
	RequestRate                     // the client exceeds a request rate
	Responded                       // `respond` answers
	Revoked                         // the target's ssl_crl_file revokes the client's certificate
	TunnelRefused                   // CONNECT is for a service without http_connect
	Unauthorized                    // an auth check, or the target's ssl_client_certificate, refuses the request
	Reasons                         // the size of an array that is indexed by Reason
)

// Commit notes that the request will not be decided again, so that the next call of Decide counts
// towards the request rates.
func (d *Decision) Commit() {
	d.rated = false
	d.overRate = nil
}

// Reopen undoes Commit for a request that has passed the request rates, so that it can be decided again
// without counting twice.
func (d *Decision) Reopen() { d.rated = true }

// SelectsLike reports whether d and o send a request to the same service, and say the same about its server.
func (d *Decision) SelectsLike(o *Decision) bool {
	return d.Service == o.Service &&
		d.Keyed == o.Keyed &&
		(d.Cookies == nil) == (o.Cookies == nil) &&
		d.Preference == o.Preference
}

// Target returns the service that gets or answers a request which has come in at entry.
func (d *Destination) Target(entry *Service) *Service { return cmp.Or(d.Service, d.Answerer, entry) }

func (d *Destination) isAnswered() bool { return d.Service == nil }
