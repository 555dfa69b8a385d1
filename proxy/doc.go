// Package proxy is the data plane: it accepts clients, chooses a server for each and moves bytes
// between the two until both are done. A service carries TCP streams or UDP datagrams.
//
// It promises that the bytes of a TCP stream arrive in order and without gaps, that EOF is forwarded as
// EOF and a reset as a reset, that memory and descriptors stay within bounds whatever clients do, and
// that a change of settings interrupts no relayed TCP connection or request, unless it bans or revokes
// the client, removes the virtual address, or sets a timeout that the connection has already exceeded.
// Each further HTTP request gets the current settings (arrival.go). A change of listeners opens the
// new ones before it closes the old ones. On standby the proxy keeps its listeners open without
// accepting, so that taking over is quick and cannot fail; on entering standby, it resets every
// connection that the next holder does not inherit. `serve_standby` exempts clients from both, see
// Mode.
//
// A connection is accepted, let in (admission.go), perhaps routed to another service or answered
// (package policy), and given a server (package backend). If the connect fails the server is marked and
// the next one is tried. Then its bytes are relayed until both sides have ended (conn_end.go) or it is
// idle (timeouts.go).
//
// The package replicates nothing: settings, failure marks of servers and the affinity tables come from
// package state, and the proxy's changes to them go back through Options.Propose.
//
// The bytes are moved by event loops (loop_*.go), over the sockets of package sock. DESIGN.md
// begins with a table of the files.
package proxy
