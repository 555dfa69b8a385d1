//go:build !go1.28

package chainlimit

// isReviewed says that this release of Go works as the package expects. Before raising the build tag, read
// Conn.readHandshake and Conn.processCertsFromClient in package tls, and Certificate.buildChains in x509.
const isReviewed = true
