package outage

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"pen/internal/base/textfmt"
	"pen/state"
)

// MaxRound bounds one round of tries. An address that drops packets takes a few seconds to fail, and a
// command has time for two such rounds.
const MaxRound = 9 * time.Second

// maxSubjects bounds the ports or names in the text of an Outage.
const maxSubjects = 5

// A Change is the settings before and after a change, each with their files.
type Change struct {
	Before, After *state.View
	Virtual       []netip.Addr // the addresses of a listener that names only a port
	Now           state.Time
}

// A Side selects the settings before or after a Change.
type Side uint8

// The sides.
const (
	Before Side = iota
	After
)

// A Result is what a try of a service's servers has found. The zero value means that one has passed.
type Result struct {
	Failure string `json:"failure,omitempty"` // why none has passed
	Unsure  bool   `json:"unsure,omitempty"`  // not all servers could be tried
}

func (r Result) passed() bool { return r.Failure == "" }

// failed reports whether all servers were tried, and have failed.
func (r Result) failed() bool { return !r.passed() && !r.Unsure }

// A Round tries the servers of some services of one side, and returns a Result for each service, in their
// order. It returns when ctx ends, at the latest.
type Round func(ctx context.Context, side Side, services []string) []Result

// An Outage is a way in which a change would stop clients that are served now.
type Outage struct {
	Service string // the service whose lines are at fault; the change may have removed it
	Text    string

	// Unsure says that this is only worth a warning: some servers could not be tried, or a request is lost
	// whose servers do not work now.
	Unsure bool
}

// Find returns what a change would stop. It needs up to three rounds: for the new servers of the requests
// whose servers change; for the old servers of the requests that are lost, or whose new servers have
// failed; and for those new servers again, so that a moment's failure refuses nothing. A change that loses
// no request and keeps all servers needs none.
func Find(ctx context.Context, c Change, round Round) []Outage {
	risks := compare(c)
	try := func(side Side, servicesOf func(risk) []string) map[string]Result {
		return tryAll(ctx, round, side, risks, servicesOf)
	}
	heirsOf := func(r risk) []string { return r.heirs }

	first := try(After, heirsOf)
	risks = slices.DeleteFunc(risks, func(r risk) bool { return r.hasWorkingHeir(first) })
	old := try(Before, risk.oldServices)
	risks = slices.DeleteFunc(risks, func(r risk) bool { return len(r.heirs) > 0 && old[r.old].failed() })
	second := try(After, heirsOf)
	risks = slices.DeleteFunc(risks, func(r risk) bool { return r.hasWorkingHeir(second) })

	for service, r := range second {
		if r.Unsure && first[service].failed() { // the time has run out
			second[service] = first[service]
		}
	}
	return report(risks, old, second)
}

// tryAll runs a round for the services of all risks, unless there are none, and returns the results by
// service.
func tryAll(ctx context.Context, round Round, side Side, risks []risk, servicesOf func(risk) []string) map[string]Result {
	results := map[string]Result{}
	for _, r := range risks {
		for _, service := range servicesOf(r) {
			results[service] = Result{}
		}
	}
	if len(results) == 0 {
		return results
	}
	ctx, cancel := context.WithTimeout(ctx, MaxRound)
	defer cancel()
	services := slices.Sorted(maps.Keys(results))
	for i, r := range round(ctx, side, services) {
		results[services[i]] = r
	}
	return results
}

// report words the risks that the tries have left: one outage for each service without a working server,
// and one for each kind of loss at a listener.
func report(risks []risk, old, heirs map[string]Result) (all []Outage) {
	subjects := map[Outage][]string{} // the keys have only the end of their text
	var order []Outage
	add := func(o Outage, subject string) {
		if subjects[o] == nil {
			order = append(order, o)
		}
		subjects[o] = append(subjects[o], subject)
	}
	for _, r := range risks {
		unsure := !old[r.old].passed()
		if len(r.heirs) == 0 {
			add(Outage{r.loss.service, r.loss.predicate, unsure}, r.loss.subject)
			continue
		}
		unsure = unsure || slices.ContainsFunc(r.heirs, func(heir string) bool { return heirs[heir].Unsure })
		for _, heir := range r.heirs {
			verb := "would"
			if heirs[heir].Unsure {
				verb = "may"
			}
			add(Outage{heir, verb + " have no working server: " + heirs[heir].Failure, unsure}, "service "+heir)
		}
	}
	for _, o := range order {
		o.Text = list(subjects[o]) + " " + o.Text
		all = append(all, o)
	}
	return slices.DeleteFunc(slices.Clone(all), func(o Outage) bool {
		return o.Unsure && slices.Contains(all, Outage{Service: o.Service, Text: o.Text})
	})
}

// list joins the first few different subjects, and counts the others.
func list(subjects []string) string {
	subjects = slices.Compact(slices.Sorted(slices.Values(subjects)))
	if more := len(subjects) - maxSubjects; more > 0 {
		subjects = append(subjects[:maxSubjects], fmt.Sprint(more, " more"))
	}
	return textfmt.And(subjects)
}
