package proxy

import (
	"context"
	"time"

	"pen/internal/base/wait"
)

// `on_down close`: a machine that is powered off sends no FIN or RST, so its clients would hang for
// minutes. When consecutive connects to a server fail, its established connections are probed with
// TCP keepalive, and those that get no answer are closed. A server that merely refuses new
// connections, because it is shutting down or full, keeps its established ones.
// The loops probe and close in loop_on_down_close.go.

// probeTimeout is how long a probed peer has to acknowledge anything, see keepaliveResult.
const probeTimeout = 4 * time.Second

// closeGone probes and closes the connections to f's unreachable servers, until ctx ends.
func (p *Proxy) closeGone(ctx context.Context, f *frontend) {
	for {
		asked := f.backend.AwaitSuspects(ctx)
		for _, v := range asked {
			p.engine.forEachConn(f, func(c *loopConn, _ *iterResult) { c.probeServer(v) })
		}
		began := time.Now()
		if asked == nil || !wait.Sleep(ctx, probeTimeout+time.Second/2) {
			return
		}
		for _, v := range asked {
			gone, ended := f.backend.IsGone(v, p.opts.Clock.At(time.Now())), 0
			for _, here := range p.engine.forEachConn(f, func(c *loopConn, r *iterResult) {
				if c.endProbeOrClose(v, time.Since(began), gone) {
					r.all++
				}
			}) {
				ended += here.all
			}
			if ended > 0 {
				f.lostServer.Add(uint64(ended))
				f.log.Warn("connections closed, their server is gone", "service", f.name, v.Attrs(), "connections", ended)
			}
		}
	}
}
