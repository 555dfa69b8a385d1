package config

import (
	"context"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"
)

// Package net waits 5 s for each name server, and resolv.conf may list three.
func TestPlanWaitsForTheThirdNameServer(t *testing.T) {
	statements := read(t, "server 0 address app port 80\n")
	synctest.Test(t, func(t *testing.T) {
		p, want := planner(), netip.MustParseAddr("10.0.0.2")
		p.Resolve = func(ctx context.Context, _ string) ([]netip.Addr, error) {
			time.Sleep(2*5*time.Second + 100*time.Millisecond)
			return []netip.Addr{want}, ctx.Err()
		}
		plan, err := p.Plan(t.Context(), statements)
		if err != nil {
			t.Fatal(err)
		}
		if got := plan.View.Services[0].Servers[0].IP; got != want {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}
