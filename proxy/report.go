package proxy

import "time"

// A Report has the statistics of all services from one walk over the connections, whereas the methods
// of Proxy with the same names ask the loops at each call. A Report is meant to be used at once and
// dropped.
type Report struct {
	proxy  *Proxy
	byLoop []loopReport // the counts of each loop that was asked and answered in time
}

// loopReport is one loop's part of a Report: the counts that only a loop can find out.
type loopReport struct {
	waiting   map[*frontend]int // clients in the listen backlogs
	leftovers map[endpoint]int
	byReason  map[*frontend]map[string]int // connections by the result of loop.unprotectedReason
}

// Report brings the traffic counters up to date, and returns the statistics of all services. It lets
// loops without connections sleep, except for the first loop, which looks at the listen backlogs.
func (p *Proxy) Report() *Report {
	var asked []*loop
	for _, l := range p.engine.runningLoops() {
		if l.index == 0 || l.load.Load() > 0 {
			asked = append(asked, l)
		}
	}
	return &Report{p, callLoopsUntil(asked, time.After(callTimeout), func(l *loop) loopReport {
		r := l.report(nil)
		if l.index == 0 {
			r.waiting = map[*frontend]int{}
			for _, f := range *p.frontends.Load() {
				r.waiting[f] = l.waitingClients(f)
			}
		}
		return r
	})}
}

// reportOn returns a Report that is good only for the connections of one service.
func (p *Proxy) reportOn(service string) *Report {
	f := p.frontend(service)
	return &Report{p, callLoops(p.engine, func(l *loop) loopReport { return l.report(f) })}
}

// report returns this loop's part of a Report. It covers the connections of removed services, and those
// of the service given as `only`, or of all services if that is nil.
func (l *loop) report(only *frontend) loopReport {
	r := loopReport{leftovers: map[endpoint]int{}, byReason: map[*frontend]map[string]int{}}
	l.conns.all(func(c *conn) {
		switch f := c.frontend; {
		case f.removed.Load():
			if c.server != nil {
				r.leftovers[endpointOf(c.server)]++
			}
		case only == nil || f == only:
			if f.hasHadSurvive() && !c.half[clientSide].is(isStream|isIdler) {
				if r.byReason[f] == nil {
					r.byReason[f] = map[string]int{}
				}
				r.byReason[f][l.unprotectedReason(c)]++
			}
			(&loopConn{l, c}).countTraffic()
		}
	})
	return r
}

// Stats returns a service's statistics, like Proxy.Stats.
func (r *Report) Stats(service string) ServiceStats {
	f := r.proxy.frontend(service)
	if f == nil {
		return ServiceStats{}
	}
	st := r.proxy.counters(f)
	for _, here := range r.byLoop {
		st.Waiting += here.waiting[f]
	}
	return st
}

// Servers returns the statistics of a service's servers, like Proxy.Servers.
func (r *Report) Servers(service string) []ServerStats {
	f := r.proxy.frontend(service)
	if f == nil {
		return nil
	}
	all := f.backend.ServerStats()
	for _, here := range r.byLoop {
		for i := 0; len(here.leftovers) > 0 && i < len(all); i++ {
			all[i].Conns += here.leftovers[endpointOf(f.backend.Server(i))]
		}
	}
	return all
}

// SpecialServers returns the statistics of the emergency and abuse server, like Proxy.SpecialServers.
func (r *Report) SpecialServers(service string) (emergency, abuse ServerStats) {
	if f := r.proxy.frontend(service); f != nil {
		return f.backend.SpecialStats()
	}
	return emergency, abuse
}
