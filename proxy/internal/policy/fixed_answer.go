package policy

import (
	"errors"
	"net/http"

	"pen/internal/health"
	"pen/proxy/internal/http1"
	"pen/state"
)

var (
	onlyRedirects = http1.TextResponse(http.StatusNotFound, "this port only redirects to HTTPS: the proxy in front has to connect with TLS")

	errNoHost = errors.New("the request names no valid host to redirect to")
)

// answers reports whether a service redirects to HTTPS, or has a fixed answer for all requests.
func answers(h *state.HTTP) bool { return h.RedirectPort != 0 || h.AnswersAll() }

// answerFixed applies the `redirect` or `respond` of the request's route, or else of its target.
func (q *inquiry) answerFixed() {
	to := &q.target
	switch h := &to.spec.HTTP; {
	case q.isAnswered():
	case q.routeAnswer != nil:
		q.answerWith(q.routeAnswer)
	case h.RedirectPort != 0 && !q.Parser.IsHTTPS() && to.access != denied:
		q.redirectToHTTPS(h.RedirectPort)
	case to.access != permitted:
	case h.RedirectPort != 0 && !q.entry.spec.TLS.Enabled() && !to.hasServers():
		// The service only redirects to HTTPS, but a trusted peer's header says that the request
		// already came by HTTPS. A redirect would loop, and a 503 would report an outage.
		q.answer(nil, NoRoute, onlyRedirects)
	case h.AnswersAll():
		q.answerWith(new(h.Answer()))
	}
}

// answerWith makes the target give an answer. The rest of the destination stays, since `path` lines are
// matched against the rewritten path.
func (q *inquiry) answerWith(a *state.Answer) {
	q.Service = nil
	q.Answerer = q.target.service
	q.Reason, q.Response = q.fixedResponse(a)
}

func (q *inquiry) redirectToHTTPS(port int) {
	if redirect := http1.RedirectToHTTPS(&q.url, port); redirect != nil {
		q.answer(q.target.service, Redirected, redirect)
		q.sentToHTTPS = true
	} else {
		q.refuseTarget(errNoHost)
	}
}

// fixedResponse returns the response of `redirect to` or `respond`.
func (q *inquiry) fixedResponse(a *state.Answer) (Reason, *http1.Response) {
	if a.Respond == 0 {
		url := q.url
		if q.path != "" {
			url.Path = []byte(q.path)
		}
		return Redirected, http1.RedirectTo(a.Redirect, &url, int(q.strip))
	}
	if body, _ := health.Unescape(a.Body); body != "" { // the configuration parser has checked the escapes
		return Responded, &http1.Response{Status: int(a.Respond), Body: body}
	}
	if page := q.target.service.unavailable(q.Entry, nil); page != nil && a.Respond == http.StatusServiceUnavailable {
		return Responded, page
	}
	return Responded, http1.StatusResponse(int(a.Respond))
}
