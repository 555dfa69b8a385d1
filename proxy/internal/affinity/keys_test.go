package affinity

import (
	"errors"
	"testing"
	"time"

	"pen/state"
)

func TestWhatACutOffNodeSavesOfAKeyWhenItReturns(t *testing.T) {
	const tracking = 600
	key := state.KeyClient([]byte("room"))
	renew := func(s *site) { s.holder.Renew(key, present()) }
	for name, c := range map[string]struct {
		movedElsewhere bool
		cut            time.Duration
		use            func(*site)
		want           int
	}{
		"a renewal undoes no move":                {true, time.Minute, renew, 2},
		"a request undoes no move":                {true, time.Minute, func(s *site) { s.holder.Record(key, present()) }, 2},
		"its own later move counts":               {true, time.Minute, func(s *site) { s.holder.SetServer(key, 3, ByFailover, present()) }, 3},
		"its own move of a renewed key counts":    {false, time.Minute, func(s *site) { renew(s); s.holder.SetServer(key, 3, ByFailover, present()) }, 3},
		"it restores a key that only it has kept": {false, 4 * tracking * time.Second, renew, 1},
	} {
		inSite(t, state.NewestLevel, func(s *site) {
			s.holder.SetServer(key, 1, ByTurn, present())
			s.sleep(time.Second)
			s.fail(errors.New("cut off"))
			s.visit(0)
			c.use(s)
			if s.sleep(5 * time.Second); c.movedElsewhere {
				s.machine.Apply(state.Command{Time: present(), Ops: []state.Op{state.Visits{Service: s.holder.id, Clients: []state.Visit{{Client: key, Server: 2}}}}})
			}
			for end := time.Now().Add(c.cut); time.Now().Before(end); s.sleep(20 * time.Second) {
				c.use(s)
			}
			s.fail(nil)
			s.sleep(time.Second)
			if e, _ := s.entry(key); e.Server != c.want {
				t.Errorf("%s: got server %d, want %d", name, e.Server, c.want)
			}
		}, set(state.OptTracking, tracking))
	}
}
