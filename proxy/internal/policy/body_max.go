package policy

import "pen/proxy/internal/http1"

// A body with a Content-Length is checked against body_max when its request is decided, so no server
// sees a refused request, and an admitted body can still be spliced. The parser checks a chunked body
// at each size line.

var bodyTooLarge = http1.FaultBodySize.ErrorResponse()

// limitBody refuses a request whose Content-Length exceeds body_max.
func (q *inquiry) limitBody() {
	if size := q.Parser.Request().BodySize(); size > 0 && !q.AdmitsBody(q.Entry, size) {
		q.answer(q.target.service, BodyTooLarge, bodyTooLarge)
	}
}

// AdmitsBody reports whether a body of size bytes is within the limits of both the request's entry and
// its target.
func (d *Decision) AdmitsBody(entry *Service, size int64) bool {
	return entry.admitsBody(size) && d.Target(entry).admitsBody(size)
}

func (s *Service) admitsBody(size int64) bool {
	limit := int64(s.backend.Spec().HTTP.BodyMax)
	return limit == 0 || size <= limit
}
