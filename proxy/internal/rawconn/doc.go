// Package rawconn asks the kernel what package net does not tell about a connection: how much of
// what was written is unacknowledged, and whether the peer has ended. It has what differs between
// systems in the goroutine engine's use of sockets.
package rawconn
