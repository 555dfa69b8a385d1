package doctor

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
)

// impairment returns why this node should leave the virtual addresses to another, or "". question is
// how the others are asked for their impairments.
//
// An impaired node is no successor, so a finding counts only while an eligible node is known to be
// better. A rule that all nodes share then changes nothing: failover, drains and upgrades work as
// without it. Better means a strict subset of the findings, so two nodes never defer to each other.
func (d *Doctor) impairment(ctx context.Context, question string) string {
	own := d.impairments()
	if len(own) == 0 || d.Cluster == nil {
		return ""
	}
	for _, m := range d.others() {
		// A holder counts even if it is drained or impaired, or that would move its clients here.
		wouldServe := (m.Fitness.Serves() && m.Fitness.Capacity.All) || m.Fitness.DefersToAnnouncer()
		if rival := m.Eligible || (wouldServe && !m.Drained) || m.Announcing || m.Holding; !m.Alive || !rival {
			continue
		}
		theirs, err := d.impairmentsOf(ctx, m.ID.String(), question)
		if err != nil {
			continue // it may have the same rules
		}
		onlyHere := without(own, theirs)
		if len(onlyHere) > 0 && len(without(theirs, own)) == 0 {
			return onlyHere[0]
		}
	}
	return ""
}

// impairments returns the Impairment of each finding that has one.
func (d *Doctor) impairments() (all []string) {
	for _, f := range d.findingsOf(func(c check) bool { return c.impairs }) {
		if f.Impairment != "" {
			all = append(all, f.Impairment)
		}
	}
	return all
}

func (d *Doctor) impairmentsOf(ctx context.Context, node, question string) (all []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	b, err := d.Cluster.Query(ctx, node, question)
	if err != nil {
		return nil, err
	}
	err = json.Unmarshal(b, &all)
	return all, err
}

// recheck runs the checks that can impair this node.
func (d *Doctor) recheck() error {
	var errs []error
	for _, c := range d.checks {
		if c.impairs {
			if _, err := d.runCheck(c); !isUndecided(err) { // the findings are recorded
				errs = append(errs, err)
			}
		}
	}
	return errors.Join(errs...)
}

func without(all, these []string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(s string) bool { return slices.Contains(these, s) })
}
