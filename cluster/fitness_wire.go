package cluster

import (
	"errors"

	"pen/cluster/internal/transport"
)

var unableTexts = map[Cause]string{
	NoVIP: "no vip", Anycasts: "anycast", NoSettings: "it does not know the settings yet", Stopping: "stopping",
}

// ErrTrack begins the error text of a failed `track` check, followed by a space.
var ErrTrack = errors.New("track")

// Unable returns the fitness of a node that can hold no address for the cause c, which is NoVIP,
// Anycasts, NoSettings or Stopping.
func Unable(c Cause) Fitness { return Fitness{Cause: c, Text: unableTexts[c]} }

// fitnessJSON is a Fitness without its text, which is nodeReport.Why.
type fitnessJSON struct {
	All           bool  `json:"all,omitempty"`
	Addresses     int   `json:"addresses,omitempty"`
	Cause         Cause `json:"cause,omitempty"`
	ServiceFaults int   `json:"service_faults,omitempty"`
	Announces     bool  `json:"announces,omitempty"`
	Defers        bool  `json:"defers,omitempty"`
}

// setFitness puts f into the report.
func (n *nodeReport) setFitness(f Fitness) {
	n.Fitness = fitnessJSON{f.Capacity.All, f.Capacity.Addresses, f.Cause, f.ServiceFaults, f.StillAnnounces, f.StillDefers}
	n.Why = transport.ReasonText(f.Text)
	if f.Cause == "" {
		n.Eligible = f.Capacity.All
		n.Capacity = f.Capacity.Addresses
	}
}

// fitness returns what setFitness has put into the report.
func (n nodeReport) fitness() Fitness {
	j := n.Fitness
	return Fitness{
		Capacity: Capacity{All: j.All, Addresses: j.Addresses}, Cause: j.Cause, Text: n.Why,
		ServiceFaults: j.ServiceFaults, StillAnnounces: j.Announces, StillDefers: j.Defers,
	}
}
