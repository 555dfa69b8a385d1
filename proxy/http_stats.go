package proxy

import (
	"net/http"

	"pen/proxy/internal/http1"
	"pen/proxy/internal/tally"
	"pen/state"
)

// ResponseCounts are numbers of HTTP requests, by how they ended and by their response time.
type ResponseCounts = tally.ResponseCounts

// ResponseTimeBounds are the upper bounds of ResponseCounts.ByTime.
var ResponseTimeBounds = tally.ResponseTimeBounds

// ResponseClasses are the names of the elements of ResponseCounts.ByClass.
var ResponseClasses = tally.ClassNames

// Responses returns the response counts of a service's usable servers, by their index. The entry for
// state.None counts the requests that had no server. It does not involve the event loops.
func (p *Proxy) Responses(service string) map[int]ResponseCounts {
	f := p.frontend(service)
	if f == nil {
		return nil
	}
	all := map[int]ResponseCounts{state.None: f.serverless.Counts()}
	for i, n := state.Abuse, len(f.backend.Spec().Servers); i < n; i++ {
		if v := f.backend.Server(i); v != nil {
			all[i] = v.Responses.Counts()
		}
	}
	return all
}

// RoutedResponses returns the counts of the requests that have arrived at a service's listener, and are among
// the Responses of another service.
func (p *Proxy) RoutedResponses(service string) ResponseCounts {
	f := p.frontend(service)
	if f == nil {
		return ResponseCounts{}
	}
	return f.routed.Counts()
}

// omitUnusedBodyMax removes the counters of body_max from st if f has no limit and has refused no body.
func (f *frontend) omitUnusedBodyMax(st *ServiceStats) {
	reason := http1.FaultBodySize.String()
	if f.settings.Load().HTTP.BodyMax == 0 && st.Refused[reason] == 0 {
		delete(st.Refused, reason)
		delete(st.HTTP.OwnResponses, http.StatusRequestEntityTooLarge)
	}
}

// requestRateStats adds the counters of request_rate to st.
func (f *frontend) requestRateStats(st *ServiceStats) {
	excess, forgotten, limited := f.policy.RateStats()
	st.HTTP.OverRate = excess
	st.ForgottenClients += forgotten
	if limited {
		st.Refused[RequestRate.String()] = f.rejected[RequestRate-firstRejection].Load()
	}
}
