package backend

import (
	"math"
	"sync/atomic"
)

// An idle connection in the shared pool holds no reservation on its server, so that a request can first
// reserve the server and then take the connection. But the server still has that connection open. So a
// new connection may be opened only while reservations and idle connections together are within the
// server's limit.

// idleConns counts the shared idle connections to a server. added and removed only grow, so
// Server.exceeds can read them and the reservations one after another without missing a connection.
type idleConns struct {
	added, removed atomic.Int64
	holder         atomic.Int32
}

// AddIdle counts a shared idle connection to v. Call it before the Release of the request that has
// used the connection. holder is the number of the event loop whose pool keeps it.
func (v *Server) AddIdle(holder int) {
	if v.idle.holder.Load() != int32(holder) {
		v.idle.holder.Store(int32(holder))
	}
	v.idle.added.Add(1)
}

// RemoveIdle undoes AddIdle, after the connection was closed or given to a request that has a
// reservation.
func (v *Server) RemoveIdle() { v.idle.removed.Add(1) }

// IdleHolder returns the event loop of the latest AddIdle, which is the most likely to have an idle
// connection to v.
func (v *Server) IdleHolder() int { return int(v.idle.holder.Load()) }

// exceeds reports whether v has idle connections, and these and its reservations together exceed
// limit. A connection that is passing between the pool and a request may count twice.
func (v *Server) exceeds(limit int64) bool {
	removed := v.idle.removed.Load()
	reserved := v.conns.Load()
	idle := v.idle.added.Load() - removed
	return idle > 0 && reserved+idle > limit
}

// IsCrowded reports whether idle connections leave no room for a new connection to v, which sel has
// reserved. The caller must then take or close an idle connection instead.
func (s *Service) IsCrowded(sel *Selection, v *Server) bool {
	slot := s.config.Load().slot(v.index)
	return slot != nil && slot.soft > 0 && v.exceeds(sel.connLimit(slot))
}

// HardLimit returns how many connections v may have at most.
func (s *Service) HardLimit(v *Server) int {
	if slot := s.config.Load().slot(v.index); slot != nil {
		return slot.hardLimit()
	}
	return math.MaxInt
}
