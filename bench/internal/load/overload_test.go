package load

import (
	"context"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pen/test/lib/poll"
)

func TestOverloadCountsOnlyRightAnswers(t *testing.T) {
	for _, status := range []int64{http.StatusOK, http.StatusBadGateway} {
		var answer atomic.Int64
		answer.Store(http.StatusOK)
		server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(int(answer.Load()))
		}))
		defer server.Close()
		shape := Shape{TLS: true, Workers: 2, Sources: 1}
		o, err := NewOverload(shape, netip.MustParseAddr("127.0.0.0"), netip.MustParseAddrPort(server.Listener.Addr().String()))
		if err != nil {
			t.Fatal(err)
		}
		answer.Store(status)
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { o.Run(ctx, 50) })
		poll.Expect(t, time.Minute, func() bool {
			now := o.Tally()
			return now.Failed == 2 || (now.Served >= 3 && now.Answered >= 2)
		}, "the clients were neither served nor refused")
		stop()
		running.Wait()

		got := o.Tally()
		if status == http.StatusOK && (got.Failed != 0 || got.Answered == 0 || o.SlowWait(Tally{}) == 0) {
			t.Errorf("got %+v, want answers with their waits, and no failure", got)
		}
		if want := (Tally{Failed: 2}); status != http.StatusOK && got != want {
			t.Errorf("status %d: got %+v, want %+v", status, got, want)
		}
	}
}

func TestSlowWaitLeavesOutTheWarmUp(t *testing.T) {
	var o Overload
	o.noteRequest(time.Hour, nil)
	warm := o.Tally()
	for i := range 20 {
		o.noteRequest(time.Duration(20-i), nil)
	}
	if got, none := o.SlowWait(warm), o.SlowWait(o.Tally()); got != 19 || none != 0 {
		t.Errorf("got %d, and %d without answers; want 19 and 0", got, none)
	}
}
