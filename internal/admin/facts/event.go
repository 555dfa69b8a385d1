package facts

import (
	"slices"
	"strings"
	"time"
)

// The kinds of events.
const (
	EventMove    = "move"    // the addresses have another holder
	EventServer  = "server"  // a server is down, or back
	EventSetting = "setting" // somebody has changed settings
	EventRefusal = "refusal" // clients were turned away
	EventProblem = "problem" // a problem that is derived from traffic has begun, or ended
	EventNode    = "node"    // a node is gone or back, or has resumed holding the addresses
	EventCommand = "command" // somebody has ordered a move
)

// Event is something that has happened.
type Event struct {
	Time    time.Time `json:"time"`
	Kind    string    `json:"kind"`
	Node    string    `json:"node,omitempty"` // the node that had the clients, or that it is about
	Service string    `json:"service,omitempty"`
	Server  string    `json:"server,omitempty"` // its number, or emergency or abuse
	Client  string    `json:"client,omitempty"` // the last client refused for that reason
	Count   uint64    `json:"count,omitempty"`  // clients refused since that node began serving, or interruptions in a row
	By      string    `json:"by,omitempty"`     // who has asked for it
	To      string    `json:"to,omitempty"`     // the node to which the addresses have moved
	Why     string    `json:"why,omitempty"`    // the reason in a word
	Text    string    `json:"text"`             // what has happened, in words
	Cause   string    `json:"cause,omitempty"`  // see Move.Cause

	// Overridden says that a change was made with the word `anyway`, and needed it.
	Overridden bool `json:"overridden,omitempty"`

	// CheckPort is the health_port at which the server has failed, if its clients use another port.
	CheckPort uint16 `json:"-"`
}

// LatestEvents returns at most n of these events, which are in the order of time. Any client can cause
// refusals and problems, so those leave up to half of the places to the other kinds. A server or a node may
// come and go for hours, so all of these leave up to a quarter to moves and changes.
func LatestEvents(all []Event, n int) []Event {
	all = leavePlaces(all, n, n/2, EventRefusal, EventProblem)
	all = leavePlaces(all, n, n/4, EventRefusal, EventProblem, EventServer, EventNode)
	return all[max(len(all)-n, 0):]
}

// leavePlaces returns a copy of the events without the oldest of these kinds, so that of n places the others
// get up to reserved.
func leavePlaces(all []Event, n, reserved int, kinds ...string) []Event {
	others := 0
	for i := range all {
		if !slices.Contains(kinds, all[i].Kind) {
			others++
		}
	}
	surplus := len(all) - others - (n - min(others, reserved))
	kept := []Event{}
	for _, e := range all {
		if surplus > 0 && slices.Contains(kinds, e.Kind) {
			surplus--
			continue
		}
		kept = append(kept, e)
	}
	return kept
}

// RefusalText explains a reason for refusing clients, given by the name of its counter.
func RefusalText(reason string) string {
	if text := refusalTexts[reason]; text != "" {
		return text
	}
	if strings.HasPrefix(reason, "http_") {
		return "its HTTP request is malformed (" + reason + ")"
	}
	return reason
}

var refusalTexts = map[string]string{
	"denied":          "client_acl denies it",
	"no_abuse_server": "client_acl denies it, and the abuse server is not available",
	"no_server":       "no server is available",
	"servers_full":    "all servers are at their connection limit",
	"all_down":        "all servers fail their health checks",
	"full":            "the service has no free connection slot",
	"ports":           "no local port is left to connect from",
	"queue_full":      "all servers and the queue are full",
	"queue_timeout":   "it has waited too long for a server",
	"client_conn_max": "it is at its connection limit",
	"client_rate":     "it connects too often",
	"request_rate":    "it sends too many requests",

	"path":             "a path line refuses it",
	"auth":             "it has not signed in",
	"auth_unavailable": "its credentials could not be checked",

	"client_from":     "it sent a malformed address in the header of client_from",
	"descriptors":     "no descriptors or no memory are left",
	"flood":           "too many new clients send datagrams",
	"tls_handshake":   "the TLS handshake failed",
	"tls_timeout":     "the TLS handshake took too long",
	"tls_crowded":     "too many clients are in their TLS handshakes",
	"tls_revoked":     "the certificate is revoked",
	"tls_certificate": "there is no certificate",
	"http_control":    "it sent binary data in place of HTTP, as TLS to a plain port does",
	"http_version":    "it speaks neither HTTP/1.0 nor HTTP/1.1",
	"http_large":      "the head of its request is too large",
	"http_connect":    "it sent CONNECT, and the service has no http_connect",
	"http_body_max":   "the body of its request is too large",
	"http_timeout":    "its request took too long",
	"http_crowded":    "too many clients have yet to send their request",
	"no_route":        "no route has the name and path that it asks for",
	"misdirected":     "it asks for a name that needs a TLS handshake of its own",
	"service_full":    "the service has no free connection slot",
	"banned":          "the address is banned",
	"acme_crowded":    "too many challenges of ACME are asked for",
	"proxy_header":    "it sent no PROXY header, or a bad one",
	"proxy_timeout":   "its PROXY header took too long",
	"proxy_crowded":   "too many clients have yet to send their PROXY header",
}
