//go:build linux

package soak

import (
	"bytes"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
)

// outcome is what has become of a call. Each call has exactly one.
type outcome string

const (
	whole          outcome = "whole response"
	wholeRepeated  outcome = "whole response, after a repetition"
	wholeGzip      outcome = "whole response, compressed"
	undetectable   outcome = "late surplus bytes that form a valid response"
	failedByFault  outcome = "failed visibly: its server's fault"
	cutUnframed    outcome = "cut by a restart, and the server sent no framing"
	leftSilent     outcome = "failed visibly: the client left a silent server"
	timedOut       outcome = "failed visibly: response_timeout"
	refusedFull    outcome = "failed visibly: servers full, and no queue"
	lostInRestart  outcome = "failed visibly: a server restarted"
	lostToClose    outcome = "failed visibly: crossed a close on a used connection, and never ran"
	lostToSurplus  outcome = "failed visibly: late surplus bytes, and it cannot be repeated"
	lostInStall    outcome = "failed visibly: the machine stalled"
	behindLast     outcome = "failed visibly: pipelined behind the last response"
	wrongForeign   outcome = "WRONG: bytes of another exchange"
	wrongBody      outcome = "WRONG: a body was changed, or cut and taken as whole"
	wrongCoding    outcome = "WRONG: compressed or not, against the manual"
	wrongTwice     outcome = "WRONG: a POST ran twice"
	wrongFirstLost outcome = "WRONG: the first request of a connection was lost"
	wrongLost      outcome = "WRONG: failed without a reason"
	wrongHung      outcome = "WRONG: hung"
	wrongNotSent   outcome = "WRONG: not sent, after another call had hung"
	wrongService   outcome = "WRONG: served by another service"
	wrongClient    outcome = "WRONG: the server was told of another client"
	wrongStale     outcome = "WRONG: a new client got a connection with old settings"
	wrongKeepAlive outcome = "WRONG: the last response does not announce the close"
)

func (o outcome) isWrong() bool { return strings.HasPrefix(string(o), "WRONG") }

// isOwn reports whether the call has a response that a server has made for it.
func (c *call) isOwn() bool {
	return c.response != nil && c.response.Header.Get("X-Call") == strconv.Itoa(c.id) && c.response.Header.Get("X-Surplus") == ""
}

// ownStatus returns the status of an error response by pen, or 0.
func (c *call) ownStatus() int {
	own := []int{http.StatusRequestTimeout, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout}
	if r := c.response; r != nil && r.Header.Get("X-Call") == "" && slices.Contains(own, r.StatusCode) {
		return r.StatusCode
	}
	return 0
}

// answeredBy returns the run whose response the client has got. The call must be isOwn.
func (c *call) answeredBy() run {
	n, _ := strconv.Atoi(c.response.Header.Get("X-Run"))
	return c.runs[n]
}

func (w *world) judge(c *call) outcome {
	switch {
	case c.ended.IsZero():
		return wrongNotSent
	case c.method == "POST" && len(c.runs) > 1:
		return wrongTwice
	case c.wrongBody, c.damagedGzip:
		return wrongBody
	case c.response != nil && c.response.Header.Get("X-Surplus") == string(lateAnswer):
		return undetectable
	case c.garbage != "", c.response != nil && !c.isOwn() && c.ownStatus() == 0:
		return wrongForeign
	case c.hung:
		return wrongHung
	case c.isOwn() && !bytes.HasPrefix(c.responseBody(), c.body):
		return wrongBody
	case c.isOwn() && c.err == nil:
		return w.judgeResponse(c)
	}
	return w.judgeFailure(c)
}

// judgeResponse judges a call that its client takes for a success.
func (w *world) judgeResponse(c *call) outcome {
	switch l, cut := c.answeredBy().link, len(c.body) < len(c.responseBody()); {
	case cut && c.fault == unframed && w.metRestart(c):
		return cutUnframed
	case cut, c.response.StatusCode != c.wantedStatus():
		return wrongBody
	case c.gotGzip() != w.wantsGzip(c):
		return wrongCoding
	case l.server/serversPerService != c.service:
		return wrongService
	case (c.answeredBy().client == c.visitor()) != w.cdn, l.proxy && !strings.Contains(l.header, " "+c.answeredBy().client+" "):
		return wrongClient
	case !w.isCurrent(l, w.dialings[c.reloads:c.reloadsThen+1]):
		return wrongStale
	case c.asksToClose && !c.response.Close:
		return wrongKeepAlive
	case len(c.runs) > 1 || len(c.after) > 0:
		return wholeRepeated
	case c.gotGzip():
		return wholeGzip
	}
	return whole
}

// isCurrent reports whether each property of l is that of one of the settings.
func (w *world) isCurrent(l *link, settings []dialing) bool {
	return slices.ContainsFunc(settings, func(d dialing) bool { return l.source == w.block.Host(d.source) }) &&
		slices.ContainsFunc(settings, func(d dialing) bool { return l.proxy == d.proxy }) &&
		slices.ContainsFunc(settings, func(d dialing) bool { return d.tls == "off" && l.name == "" || d.tls != "off" && l.name == d.name })
}

// shortestTimeout is less than any timeout for a client that cannot be configured.
const shortestTimeout = 5 * time.Second

// judgeFailure looks for a reason why the call may fail.
func (w *world) judgeFailure(c *call) outcome {
	took, ran := c.ended.Sub(c.sent), len(c.runs) > 0
	// A client can be expected to deal with a close only on a connection that it has used before.
	// pen has to repeat a GET, unless the server connection is the client's own.
	repeats := (c.method == "GET" || c.method == "HEAD") && c.protocol != grpc && (c.protocol == streams || w.alwaysShares())
	exposed := c.protocol == grpc || !c.first && !repeats
	switch {
	case c.abandoned:
		return behindLast
	case c.gaveUp:
		return leftSilent
	case ran && c.fault.in(early, short, crashes):
		return failedByFault
	case c.ownStatus() == http.StatusGatewayTimeout && w.responseTimeout > 0 && took >= w.responseTimeout/2:
		return timedOut
	case (!ran || c.method != "POST") && w.max > 0 && !w.queue && c.ownStatus() == http.StatusServiceUnavailable:
		return refusedFull
	case w.metRestart(c):
		return lostInRestart
	case exposed && slices.Contains(c.after, lateSurplus):
		return lostToSurplus
	case exposed && !ran && w.closedUnannounced(c):
		return lostToClose
	case c.protocol == pipelined && w.precedesFault(c):
		return failedByFault
	case w.stalled.Load() && (took >= shortestTimeout || !c.first): // or a kept connection has timed out
		return lostInStall
	case c.first:
		return wrongFirstLost
	}
	return wrongLost
}

// metRestart reports whether a server of the call's service was away while the call lasted.
func (w *world) metRestart(c *call) bool {
	return slices.ContainsFunc(w.restarts, func(r restart) bool {
		return (r.server/serversPerService == c.service || !w.alwaysShares()) && r.began.Before(c.ended) && c.sent.Before(r.ended)
	})
}

// closedUnannounced reports whether a server may have closed a kept connection as c arrived.
func (w *world) closedUnannounced(c *call) bool {
	if slices.ContainsFunc(w.restarts, func(r restart) bool { return r.began.Before(c.ended) }) {
		return true
	}
	return c.protocol != grpc && (slices.Contains(c.after, crosses) || slices.Contains(w.faults, hangsUp))
}

// precedesFault reports whether c was pipelined before a request that ends in a reset, which may
// destroy earlier responses on their way.
func (w *world) precedesFault(c *call) bool {
	return slices.ContainsFunc(w.calls[c.id:], func(later *call) bool {
		return later.client == c.client && later.sent.Equal(c.sent) && len(later.runs) > 0 && later.fault.in(early, short, crashes)
	})
}

// mostConnections returns the largest number of connections that pen has certainly had to a server
// at one time. The server's own count would include those whose close it has not noticed yet. But a
// connection was open from its accept until a client sent a request that it carried, and until the
// server began a response that arrived.
func (w *world) mostConnections(s *server) (most int) {
	until := map[*link]time.Time{}
	extend := func(l *link, to time.Time) {
		if to.After(until[l]) {
			until[l] = to
		}
	}
	for _, c := range w.calls {
		for _, r := range c.runs {
			extend(r.link, c.sent)
		}
		if c.isOwn() {
			extend(c.answeredBy().link, c.answeredBy().answering)
		}
	}
	for _, at := range s.links {
		open := 0
		for _, l := range s.links {
			if !l.accepted.After(at.accepted) && until[l].After(at.accepted) {
				open++
			}
		}
		most = max(most, open)
	}
	return most
}

// describe returns what is known of a call.
func (c *call) describe() string {
	text := fmt.Sprintf("%v, round %d, first %t, %d runs, after %v, took %v: error %v", c, c.round, c.first, len(c.runs), c.after, c.ended.Sub(c.sent), c.err)
	if c.garbage != "" {
		text += fmt.Sprintf(", got %q", c.garbage)
	}
	if c.response != nil {
		text += fmt.Sprintf(", got %s %v with %d bytes", c.response.Status, c.response.Header, len(c.body))
	}
	if c.isOwn() {
		l := c.answeredBy().link
		text += fmt.Sprintf(", from %s with name %q and PROXY header %t", l.source, l.name, l.proxy)
	}
	return text
}
