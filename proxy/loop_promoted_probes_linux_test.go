package proxy

import (
	"math"
	"testing"
	"time"
)

func TestProbesOfAPromotedConnectionAcrossGapsInTheLease(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for probes")
	}
	t.Parallel()
	const probing = probeTimeout + time.Second/2
	for name, test := range map[string]struct {
		dead bool
		gap  time.Duration
	}{
		"dead_server":        {dead: true},
		"live_server":        {},
		"no_probe_gets_sent": {gap: probing},
	} {
		t.Run(name, func(t *testing.T) {
			inSurvivalLab(t, echo, func(lab *survivalLab) {
				n := lab.holder()
				c := n.promoted()
				if test.dead {
					lab.far.in(func() { ip(t, "addr del "+machineAddress+"/24 dev far") })
				}
				time.Sleep(time.Second / 2) // a recent packet counts as an answer
				n.path.SetDeadline(0)
				n.engine.forEachConn(n.frontend(""), func(c *loopConn, _ *iterResult) {
					c.probeServer(c.server)
					c.loop.askPromoted(c.conn, clientSide)
				})
				for began := time.Now(); time.Since(began) < probing; time.Sleep(time.Second / 2) {
					n.path.SetDeadline(0)
					time.Sleep(test.gap)
					n.path.SetDeadline(math.MaxInt64)
				}
				n.engine.forEachConn(n.frontend(""), func(c *loopConn, _ *iterResult) {
					if c.loop.isEvictablePromoted(c.conn) {
						t.Error("the client is evictable, although the fault may be this node's")
					}
				})
				isLost := func(c *loopConn) bool { return c.endProbe(c.server, probing, true) }
				if ended := n.engine.endServerConns(n.frontend(""), isLost, ServerUnreachable, 0) > 0; ended != test.dead {
					t.Fatalf("ended = %t, want %t", ended, test.dead)
				}
				if !test.dead {
					exchange(t, c, "still there")
				}
			})
		})
	}
}
