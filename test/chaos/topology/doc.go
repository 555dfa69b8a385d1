// Package topology tests that draining and `survive` never make a connection worse. It draws a
// network, connections and faults from a seed, and plays them on two clusters: one with these
// features and one without. test/chaos/README.md has the rules.
//
// It measures no time, and sends little, so that many labs can share a busy machine.
package topology
