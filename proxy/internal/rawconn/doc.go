// Package rawconn asks the kernel what package net does not tell about a connection: how much of
// what was written is unacknowledged, and whether the peer has ended. It also reads without
// blocking, and prepares sockets for dialling. Outside Linux most of that is not known.
package rawconn
