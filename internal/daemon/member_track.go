package daemon

import (
	"errors"
	"fmt"
	"sync"

	"pen/internal/config"
	"pen/internal/node/holder"
	"pen/internal/node/runas"
	"pen/internal/node/self"
	"pen/internal/node/track"
	"pen/vip"
)

// tracking connects a member's tracked checks to the owner of its addresses.
type tracking struct {
	*track.Tracker

	reporting sync.Mutex // held from reading the verdict to passing it on, so that the newest wins

	// Guarded by the daemon's reloadMu:
	plan track.Plan // in force
	next track.Plan // of the file that is being reloaded
}

// openRunAs starts the helper while this process may still be root. A node without one is impaired,
// but the cluster needs its vote.
func (m *member) openRunAs(l *config.Local) {
	m.runAs = runas.New(l)
	if err := m.runAs.Prepare(m.holds, l); err != nil {
		m.log.Error("programs cannot be run", "err", err)
	}
}

// withTracking returns the settings of this process as a reload to t leaves them.
func (m *member) withTracking(t config.Tracking) *config.Local {
	l := *m.local.Load()
	l.Tracking = t
	return &l
}

// openTracking prepares the checks of this node's file. A witness runs none.
func (m *member) openTracking(l *config.Local) error {
	var err error
	m.tracking.plan, err = m.planTracking(l)
	if err != nil {
		return err
	}
	m.tracking.Tracker = track.New(
		m.tracking.plan,
		track.Links{Up: vip.LinkUp, Watch: vip.WatchLinks},
		m.verdictChanged,
		m.log,
	)
	return nil
}

func (m *member) planTracking(l *config.Local) (track.Plan, error) {
	if m.self.Witness {
		return track.Plan{}, nil
	}
	plan, problems := track.NewPlan(l, self.Name(), m.tracking.plan)
	plan.Runner = m.runAs.Track(m.withTracking(l.Tracking))
	var errs []error
	for _, p := range problems {
		if p.Warning {
			m.log.Warn("tracked checks", "err", p.Err)
		} else {
			errs = append(errs, p.Err)
		}
	}
	return plan, errors.Join(errs...)
}

// prepareTracking returns why the checks of a reloaded file can not be put in force.
func (m *member) prepareTracking(l *config.Local) (err error) {
	if l.Tracking.RunAs != "" {
		if err := m.runAs.Prepare(m.holds, m.withTracking(l.Tracking)); err != nil {
			return fmt.Errorf("track_run_as: %w", err)
		}
	}
	m.tracking.next, err = m.planTracking(l)
	return err
}

// applyTracking puts in force what prepareTracking has accepted.
func (m *member) applyTracking() {
	m.tracking.plan = m.tracking.next
	m.tracking.Set(m.tracking.plan)
	m.runAs.Use(m.withTracking(m.tracking.plan.Tracking))
}

// trackErr returns why the tracked checks forbid this node to hold the addresses. With
// `track_all_down serve` a failure is only an impairment.
func (m *member) trackErr() error {
	switch s := m.tracking.Status(); {
	case s.Serve:
		return nil
	case errors.Is(s.Err, track.ErrPending):
		return holder.Starting(s.Err)
	default:
		return s.Err
	}
}

// trackPending returns an error while a check has no verdict. Even with `serve`, a node that has
// just started does not take the addresses before it knows.
func (m *member) trackPending() error {
	if err := m.tracking.Status().Err; errors.Is(err, track.ErrPending) {
		return holder.Starting(err)
	}
	return nil
}

// verdictChanged tells the cluster at once what the tracked checks say.
func (m *member) verdictChanged() {
	m.tracking.reporting.Lock()
	defer m.tracking.reporting.Unlock()
	why := ""
	if err := m.trackFailure(); err != nil {
		m.drains.Abort(err)
		if m.tracking.Status().Serve {
			why = err.Error()
		}
	}
	m.owner.Impairment(holder.SourceTrack)(why)
	m.owner.Recheck()
}
