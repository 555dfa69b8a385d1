//go:build !linux

package proxy

import "context"

// Outside Linux there are no virtual addresses, and so nothing survives.
func (e *netEngine) runSurvival(context.Context, func() map[string]*frontend) {}
func (e *netEngine) nominateAll(*frontend)                                    {}
func (e *netEngine) inherit(map[string]*frontend)                             {}
func (e *netEngine) pausePromotion(bool)                                      {}
func (e *netEngine) resetPromoted()                                           {}
func (e *netEngine) countProtection(*frontend) map[string]int                 { return nil }
