package policy

import (
	"net/netip"
	"slices"
	"sync"

	"pen/proxy/internal/forwardauth"
	"pen/proxy/internal/htpasswd"
	"pen/state"
)

// A password that was verified before is remembered, and admits a request within Decide. Hashing any
// other password, or asking an `auth forward` gateway, takes time, and is left to the caller. Meanwhile
// the request's destination is a response with status 503. Its real destination is restored only when
// the last check has passed.

// AuthCheck is a check that the caller has to make: a password to hash for `auth basic`, or a query to
// send for `auth forward`.
type AuthCheck struct {
	Text []byte // the Authorization header's value, or the query; valid until Resume

	File  *htpasswd.File // the users of `auth basic`; nil for a query
	Owner *Service       // the service that has the auth line

	Gateway   *forwardauth.Gateway // reads the answer to the query
	Asked     *Service             // the service that gets the query; nil: it does not exist
	AskedName string

	line *restriction
}

// Headers returns the names of the headers that the request takes from the answer to the query.
func (c *AuthCheck) Headers() string { return c.line.Headers }

// pendingAuth is the state of a request that has auth checks to pass.
type pendingAuth struct {
	admitted Destination // where the request goes once it has passed all checks
	checks   []AuthCheck // the checks that the request has yet to pass, in order
	queries  []byte      // storage for the texts of the queries
}

// pendingAuths holds the pendingAuth values of admitted requests, so that their buffers are reused.
var pendingAuths = sync.Pool{New: func() any { return new(pendingAuth) }}

// orNew returns w, or an empty pendingAuth from the pool if w is nil.
func (w *pendingAuth) orNew() *pendingAuth {
	if w == nil {
		w = pendingAuths.Get().(*pendingAuth)
		*w = pendingAuth{checks: w.checks[:0], queries: w.queries[:0]}
	}
	return w
}

func (w *pendingAuth) add(r *restriction, file *htpasswd.File, text []byte) {
	w.checks = append(w.checks, AuthCheck{
		Text:      text,
		File:      file,
		Owner:     r.owner,
		Gateway:   r.gateway,
		Asked:     r.asked,
		AskedName: r.Value,
		line:      r,
	})
}

// await withholds the request's destination until it has passed the checks of w.
func (q *inquiry) await(w *pendingAuth) {
	w.admitted = q.Destination
	q.Service = nil
	q.Answerer = q.target.service
	q.Reason = AuthFailed
	q.Response = authUnavailable
	q.auth = w
}

// NextCheck returns the check that the request waits for, or nil. The result is valid until Resume.
func (d *Decision) NextCheck() *AuthCheck {
	if d.auth == nil {
		return nil
	}
	return &d.auth.checks[0]
}

// Resume takes the outcome of NextCheck for a request that has come in at entry: a verdict, or the
// reason why there is none. The request then has its destination, a refusal, or another check.
func (d *Decision) Resume(entry *Service, verdict *forwardauth.Verdict, err error) {
	w := d.auth
	line := w.checks[0].line
	w.checks = slices.Delete(w.checks, 0, 1)
	switch {
	case err != nil:
		d.Destination = line.failure(entry, authUnavailable, err)
	case !verdict.Admits && line.Kind == state.RestrictForward:
		d.Destination = line.refusal(verdict.Refusal)
	case !verdict.Admits:
		d.Destination = line.refusal(line.challenge)
	case len(w.checks) == 0:
		d.Destination = w.admitted
		pendingAuths.Put(w)
	}
}

// TakesQueries reports whether a client's request to s would go to a server, so that s can be asked by
// `auth forward`.
func (s *Service) TakesQueries(client netip.Addr) bool {
	p := s.meet(client)
	return p.spec.Engine() == state.EngineStreams && !p.spec.Dummy && !p.spec.HTTP.AnswersAll() && !p.inMaintenance()
}

// DecideQuery is Decide for a query of `auth forward` to the service to. It is pen's own request, so no
// rule applies. Queries share connections, like the requests of a trusted peer.
func (d *Decision) DecideQuery(to *Service, query []byte) {
	d.naming = clientNamed
	d.readPreference(&to.rules.Load().editing, query)
}
