// Package outage finds out whether a change of the settings would stop a working site. Its rule: a
// request that is served now is served afterwards.
//
// It takes sample requests from each listener (samples.go), and has the data plane's own routing say what
// becomes of them before and after the change (compare.go). Services are thus never paired by name, so a
// rename or a split is no loss, and hides no mistake. Where a request is lost or gets other servers, Find
// has servers tried, and reports an outage only if the old ones pass.
//
// The package opens no socket, counts no traffic and makes no guess: what it cannot see is no outage.
// Recorded health is not used, because a dead server without a check looks up until a client meets it.
package outage
