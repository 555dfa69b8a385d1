// Package rawconn sets the socket options of health checks that package net does not offer. Outside
// Linux it does nothing.
package rawconn
