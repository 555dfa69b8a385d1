package cluster

import (
	"encoding/json"
	"testing"
)

func TestAnImpairedNodeReportsItsTrueCapacity(t *testing.T) {
	want := Fitness{Capacity: Capacity{All: true, Addresses: 3}, Cause: Impaired, Text: "no route"}
	var sent, got nodeReport
	sent.setFitness(want)
	b, err := json.Marshal(sent)
	must(t, err)
	must(t, json.Unmarshal(b, &got))
	if got.fitness() != want || got.Eligible || got.Capacity != 0 {
		t.Errorf("got %s, want %+v", b, want)
	}
}
