package policy

import (
	"bytes"
	"net/http"
	"slices"

	"pen/proxy/internal/http1"
)

// addFinalSlash redirects a browser from a stripped prefix, such as /app, to the directory /app/. The
// server would get / for both, but its page's relative links lead through the route only from the
// directory. Programs follow no links, and may follow no redirect, so they get the page.
func (q *inquiry) addFinalSlash() {
	if q.isAnswered() ||
		q.target.access != permitted ||
		q.strip == 0 ||
		int(q.strip) != len(q.url.Path) ||
		!q.url.IsRead() ||
		!bytes.Contains(http1.OnlyValue(q.Head, "Accept"), []byte("text/html")) {
		return
	}
	directory := slices.Concat(q.url.Path, []byte("/"))
	to, match, ambiguous := q.entry.serviceFor(q.url.Host, directory)
	if to != q.target.service || match.Strip != int(q.strip) || ambiguous != nil {
		return
	}
	redirect := http1.StatusResponse(http.StatusFound)
	redirect.Location = string(directory) + string(q.url.Query)
	redirect.Fields = "Vary: Accept\r\n"

	// The rest of the destination stays, since `path` lines are matched against the stripped path.
	q.Service = nil
	q.Answerer = to
	q.Reason = Redirected
	q.Response = redirect
}
