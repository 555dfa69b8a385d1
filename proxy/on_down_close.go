package proxy

import (
	"context"
	"errors"
	"syscall"
	"time"

	"pen/internal/base/wait"
	"pen/internal/health"
	"pen/state"
)

// `on_down close`: a machine that is powered off sends no FIN or RST, so its clients would hang for
// minutes. When consecutive connects to a server fail, its established connections are probed with
// TCP keepalive, and those that get no answer are closed. A server that merely refuses new
// connections, because it is shutting down or full, keeps its established ones. The engines probe
// and close in loop_on_down_close_linux.go and net_on_down_close.go.

// probeTimeout is how long a probed peer has to acknowledge anything, see keepaliveResult.
const probeTimeout = 4 * time.Second

// recordConnectResult records the result of a connect to v by a health check or the retrier.
// Clients' connects do not count, because many of them fail at the same moment.
func (s *service) recordConnectResult(v *server, err error) {
	if err == nil {
		v.failedTries.Store(0)
		return
	}
	v.failedTries.Add(1)
	if v.conns.Load() > 0 {
		s.gone.Send()
	}
}

// noteCheckConnect is recordConnectResult for a health check. If the check uses another port than
// the clients do, success and refusal are ignored: they say nothing about the clients' port.
func (s *service) noteCheckConnect(v *server, asClient bool, err error) {
	if asClient || err != nil && !errors.Is(err, syscall.ECONNREFUSED) {
		s.recordConnectResult(v, err)
	}
}

// noteCheckWithoutConnect counts the result of a program or UDP check as a connect, because nothing
// connects to a server that such a check has marked down. A server that merely gave a wrong
// response still answers the keepalive probes.
func (s *service) noteCheckWithoutConnect(v *server, r health.Result) {
	cfg := s.config.Load()
	if cfg.check == nil || cfg.Protocol != state.TCP || cfg.check.Program() == "" && cfg.check.Network(false) == "tcp" {
		return
	}
	if r.Err != nil || v.failedAt.Load() == 0 { // otherwise the retrier's connects decide
		s.recordConnectResult(v, r.Err)
	}
}

// isGone reports whether connections to v may be closed: health_fall connects in a row have failed,
// and another server is available.
func (cfg *serviceConfig) isGone(v *server, now state.Time) bool {
	if cfg.OnDown != state.OnDownClose || cfg.Protocol != state.TCP || int(v.failedTries.Load()) < cfg.Health.Fall {
		return false
	}
	for i := range cfg.slots {
		if slot := &cfg.slots[i]; slot.usable && slot.server != v && !cfg.isSkipped(slot.server, now) {
			return true
		}
	}
	return false
}

// closeGone probes and closes the connections to f's unreachable servers, until ctx ends.
func (p *Proxy) closeGone(ctx context.Context, f *frontend) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-f.gone:
		}
		var asked []*server
		for slot := range f.config.Load().allSlots() {
			if v := slot.server; v.failedTries.Load() > 0 && v.conns.Load() > 0 && f.config.Load().OnDown == state.OnDownClose {
				asked = append(asked, v)
				p.engine.forEachConn(f, func(c iteratedConn, _ *iterResult) { c.probeServer(v) })
			}
		}
		began := time.Now()
		if len(asked) == 0 {
			continue
		}
		if !wait.Sleep(ctx, probeTimeout+time.Second/2) {
			return
		}
		for _, v := range asked {
			gone, ended := f.config.Load().isGone(v, p.opts.Clock.At(time.Now())), 0
			for _, here := range p.engine.forEachConn(f, func(c iteratedConn, r *iterResult) {
				if c.endProbeOrClose(v, time.Since(began), gone) {
					r.all++
				}
			}) {
				ended += here.all
			}
			if ended > 0 {
				f.lostServer.Add(uint64(ended))
				f.log.Warn("connections closed, their server is gone", "service", f.name, v.attrs(), "connections", ended)
			}
		}
	}
}
