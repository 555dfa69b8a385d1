package holder

import (
	"errors"
	"slices"
	"testing"

	"pen/cluster"
	"pen/vip"
)

// shut says that so many addresses can not be held for that reason.
func shut(why string, addresses int) []vip.AddressProblem {
	return slices.Repeat([]vip.AddressProblem{{Why: why}}, addresses)
}

func TestCapacity(t *testing.T) {
	ready := Readiness{Role: Role{State: Standby}, Addresses: 3}
	with := func(change func(*Readiness)) Readiness {
		r := ready
		change(&r)
		return r
	}
	two := shut("no carrier on eth1", 1)
	two = append(two, vip.AddressProblem{Why: "IPv6 is switched off on eth0"})
	for _, c := range []struct {
		r    Readiness
		want cluster.Capacity
		why  string
	}{
		{ready, cluster.Capacity{All: true, Addresses: 3}, ""},
		{with(func(r *Readiness) { r.Role.Stopping = true }), cluster.Capacity{}, "stopping"},
		{with(func(r *Readiness) { r.Role.State = Leaving }), cluster.Capacity{}, "ending its last term"},
		{with(func(r *Readiness) { r.Role.State = Joining }), cluster.Capacity{}, "it does not know the settings yet"},
		{with(func(r *Readiness) { r.Unmet = errors.New("listen on :80: in use") }), cluster.Capacity{}, "listen on :80: in use"},
		{with(func(r *Readiness) { r.Behind = maxApplyLag + 1 }), cluster.Capacity{}, "catching up"},
		{with(func(r *Readiness) { r.Problems = shut("no carrier", 3) }), cluster.Capacity{}, "no carrier"},
		{with(func(r *Readiness) { r.Problems = shut("no carrier on eth1", 1) }), cluster.Capacity{Addresses: 2}, "2 of 3 addresses: no carrier on eth1"},
		{with(func(r *Readiness) { r.Problems = two }), cluster.Capacity{Addresses: 1}, "1 of 3 addresses: no carrier on eth1; IPv6 is switched off on eth0"},
		// The cluster sees the disk by itself.
		{with(func(r *Readiness) { r.Disk = errors.New("disk: a sync takes 3 s") }), cluster.Capacity{All: true, Addresses: 3}, ""},
	} {
		if got := c.r.unimpaired(); got.Capacity != c.want || got.Text != c.why {
			t.Errorf("got %+v, want %+v %q", got, c.want, c.why)
		}
	}
}

// systemd's status and the table of `cluster` name the same of several faults.
func TestIneligibleReasonOfSeveralFaults(t *testing.T) {
	const unreached = "reaches no server of service web"
	full := errors.New("disk full")
	for _, c := range []struct {
		down     int // addresses without a carrier, of 2
		disk     error
		impaired string
		want     string
	}{
		{0, nil, "", ""},
		{0, nil, unreached, unreached},
		{1, nil, unreached, unreached},
		{2, nil, unreached, "no carrier"},
		{2, full, unreached, "disk full"},
	} {
		r := Readiness{Role: Role{State: Standby}, Addresses: 2, Problems: shut("no carrier", c.down), Disk: c.disk}
		if c.impaired != "" {
			r.Impaired = cluster.Impairment{Cause: cluster.Impaired, Text: c.impaired}
		}
		if got := r.Fitness().Text; got != c.want || r.Eligible() != (c.want == "") {
			t.Errorf("%+v: got %q, eligible %v", c, got, r.Eligible())
		}
	}
}

func TestALeavingNodeKeepsItsFailedCheckForTheReport(t *testing.T) {
	for unmet, cause := range map[error]cluster.Cause{cluster.ErrTrack: cluster.TrackFailed, ErrNotOpen: "", nil: ""} {
		r := Readiness{Role: Role{State: Leaving}, Addresses: 1, Unmet: unmet}
		want := cluster.Fitness{Text: "ending its last term", Underlying: cause}
		if got := r.Fitness(); got != want {
			t.Errorf("%v: got %+v, want %+v", unmet, got, want)
		}
	}
}

// Of two evils the smaller one: some faults do not count where nobody else is.
func TestMayAcquireWhereNobodyElseCan(t *testing.T) {
	sick := Readiness{Role: Role{State: Standby}, Addresses: 2, Disk: errors.New("disk: a sync takes 3 s")}
	half := Readiness{Role: Role{State: Standby}, Addresses: 2, Problems: shut("no carrier on eth1", 1)}
	shaky := Readiness{Role: Role{State: Standby}, Addresses: 2, Problems: shut("lost 2 times", 2)}
	for i := range shaky.Problems {
		shaky.Problems[i].Flapping = true
	}
	dark := Readiness{Role: Role{State: Standby}, Addresses: 2, Problems: shut("no carrier", 2)}
	for _, c := range []struct {
		name           string
		r              Readiness
		outdone, peers bool
		want           bool
	}{
		{"a disk, and another can", sick, true, true, false},
		{"a disk, and the others can not", sick, false, true, true},
		{"half of the addresses, and another can hold more", half, true, true, false},
		{"half of the addresses, and nobody can hold more", half, false, true, true},
		{"a carrier that flaps, and another can", shaky, true, true, false},
		{"all carriers flap", shaky, false, true, false},
		{"a carrier that flaps, and nobody is there", shaky, false, false, true},
		{"no carrier, and nobody is there", dark, false, false, false},
	} {
		if got := c.r.MayAcquire(c.outdone, c.peers); got != c.want {
			t.Errorf("%s: got %t, want %t", c.name, got, c.want)
		}
	}
}
