package backend

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"pen/internal/health"
	"pen/state"
)

// A server of datagrams has no connect that could be tried, so an answer to a check ends its mark.
func TestAnAnsweredCheckEndsTheMarkOfAFlow(t *testing.T) {
	for _, c := range []struct {
		check  string
		port   int
		err    error
		after  time.Duration
		lifted bool
	}{
		{"udp ping pong", 0, nil, 2 * time.Second, true},
		{"dns who.example", 0, nil, 2 * time.Second, true},
		{"udp ping pong", 0, nil, 500 * time.Millisecond, false}, // it may have been asked before it failed
		{"udp ping pong", 0, errors.New("no answer"), 2 * time.Second, false},
		{"udp ping pong", 99, nil, 2 * time.Second, false}, // something else answers there
		{"tcp", 0, nil, 2 * time.Second, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 2)
			w.apply(state.SetLevel{Level: 3}, state.Set{Option: state.OptProtocol, Value: state.Int(int(state.UDP))},
				state.Set{Option: state.OptHealth, Value: state.Text(c.check)}, state.Set{Option: state.OptHealthPort, Value: state.Int(c.port)})
			v := w.config.Load().slots[0].server
			w.FlowFailed(v, errRefused, w.now)
			w.pass(c.after)
			v.watched.Store(true)
			(&Monitor{}).note(checkedServer{w.Service, v}, health.Result{Err: c.err})
			if lifted := v.failedAt.Load() == 0; lifted != c.lifted {
				t.Errorf("%s at port %d, %v after %v: lifted %v, want %v", c.check, c.port, c.err, c.after, lifted, c.lifted)
			}
		})
	}
}
