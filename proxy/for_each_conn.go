package proxy

import (
	"time"

	"pen/proxy/internal/backend"
)

// connIterator iterates over the connections of an engine, for statistics and control commands.
type connIterator interface {
	// forEachConn calls look for each connection of f. The loops do so concurrently, each with its own
	// result; the result of a loop that responds too late is omitted.
	forEachConn(f *frontend, look func(iteratedConn, *iterResult)) []iterResult
}

// iteratedConn is a connection as the callback of forEachConn sees it.
type iteratedConn interface {
	stats() ConnStats
	// countTraffic brings the counters of its server and client up to date.
	countTraffic()
	// countClient counts it towards per-client limits that were set after it began.
	countClient()
	// endByOperator closes it after flushing buffered data. A second call need not wait for the
	// flush.
	endByOperator()
	// leaveIfIdle closes the server's side of an HTTP connection that has no request in progress, if
	// it must leave that server. It reports whether it was such a connection to a leaving server,
	// idle or not.
	leaveIfIdle() bool
	// probeServer starts keepalive probes on the server side, if the server is v. endProbeOrClose
	// stops them; if they went unanswered and v is gone, it closes the connection and returns true.
	probeServer(v *backend.Server)
	endProbeOrClose(v *backend.Server, asked time.Duration, gone bool) bool
	// endIfConnectedTo closes it, after flushing buffered data, if it is established to v. It reports
	// whether it did.
	endIfConnectedTo(v *backend.Server) bool
}

// iterResult accumulates the result of one iteration.
type iterResult struct {
	conns []ConnStats // maybe not all of them
	all   int
}

// countTraffic brings the counters of f's servers and clients up to date.
func countTraffic(v connIterator, f *frontend) {
	v.forEachConn(f, func(c iteratedConn, _ *iterResult) { c.countTraffic() })
}

// matchingConns returns up to limit matching connections of f, and the total number of matches.
func matchingConns(v connIterator, f *frontend, match func(*ConnStats) bool, limit int) (conns []ConnStats, all int) {
	for _, here := range v.forEachConn(f, func(c iteratedConn, r *iterResult) {
		if st := c.stats(); match(&st) {
			if r.all++; r.all <= limit {
				r.conns = append(r.conns, st)
			}
		}
	}) {
		all += here.all
		conns = append(conns, here.conns[:min(len(here.conns), limit-len(conns))]...)
	}
	return conns, all
}
