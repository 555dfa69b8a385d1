//go:build linux

package main

import (
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"os/exec"
	"sync/atomic"
	"testing"
	"time"

	"pen/bench/internal/load"
	"pen/test/lib/rig"
)

// The test's own process stands for the proxy, and an ordinary directory for its cgroup.
func TestABrokenConnectionIsAFailedRequest(t *testing.T) {
	_, err := exec.LookPath("h2load")
	rig.Need(t, err == nil, "h2load")
	for _, want := range []int{0, 1} {
		var requests atomic.Int64
		server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
			if requests.Add(1) <= int64(want) {
				panic(http.ErrAbortHandler)
			}
			time.Sleep(20 * time.Millisecond)
		}))
		defer server.Close()
		j := job{Case: benchmark{Shape: load.Shape{Workers: 3}, capacity: capacity{Share: 30}, WarmUp: 200 * time.Millisecond, Time: time.Second}}
		proxy := limited{j.newInstance(contender{}, "test", netip.MustParseAddrPort(server.Listener.Addr().String())), quota(t.TempDir())}
		proxy.pids = []int{os.Getpid()}

		turn, err := j.h2loadTurn(proxy)
		for attempt := 1; err == nil && turn.Late && attempt < 10; attempt++ { // a busy machine can miss the count
			requests.Store(0)
			turn, err = j.h2loadTurn(proxy)
		}
		if err != nil || turn.Failed != want || turn.Answered == 0 || turn.Late {
			t.Errorf("got %+v, %v, want answers and %d failed", turn, err, want)
		}
	}
}
