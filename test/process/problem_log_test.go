//go:build linux

package process

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

func TestAnOutageOfTheApplicationIsRecorded(t *testing.T) {
	t.Parallel()
	var status atomic.Int32
	status.Store(http.StatusOK)
	application := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(int(status.Load())) }))
	defer application.Close()
	d := serve(t, "--http", "{listen}", application.Listener.Addr().String())
	request := func() {
		reply, err := http.Get("http://" + d.block.Listen())
		must(t, err)
		reply.Body.Close()
	}
	request()
	status.Store(http.StatusInternalServerError)
	poll.Until(t, 2*rig.Patience, func() bool {
		request()
		return strings.Contains(d.ask("events"), " problem default: not served: ")
	}, "the events lack the outage")
	d.logs("a problem has begun", "kind=requests_fail")
}
