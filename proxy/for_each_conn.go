package proxy

import "time"

// Figures and commands reach the connections of a service by a visit, whoever carries them.

// visitor has connections.
type visitor interface {
	// visit calls look for each connection of f. Loops do so at the same time, each with a
	// result of its own; a result that comes too late is left out.
	visit(f *frontend, look func(visitedConn, *visitResult)) []visitResult
}

// visitedConn is a connection during a visit.
type visitedConn interface {
	stats() ConnStats
	// countTraffic brings the counters of its server and client up to date.
	countTraffic()
	// countClient counts it as its client's, if that has limits since.
	countClient()
	// endByOperator ends it. Who is asked again need not wait for anybody.
	endByOperator()
	// probeServer asks v whether it still knows the connection, if it is one to v. endProbe ends that,
	// and the connection too if nobody has answered and v is gone.
	probeServer(v *server)
	endProbe(v *server, asked time.Duration, gone bool) bool
}

// visitResult is what a visit has found.
type visitResult struct {
	conns []ConnStats // maybe not all of them
	all   int
}

// countTraffic brings the counters of f's servers and clients up to date.
func countTraffic(v visitor, f *frontend) {
	v.visit(f, func(c visitedConn, _ *visitResult) { c.countTraffic() })
}

// matchingConns returns at most so many of the connections of f that match, and how many match.
func matchingConns(v visitor, f *frontend, match func(*ConnStats) bool, limit int) (conns []ConnStats, all int) {
	for _, here := range v.visit(f, func(c visitedConn, r *visitResult) {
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

// endConns ends the connections of f that match, and returns how many were ended, and how many of
// these had a client.
func endConns(v visitor, f *frontend, match func(*ConnStats) bool) (all, clients int) {
	for _, here := range v.visit(f, func(c visitedConn, r *visitResult) {
		if st := c.stats(); match(&st) {
			r.all++
			if !st.Idler {
				r.conns = append(r.conns, st)
			}
			c.endByOperator()
		}
	}) {
		all += here.all
		clients += len(here.conns)
	}
	return all, clients
}
