// Package publish tests .ci/release, .ci/nightly, .ci/publish and the workflows, without the network.
// The programs that would run for minutes or reach a server are replaced by scripts that record how
// they were called.
package publish
