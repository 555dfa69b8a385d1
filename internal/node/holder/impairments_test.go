package holder

import (
	"slices"
	"testing"

	"pen/cluster"
)

func TestASourceClearsOnlyItsOwnImpairment(t *testing.T) {
	var got []string
	all := NewImpairments(func(i cluster.Impairment) { got = append(got, i.Text) })
	firewall, reach := all.Source("firewall"), all.Source("reach")
	firewall("port 80 is dropped")
	reach("")
	reach("reaches no server")
	reach("")
	firewall("")
	want := []string{"port 80 is dropped", "port 80 is dropped; reaches no server", "port 80 is dropped", ""}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// A text whose order varied would count as a change, and be sent to all nodes each time.
func TestSeveralImpairmentsHaveTheWorstCauseAndASteadyText(t *testing.T) {
	var got cluster.Impairment
	all := NewImpairments(func(i cluster.Impairment) { got = i })
	for _, source := range []string{SourceSurvive, SourceTrack, SourceRunAs, SourceDoctor} {
		all.Source(source)(source)
	}
	if want := (cluster.Impairment{Cause: cluster.TrackFailed, Text: "doctor; run as; survive; track"}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
