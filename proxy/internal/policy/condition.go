package policy

import (
	"bytes"
	"net/http"
	"slices"

	"pen/proxy/internal/http1"
	"pen/proxy/internal/textset"
	"pen/state"
)

// A `path` or `auth` line with `if` or `unless` applies to only some of the requests that it covers. Doubt
// restricts: where the answer to the condition is unclear, the line applies under both words.

// condition is the state.Clause of a restriction, ready for use.
type condition struct {
	methods []string
	text    *textset.Set // for a header, unless the texts are in a file

	// exemptsOnlyPreflights is set for an auth line that exempts OPTIONS, but not GET. Many applications
	// answer both methods alike.
	exemptsOnlyPreflights bool

	clients     state.List
	isAllowList bool // the checks of a change ensure this, but those of a stored state may have differed
}

func newCondition(view *state.View, line state.Restriction) condition {
	c := line.When
	compiled := condition{methods: c.MethodSet(), text: textset.Of(c.Text)}
	compiled.exemptsOnlyPreflights = line.IsAuth() &&
		c.Unless &&
		slices.Contains(compiled.methods, http.MethodOptions) &&
		!slices.Contains(compiled.methods, http.MethodGet)
	if c.Client != "" {
		compiled.clients = c.List()
		compiled.isAllowList = view.IsAllowList(compiled.clients)
	}
	return compiled
}

// methodOverrides are the headers with which frameworks let a request name another method.
var methodOverrides = []string{"X-HTTP-Method-Override", "X-HTTP-Method", "X-Method-Override"}

// applies reports whether a line that covers the request's path applies to the request.
func (q *inquiry) applies(r *restriction) bool {
	switch {
	case r.condition.exemptsOnlyPreflights && bytes.HasPrefix(q.Head, []byte("OPTIONS ")):
		return !q.admitPreflight()
	case r.When.Methods != "":
		return r.appliesToMethod(q.Head)
	case r.When.Client != "":
		client := q.entry.client
		isUnclear := !client.IsValid() || !r.condition.isAllowList
		return isUnclear || r.owner.backend.Permits(r.condition.clients, client) != r.When.Unless
	case r.When.Header != "":
		return r.appliesToHeader(q.Head)
	}
	return true
}

// admitPreflight reports whether an OPTIONS request has the form of a CORS preflight. Anybody can send
// that form, so the response then loses its body.
func (q *inquiry) admitPreflight() bool {
	hasBody := q.Parser.Request().BodySize() > 0 || hasField(q.Head, "Transfer-Encoding")
	if hasBody || hasField(q.Head, "Upgrade") || !hasField(q.Head, "Access-Control-Request-Method") {
		return false
	}
	q.headOnly = true
	if q.Reason == Responded {
		empty := *q.Response
		empty.Body = ""
		q.Response = &empty
	}
	return true
}

func (r *restriction) appliesToMethod(head []byte) bool {
	method, _, _ := bytes.Cut(head, []byte(" "))
	// Some servers execute `delete` as DELETE, and others do not know it.
	if slices.ContainsFunc(method, func(c byte) bool { return 'a' <= c && c <= 'z' }) {
		return true
	}
	isListed := slices.Contains(r.condition.methods, string(method))
	if r.When.Unless {
		return !isListed || hasField(head, "Upgrade") // a WebSocket can write, whatever its method
	}
	return isListed
}

// appliesToHeader knows only `if`, since the state has no `unless header`.
func (r *restriction) appliesToHeader(head []byte) bool {
	texts := r.condition.text
	if r.When.File != "" {
		contents := r.file.Current()
		if contents == nil {
			return true
		}
		texts = contents.Texts
	}
	for value := range http1.Values(head, r.When.Header) {
		if texts.OccursIn(value) {
			return true
		}
	}
	return false
}

func hasField(head []byte, name string) bool {
	for range http1.Values(head, name) {
		return true
	}
	return false
}
