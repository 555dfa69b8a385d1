package proxy

import (
	"context"
	"errors"
	"syscall"
	"time"

	"pen/internal/health"
	"pen/proxy/internal/wait"
	"pen/state"
)

// A machine that is off ends no connection: clients would hang on it for minutes. So when connects to
// a server fail in a row, those that stand are asked whether the server still knows them, and end if
// nobody answers. A server that only takes no new ones, as it ends or is full, keeps what it has.

// recordConnectResult notes what came of a connect to v by a check or the retrier. Clients' do not count: many fail at
// the same moment.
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

// noteCheckConnect is recordConnectResult for the connect of a check. That another port than the clients' accepts
// or refuses says nothing about theirs.
func (s *service) noteCheckConnect(v *server, asClient bool, err error) {
	if asClient || err != nil && !errors.Is(err, syscall.ECONNREFUSED) {
		s.recordConnectResult(v, err)
	}
}

// noteCheckWithoutConnect lets the result of a program or a datagram stand for a connect: nobody
// connects to a server that is down by those. If it has only answered wrongly, it answers the probes.
func (s *service) noteCheckWithoutConnect(v *server, r health.Result) {
	cfg := s.config.Load()
	if cfg.check == nil || cfg.Protocol != state.TCP || cfg.check.Program() == "" && cfg.check.Network(false) == "tcp" {
		return
	}
	if r.Err != nil || v.failedAt.Load() == 0 { // else the retrier counts
		s.recordConnectResult(v, r.Err)
	}
}

// isGone reports whether connections to v may be ended: it has been away for long enough, while another
// server is there.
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

// closeGone ends the connections of f's servers that are gone, until ctx ends.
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
				p.engine.visit(f, func(c visitedConn, _ *visitResult) { c.probeServer(v) })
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
			for _, here := range p.engine.visit(f, func(c visitedConn, r *visitResult) {
				if c.endProbe(v, time.Since(began), gone) {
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
