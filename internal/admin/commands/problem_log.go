package commands

import (
	"fmt"
	"log/slog"
	"slices"
	"time"

	"pen/internal/admin/facts"
	"pen/internal/admin/history"
)

// A problem that shows only in the traffic is gone with that traffic, and changes no state. So the
// node that has the clients logs its beginning and its end, and keeps both as events.
//
// Any client can cause such a problem, for example by asking a quiet site for a broken page. So the
// beginnings are rationed, and warnings have a ration and a record apart from the critical problems.

// trafficKinds are the kinds of problems that are derived from traffic.
var trafficKinds = []facts.Kind{
	facts.RequestsFail, facts.RequestsHang, facts.ClientsRefused, facts.ServiceFull, facts.ServerErrors, facts.ServerSlow,
	facts.GatewayDown,
}

const (
	// settleTime is how long a problem must be absent to have ended. One that comes and goes is logged
	// once.
	settleTime = time.Minute

	// A ration allows rationBurst beginnings at once, and then one every rationEvery. That is no longer
	// than settleTime, so a single problem cannot use it up.
	rationBurst = 30
	rationEvery = time.Minute
	// omissionsEvery is the least time between two lines about the problems that exceed their ration.
	omissionsEvery = 10 * time.Minute
)

// A ration limits the logged problems of one level, and keeps their events.
type ration struct {
	refilled time.Time // when the whole burst is available again
	events   eventRecord
}

// take reports whether one more beginning may be logged, and counts it if so.
func (r *ration) take(now time.Time) bool {
	owed := max(r.refilled.Sub(now), 0) + rationEvery
	if owed > rationBurst*rationEvery {
		return false
	}
	r.refilled = now.Add(owed)
	return true
}

// An episode is the time for which one problem lasts.
type episode struct {
	facts.Problem // as it was first seen
	began         time.Time
	absentSince   time.Time // zero: it is present
	loggedIn      *ration   // nil: its beginning is not logged yet
}

type episodeKey struct {
	kind            facts.Kind
	level           facts.Level
	service, server string
}

func keyOf(p *facts.Problem) episodeKey { return episodeKey{p.Kind, p.Level(), p.Service, p.Server} }

// problemLog follows the episodes. One goroutine calls its methods, except for events.
type problemLog struct {
	open               []*episode // oldest first; a few for each service and server at most
	critical, warnings ration
	omissionsLogged    time.Time
	traffic            map[string]serviceTraffic
}

// serviceTraffic is a service's counters, and when they last changed.
type serviceTraffic struct {
	history.Reading
	changed time.Time
}

func (l *problemLog) events() []facts.Event {
	return slices.Concat(l.critical.events.list(), l.warnings.events.list())
}

// servicesToJudge returns the services that have had traffic lately, or have an open episode. No other
// can have a new problem, so idle services and standbys cost next to nothing.
func (l *problemLog) servicesToJudge(readings []history.Reading, now time.Time) map[string]bool {
	wanted, before := map[string]bool{}, l.traffic
	l.traffic = make(map[string]serviceTraffic, len(before))
	for _, r := range readings {
		if r.Server != history.WholeService {
			continue
		}
		t := before[r.Service]
		t.Key = r.Key
		t.HTTP = r.HTTP
		if t.Reading != r {
			t = serviceTraffic{r, now}
		}
		l.traffic[r.Service] = t
		if now.Sub(t.changed) <= history.RequestWindow {
			wanted[r.Service] = true
		}
	}
	for _, e := range l.open {
		wanted[e.Service] = true
	}
	return wanted
}

// update takes the present problems of the services that were judged, and logs what has changed.
func (l *problemLog) update(log *slog.Logger, present []facts.Problem, now time.Time) {
	l.openEpisodes(present, now)
	l.closeEpisodes(log, present, now)
	omitted := 0
	for _, e := range l.open {
		if e.loggedIn == nil && !l.logBeginning(log, e, now) {
			omitted++
		}
	}
	if omitted > 0 && now.Sub(l.omissionsLogged) >= omissionsEvery {
		l.omissionsLogged = now
		log.Warn("more problems have begun than are logged; penctl doctor lists all", "count", omitted)
	}
}

func (l *problemLog) openEpisodes(present []facts.Problem, now time.Time) {
	isOpen := map[episodeKey]bool{}
	for _, e := range l.open {
		isOpen[keyOf(&e.Problem)] = true
	}
	for _, p := range present { // those of a service come before those of its servers
		allFail := episodeKey{kind: facts.RequestsFail, level: facts.Critical, service: p.Service}
		isSymptom := p.Kind == facts.ServerErrors && isOpen[allFail]
		if slices.Contains(trafficKinds, p.Kind) && !isOpen[keyOf(&p)] && !isSymptom {
			isOpen[keyOf(&p)] = true
			l.open = append(l.open, &episode{Problem: p, began: now})
		}
	}
}

func (l *problemLog) closeEpisodes(log *slog.Logger, present []facts.Problem, now time.Time) {
	isPresent, unserved := map[episodeKey]bool{}, map[string]bool{}
	for _, p := range present {
		isPresent[keyOf(&p)] = true
		unserved[p.Service] = unserved[p.Service] || p.Severe
	}
	var open []*episode
	for _, e := range l.open {
		switch {
		case isPresent[keyOf(&e.Problem)], e.Severe && unserved[e.Service]: // a known cause hides its symptoms
			e.absentSince = time.Time{}
		case e.absentSince.IsZero():
			e.absentSince = now
		case now.Sub(e.absentSince) >= settleTime:
			e.logEnd(log)
			continue
		}
		open = append(open, e)
	}
	l.open = open
}

// logBeginning reports whether the ration has allowed it.
func (l *problemLog) logBeginning(log *slog.Logger, e *episode, now time.Time) bool {
	r := &l.warnings
	if e.Severe {
		r = &l.critical
	}
	if !r.take(now) {
		return false
	}
	e.loggedIn = r
	r.events.add(e.event(e.began, e.Text))
	log.Warn("a problem has begun", "service", e.Service, "kind", e.Kind, "text", e.Text)
	return true
}

func (e *episode) logEnd(log *slog.Logger) {
	if e.loggedIn == nil {
		return
	}
	lasted := e.absentSince.Sub(e.began).Round(time.Second)
	text := fmt.Sprintf("ended after %s: %s", facts.Span(int64(lasted/time.Second)), e.Text)
	e.loggedIn.events.add(e.event(e.absentSince, text))
	// It is a warning so that whoever sees the beginning in a filtered log also sees the end.
	log.Warn("a problem has ended", "service", e.Service, "kind", e.Kind, "text", e.Text, "lasted", lasted)
}

func (e *episode) event(at time.Time, text string) facts.Event {
	return facts.Event{
		Time:    at,
		Kind:    facts.EventProblem,
		Service: e.Service,
		Server:  e.Server,
		Why:     string(e.Kind),
		Text:    e.Service + ": " + text,
	}
}

// logProblems judges the services by this node's own figures. readings are from the same source.
func (h *Handler) logProblems(from statsSource, readings []history.Reading) {
	now := time.Now()
	wanted := h.problemLog.servicesToJudge(readings, now)
	var present []facts.Problem
	for _, s := range h.State.View().Services {
		if wanted[s.Name] {
			present = append(present, serviceProblems(new(h.serviceFacts(from, s)))...)
		}
	}
	// A stale verdict is what remains of an episode, and begins no other.
	present = slices.DeleteFunc(present, func(p facts.Problem) bool { return p.Kind == facts.RequestsFail && !p.Severe })
	h.problemLog.update(h.Log, present, now)
}
