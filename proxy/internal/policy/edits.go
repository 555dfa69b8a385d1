package policy

import (
	"cmp"
	"time"

	"pen/proxy/internal/cookie"
	"pen/proxy/internal/hashkey"
	"pen/proxy/internal/http1"
	"pen/state"
)

// editing is what a service does to requests and responses beyond forwarding them.
type editing struct {
	headers  *http1.Rules
	cookies  *cookie.Table
	key      state.HashKey // what to hash in a request; zero unless the service balances by it
	timeout  time.Duration // how long a server may take to send a response's head
	compress bool
	edits    bool // the service has one of the above
}

func newEditing(view *state.View, sv *state.Service, restrictions []*restriction) editing {
	e := editing{
		headers:  http1.NewRules(sv.Headers, reservedHeaders(restrictions)...),
		timeout:  time.Duration(sv.HTTP.ResponseTimeout) * time.Millisecond,
		compress: sv.HTTP.Compress,
	}
	if sv.HashesKey() {
		e.key = sv.HashKey
	} else {
		e.cookies = cookie.New(sv, view.Service(sv.Follow))
	}
	e.edits = e.headers != nil || e.cookies != nil || sv.HashesKey() || e.timeout != 0 || e.compress
	return e
}

// edits notes what a decided request says about its server, and returns what the parser is to change.
func (q *inquiry) edits() (_ http1.Edits, edited bool) {
	entry, last := q.entry.rules, q.entry.rules
	if to := q.Target(q.Entry); to != q.Entry {
		last = to.rules.Load()
	}
	q.readPreference(&last.editing, q.Head)
	if !entry.edits && !last.edits && q.strip == 0 && q.path == "" && !q.private && !q.headOnly {
		return http1.Edits{}, false
	}
	e := q.Connection.edits(q.certified)
	e.Entry = entry.headers
	if last != entry {
		e.Routed = last.headers
	}
	e.User = q.User
	e.Path = q.path
	e.Strip = int(q.strip)
	e.SetsCookie = q.Cookies != nil
	e.Private = q.private
	e.HeadOnly = q.headOnly
	e.Compress = entry.compress || last.compress
	e.Timeout = cmp.Or(last.timeout, entry.timeout)
	return e, true
}

// edits returns Edits that change nothing, with the connection's values for the variables of header rules.
// The client's certificate is among them only if certified is set.
func (c *Connection) edits(certified bool) http1.Edits {
	if !certified {
		return http1.Edits{Port: c.Port}
	}
	return http1.Edits{Port: c.Port, Subject: c.subject, Certificate: c.proof.Leaf()}
}

// UndecidedEdits returns the edits for pen's response to a request at the entry s that was refused
// before Decide.
func (s *Service) UndecidedEdits(c *Connection) (_ http1.Edits, edited bool) {
	r, e := s.rules.Load(), c.edits(c.proof.ByListener())
	e.Entry = r.headers
	return e, r.edits
}

// readPreference finds the cookie or the key in a request for the service that has e.
func (d *Decision) readPreference(e *editing, head []byte) {
	d.Cookies = e.cookies
	d.Keyed = e.key.Source != ""
	switch {
	case d.Keyed:
		d.Preference = hashkey.Of(e.key, head)
	case d.Cookies != nil:
		d.Preference = int32(d.Cookies.Server(head))
	}
}
