package balance

import "pen/state"

// A server that is back has cold caches, and gets its share of new clients in steps. While others
// have theirs whole its weight is smaller; where all of them are starting they share alike.
//
// All servers of a service make their steps at the same moments. So a server that came back later only
// gains on one that came back before, and a client whom the hash has moved to a server that is back is
// never moved away again for a step.

// Steps is in how many steps a server gets its whole share.
const Steps = 10

// Held returns how many steps a server that is back since then does not have yet, when all of them
// take that long. 0 as since stands for a server that was there all the time.
func Held(since, now, duration state.Time) int {
	if since == 0 || duration < Steps || now-since >= duration || since-now >= duration {
		return 0
	}
	step := duration / Steps
	return int(min(max(Steps-1-(now/step-since/step), 0), Steps-1))
}

// NextStep is when a server gets the next step of that duration, if one is held.
func NextStep(now, duration state.Time) state.Time {
	step := max(duration/Steps, 1)
	return (now/step + 1) * step
}

// steps are those that the server has.
func (c *Server) steps() uint64 { return uint64(Steps - c.Held) }

// A slowStartFilter leaves servers that are starting out of as many choices as steps are held. With the
// original's hash it does so for as many clients, always the same: its formula has no weights.
// The zero slowStartFilter leaves out nobody.
type slowStartFilter struct {
	most uint64 // steps of the available server that has most
	turn uint64
}

func newSlowStartFilter(q *Params, n int, at func(int) Server) (r slowStartFilter) {
	if !q.Starting || q.Method == Hash {
		return r
	}
	for i := range n {
		if c := at(i); c.available() && (q.Method != Weight || c.Weight != 0) {
			r.most = max(r.most, c.steps())
		}
	}
	if r.turn = q.Turn; q.Method == Compat {
		r.turn = hashClient(q.Client, q.Port)
	}
	return r
}

// passes reports whether it is not the turn of a server.
func (r slowStartFilter) passes(c *Server) bool {
	return c.steps() < r.most && mix(r.turn+c.Key)>>32*r.most >= c.steps()<<32
}
