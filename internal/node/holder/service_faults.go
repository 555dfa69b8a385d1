package holder

import (
	"errors"
	"slices"
	"strings"
	"time"

	"pen/cluster"
)

// sharedFaultTime is how long the other nodes get to report the same fault. A certificate expires on
// all of them at once, and a move would gain nothing.
const sharedFaultTime = 3 * time.Second

// serviceFaults is what keeps some services of this node from working. It never keeps the node from
// holding the addresses, since the other services need them.
type serviceFaults struct {
	configured bool      // the data plane has been given the settings
	err        error     // why the data plane could not apply all settings
	counted    bool      // count has been computed at least once
	count      int       // see cluster.Fitness.ServiceFaults
	roseAt     time.Time // when count last rose while no service fault impaired this node
}

// Configured records that the data plane has been given the settings. err has a line for each setting that
// it could not apply, or is nil.
func (o *Owner) Configured(err error) {
	o.reporting.Lock()
	defer o.reporting.Unlock()
	o.services.configured = true
	o.services.err = err
}

// serviceImpairment counts the service faults, and returns the impairment that they cause, or the zero
// value. The caller holds reporting.
func (o *Owner) serviceImpairment() cluster.Impairment {
	s := &o.services
	if !s.configured {
		return cluster.Impairment{}
	}
	expired, anyWorks := o.cfg.Traffic.ServiceFaults()
	failures := o.serviceFailures()
	count := len(failures) + len(expired)
	// A new fault waits for sharedFaultTime, but one that is there from the start counts at once.
	if s.counted && count > s.count && o.impairments.reason(sourceServices).Cause == "" {
		s.roseAt = time.Now()
	}
	s.count = count
	s.counted = true
	switch unapplied := strings.Join(failures, "; "); {
	case unapplied != "" && !anyWorks:
		return cluster.Impairment{Cause: cluster.Unserving, Text: unapplied}
	case unapplied != "" && (o.anycast == nil || o.anotherServesMore()): // anycast has no leader to choose the best
		return cluster.Impairment{Cause: cluster.ServiceFailed, Text: unapplied}
	case len(expired) == 0 || !o.anotherServesMore():
		return cluster.Impairment{}
	}
	i := cluster.Impairment{Cause: cluster.Degraded, Text: "expired certificate: " + expired[0]}
	if !anyWorks {
		i.Cause = cluster.Impaired
	}
	return i
}

// serviceFailures returns a line for each setting that does not work.
func (o *Owner) serviceFailures() []string {
	err := o.services.err
	if o.cfg.ServiceErr != nil {
		err = errors.Join(err, o.cfg.ServiceErr())
	}
	if err == nil {
		return nil
	}
	return strings.Split(err.Error(), "\n")
}

// anotherServesMore reports whether another node could take this node's clients, and has fewer service
// faults.
func (o *Owner) anotherServesMore() bool {
	if time.Since(o.services.roseAt) < sharedFaultTime {
		return false
	}
	status := o.node.Status()
	rivals := status.Members
	if o.anycast != nil {
		self, _ := status.Find(status.Self.String()) // the zero value will do for a node that is no member
		rivals = status.Relievers(&self)
	}
	return slices.ContainsFunc(rivals, func(m cluster.MemberStatus) bool {
		able := m.Announcing || m.Fitness.Serves()
		return !m.Self && able && m.Fitness.ServiceFaults < o.services.count
	})
}
