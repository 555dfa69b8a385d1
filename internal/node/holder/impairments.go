package holder

import (
	"cmp"
	"slices"
	"strings"
	"sync"

	"pen/cluster"
)

// The sources of impairments within this package.
const (
	sourceServices  = "services"
	sourceReach     = "reach"
	sourceStandBack = "stand back" // the prefix of the sources that are no fault
)

// SourceDoctor is the source of the impairments that last only while another node is known to be better.
// They also withdraw anycast addresses.
const SourceDoctor = "doctor"

// The sources whose cause is not cluster.Impaired.
const (
	SourceTrack   = "track"  // a failed check with `track_all_down serve`
	SourceRunAs   = "run as" // programs cannot run as the configured user; tracked checks then report their own failure
	SourceSurvive = "survive"
)

var causes = map[string]cluster.Cause{SourceTrack: cluster.TrackFailed, SourceRunAs: cluster.Minor, SourceSurvive: cluster.Degraded}

// Impairments keeps the reasons why this node should leave the addresses to another, one for each
// source, so that a source that recovers does not clear the reason of another. It is safe for
// concurrent use.
type Impairments struct {
	publish func(cluster.Impairment)

	mu      sync.Mutex // guards reasons; held while publishing, so that the newest result wins
	reasons map[string]cluster.Impairment
}

// NewImpairments returns Impairments that pass all current reasons to publish whenever one changes,
// or the zero value if none is left. publish must not block.
func NewImpairments(publish func(cluster.Impairment)) *Impairments {
	return &Impairments{publish: publish, reasons: map[string]cluster.Impairment{}}
}

// Source returns the function with which the named source sets its reason; "" clears it.
func (i *Impairments) Source(name string) func(why string) {
	return func(why string) {
		i.set(name, cluster.Impairment{Cause: cmp.Or(causes[name], cluster.Impaired), Text: why})
	}
}

// set replaces the reason of a source. A reason with an empty Text clears it.
func (i *Impairments) set(source string, now cluster.Impairment) {
	i.mu.Lock()
	defer i.mu.Unlock()
	switch was, had := i.reasons[source]; {
	case was == now, !had && now.Text == "":
		return
	case now.Text == "":
		delete(i.reasons, source)
	default:
		i.reasons[source] = now
	}
	i.publish(i.sum())
}

// sum joins the texts of all reasons, and gives the result their worst cause. The caller holds mu.
func (i *Impairments) sum() cluster.Impairment {
	var worst cluster.Cause
	var texts []string
	for _, r := range i.reasons {
		if texts = append(texts, r.Text); r.Cause.Severity() > worst.Severity() {
			worst = r.Cause
		}
	}
	slices.Sort(texts)
	return cluster.Impairment{Cause: worst, Text: strings.Join(texts, "; ")}
}

// hasFault reports whether any source other than those of Owner.StandBackFor has a reason.
func (i *Impairments) hasFault() bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	for source := range i.reasons {
		if !strings.HasPrefix(source, sourceStandBack) {
			return true
		}
	}
	return false
}

// reason returns the reason of one source.
func (i *Impairments) reason(source string) cluster.Impairment {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.reasons[source]
}
