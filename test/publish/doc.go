// Package publish tests .ci/publish and the workflows, without the network. The programs that would
// build for minutes or reach a server are replaced by scripts that record how they were called.
package publish
