//go:build linux

package main

import (
	"path/filepath"
	"testing"
	"time"

	"pen/test/rig"
)

// The meter has to see work that is in no process's CPU time: that of a promoted connection.
func TestWiredCountsTheKernelsWork(t *testing.T) {
	rig.Long(t, rig.MeasuresTime)
	rig.NeedRoot(t)
	load, cpu, err := twoCPUs()
	if err != nil {
		t.Skip(err)
	}
	s := &setup{loadCPU: load, proxyCPU: cpu, time: 500 * time.Millisecond, log: t.Output(), dir: t.TempDir()}
	pen := contestant{proxy: proxy{Name: surviving, Arguments: surviveArguments}, Path: filepath.Join(rig.Bin(t), "pen")}
	got, err := s.measureWired(t.Context(), wiredCases[0], &pen)
	if err != nil {
		t.Fatal(err)
	}
	// Two packets cannot be received, rewritten and sent in less time.
	if got[cpuEach] < 0.2 || got[rate] <= 0 {
		t.Errorf("got %v, want a rate, and at least 0.2 us for a round trip", got)
	}
}
