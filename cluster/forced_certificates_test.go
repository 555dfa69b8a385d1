package cluster

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"pen/state"
)

func TestForcedCertificatesAreMergedByName(t *testing.T) {
	base, err := state.New().View().Preview(state.Command{Ops: []state.Op{
		state.SetLevel{Level: state.NewestLevel},
		state.PutCertificate{Certificate: state.Certificate{Name: "a.test", Version: 7}},
	}})
	if err != nil {
		t.Fatal(err)
	}
	var pending []state.Command
	want := base
	for i := range 2 * MaxForced {
		c := want.Certificate([]string{"a.test", "b.test"}[i%2])
		o := state.PutCertificate{Was: c.Version, Certificate: state.Certificate{Name: c.Name, Version: c.Version + 1, Failures: i}}
		if i%7 == 0 && i > 1 {
			o.Was-- // stale
		}
		command := state.Command{Ops: []state.Op{o}}
		if want, err = want.Preview(command); err != nil || !IsObservation(command) {
			t.Fatalf("no observation: %v", err)
		}
		pending = withObservation(base, pending, withRequestID(command))
	}
	if len(pending) != 1 {
		t.Fatalf("got %d forced changes, want 1", len(pending))
	}
	got := previewAll(base, pending)
	if diff := cmp.Diff(want.Certificates(), got.Certificates()); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}
