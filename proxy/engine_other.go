//go:build !linux

package proxy

import "pen/internal/base/inet"

// Outside Linux there are no event loops: the goroutine engine does everything.
type (
	engine   = netEngine
	listener = netListener
)

func newEngine(p *Proxy) *engine { return newNetEngine(newEngineShare(&p.opts)) }

// Without a way to read the length of the listen backlog there is no eviction. Keepalive ends the
// connections of dead clients.
func (e *netEngine) waitingClients(*frontend) int { return 0 }
func (e *netEngine) evictConns(*frontend, int)    {}
func (e *netEngine) stopEviction()                {}

// goroutineEngine returns the engine itself.
func (e *netEngine) goroutineEngine() *netEngine { return e }

// udpFlows returns none, since there are no virtual addresses.
func (e *netEngine) udpFlows() []inet.Flow { return nil }

// enterDraining resets new clients from now on, and reports whether it does: a standby stays one.
func (e *netEngine) enterDraining() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.movedAway.Store(!e.standby)
	return !e.standby
}
