package succession

import (
	"cmp"
	"slices"

	"pen/cluster/internal/election"
)

// Fitness is how well a node could serve as the holder.
type Fitness struct {
	Capacity election.Capacity // how many addresses the node could hold, whatever its Cause
	Cause    Cause
	Text     string // why the node is not eligible, for display
	// ServiceFaults counts the node's expired certificates, and the settings that it could not apply.
	ServiceFaults int
	// StillAnnounces means that the node announces its anycast addresses, although DiskFailed has
	// replaced the Cause Anycasts.
	StillAnnounces bool
	// StillDefers means that DefersToAnnouncer was true before DiskFailed replaced the Cause.
	StillDefers bool
	// Underlying is the Cause that a node which is giving the addresses up would have otherwise. It is
	// only for the report of the move: no rule may depend on it, and it is not sent to other nodes.
	Underlying Cause
}

// Cause is why a node is not eligible, as far as a rule depends on that. It is empty for a node that
// has no fault and none of the causes for having no capacity. The nodes' reports carry these names.
type Cause string

// The causes for having no capacity.
const (
	NoVIP      Cause = "no_vip"
	Anycasts   Cause = "anycasts" // the node announces anycast addresses, which need no holder
	NoSettings Cause = "no_settings"
	Stopping   Cause = "stopping"
)

// The causes that are faults. A node with a fault may still be able to hold addresses.
const (
	Minor         Cause = "minor" // a fault that counts when a successor is chosen, but does not make a holder give way
	DiskFailed    Cause = "disk"
	Degraded      Cause = "degraded" // the node serves, but less well than a node without a fault
	ServiceFailed Cause = "service"  // the node could not apply the settings of a service
	Impaired      Cause = "impaired" // the node is possibly unable to serve any client
	TrackFailed   Cause = "track"
	Unserving     Cause = "unserving" // the node could not apply the settings, and none of its services works
)

var bySeverity = []Cause{"", Minor, DiskFailed, Degraded, ServiceFailed, Impaired, TrackFailed, Unserving}

// Severity orders causes by their harm to clients. A cause for having no capacity counts as the worst,
// and so does an unknown cause, such as one of a newer version.
func (c Cause) Severity() int {
	if i := slices.Index(bySeverity, c); i >= 0 {
		return i
	}
	return len(bySeverity)
}

// Impairment is a fault that does not reduce the number of addresses that a node could hold. The zero
// value is none.
type Impairment struct {
	Cause Cause
	Text  string
}

// With returns f with an impairment and the fault of the disk, which may be nil. The disk's fault
// takes precedence, and an impairment matters only if f has a capacity.
func (f Fitness) With(i Impairment, disk error) Fitness {
	switch {
	case disk != nil:
		f.StillAnnounces, f.StillDefers = f.Announces(), f.DefersToAnnouncer()
		f.Cause, f.Text = DiskFailed, disk.Error()
	case i.Cause != "" && !f.Capacity.IsZero():
		f.Cause = i.Cause
		f.Text = i.Text
	}
	return f
}

// IsEligible reports whether the node could hold all addresses, and has no fault.
func (f Fitness) IsEligible() bool { return f.Capacity.All && f.Cause == "" }

// Announces reports whether the node attracts traffic for its anycast addresses.
func (f Fitness) Announces() bool { return f.Cause == Anycasts || f.StillAnnounces }

// DefersToAnnouncer reports whether the node has withdrawn its anycast addresses only because another
// serves more of its services.
func (f Fitness) DefersToAnnouncer() bool {
	return f.StillDefers || (f.Capacity.IsZero() && (f.Cause == Degraded || f.Cause == ServiceFailed))
}

// IsImpaired reports whether the node could be elected and hold addresses, but has a fault.
func (f Fitness) IsImpaired() bool { return f.Cause != "" && f.canSucceed() }

// Serves reports whether the node could be elected and hold addresses, and has no fault that may keep
// all clients out.
func (f Fitness) Serves() bool { return f.canSucceed() && f.Cause.Severity() < Impaired.Severity() }

// compareFaults is negative if f has the lesser faults. ServiceFaults are compared only if both have
// the Cause Degraded, or both ServiceFailed: otherwise the nodes usually share those faults, or
// soon will.
func (f Fitness) compareFaults(o Fitness) int {
	if f.Cause == o.Cause && (f.Cause == Degraded || f.Cause == ServiceFailed) {
		return cmp.Compare(f.ServiceFaults, o.ServiceFaults)
	}
	return cmp.Compare(f.Cause.Severity(), o.Cause.Severity())
}

// compareNewFaults is negative if f has fewer ServiceFaults than o, and neither has a Cause worse than
// Minor yet. The node with more service faults would soon pass the addresses on.
func (f Fitness) compareNewFaults(o Fitness) int {
	if max(f.Cause.Severity(), o.Cause.Severity()) > Minor.Severity() {
		return 0
	}
	return cmp.Compare(f.ServiceFaults, o.ServiceFaults)
}

func (f Fitness) canSucceed() bool { return !f.Capacity.IsZero() && f.Cause != DiskFailed }

// isLeaseless reports whether the node serves without a lease.
func (f Fitness) isLeaseless() bool { return f.Cause == Anycasts || f.Cause == NoVIP }
