package proxy

import (
	"net/http"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"pen/proxy/internal/backend"
	"pen/proxy/internal/http1"
	"pen/proxy/internal/tally"
)

// ownStatuses are the status codes for which pen counts and logs the error responses that it makes
// itself.
var ownStatuses = [...]int{
	http.StatusBadRequest, http.StatusForbidden, http.StatusNotFound, http.StatusMethodNotAllowed, http.StatusRequestTimeout,
	http.StatusRequestEntityTooLarge, http.StatusMisdirectedRequest, http.StatusTooManyRequests, http.StatusRequestHeaderFieldsTooLarge,
	http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout, http.StatusHTTPVersionNotSupported,
}

// ownResponses counts a service's own error responses, in the order of ownStatuses.
type ownResponses [len(ownStatuses)]struct {
	count atomic.Uint64
	log   tally.LogLimiter
}

const ownResponseLogEvery = time.Minute // minimum time between log lines, for each service and status

// ownResponse is a response that pen makes itself, and why.
type ownResponse struct {
	*http1.Response
	service *frontend // the service that counts the response
	cause   Cause
	err     error // why pen itself responds, in detail for the log; may be nil
}

// faultResponse returns the response to a request that is refused as invalid. For some faults its
// Response is nil.
func faultResponse(f *frontend, fault http1.Fault) ownResponse {
	return ownResponse{fault.ErrorResponse(), f, causeOfFault(fault), fault}
}

// isContent reports whether the operator has made the response a part of the site, by `respond` or
// `redirect`. Any other response of pen's own is true only for one client or for the moment, so no
// cache may store it.
func (r ownResponse) isContent() bool { return r.cause == Responded || r.cause == Redirected }

// report counts and logs a response whose status is in ownStatuses. A response of `maintenance` is only
// counted, and a response of `respond` is ignored. v is the request's server, or nil.
func (r ownResponse) report(client netip.Addr, v *backend.Server, now time.Time) {
	if r.cause == Maintenance {
		r.service.maintenance503s.Add(1)
		return
	}
	i := slices.Index(ownStatuses[:], r.Status)
	if i < 0 || r.cause == Responded {
		return
	}
	f, own := r.service, &r.service.ownResponses[i]
	count := own.count.Add(1)
	if !own.log.Allow(now, ownResponseLogEvery) {
		return
	}
	attrs := []any{"service", f.name, "status", r.Status, "why", r.cause.String(), "client", client, "total", count}
	if v != nil {
		attrs = append(attrs, v.Attrs())
	}
	if r.err != nil {
		attrs = append(attrs, "err", r.err)
	}
	log := f.log.Info
	if r.Status >= http.StatusBadGateway && r.Status <= http.StatusGatewayTimeout {
		log = f.log.Warn
	}
	log("request answered with an error", attrs...)
}

// counts returns the number of responses by status.
func (o *ownResponses) counts() map[int]uint64 {
	all := map[int]uint64{}
	for i, status := range ownStatuses {
		all[status] = o[i].count.Load()
	}
	return all
}
