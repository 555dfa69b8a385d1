// Package notify runs the operator's programs: when the role of this node in its cluster changes,
// and when a server goes down or comes back.
package notify
