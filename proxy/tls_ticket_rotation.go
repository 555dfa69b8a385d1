package proxy

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"time"

	"pen/state"
)

// A key of session tickets is new for ticketAge, and opens tickets for as long as
// it is among those that the state keeps: a session can be resumed for a day at
// least.
const (
	ticketAge        = 8 * time.Hour
	ticketCheckEvery = time.Minute     // how often somebody looks
	ticketRetry      = 5 * time.Second // and tries again
)

// nextKeyRotation returns when there has to be a new key.
func nextKeyRotation(all []state.TicketKey) state.Time {
	if len(all) == 0 {
		return 0
	}
	return all[0].Since + state.Time(ticketAge.Milliseconds())
}

// runTicketRotation sees to it that there is a key, and a new one now and then, as long
// as this node serves clients over TLS. Where several nodes do, the state lets one
// of them succeed.
func (p *Proxy) runTicketRotation(ctx context.Context) {
	var without time.Time // since when proposing has failed
	for {
		var look <-chan time.Time
		if p.usesTLS() {
			look = time.After(ticketCheckEvery)
			if all := p.tickets(); p.serving() && p.opts.Clock.At(time.Now()) >= nextKeyRotation(all) {
				if without = p.noteRotation(without, p.proposeTicketKey(ctx, all)); !without.IsZero() {
					look = time.After(ticketRetry)
				}
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-look:
		case <-p.ticketCheck:
		}
	}
}

// proposeTicketKey proposes a new key.
func (p *Proxy) proposeTicketKey(ctx context.Context, all []state.TicketKey) error {
	o := state.RotateTickets{}
	if len(all) > 0 {
		o.Was = all[0].Since
	}
	_, _ = rand.Read(o.Key[:]) // never fails, see isOpen
	if p.opts.Propose == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, ticketCheckEvery)
	defer cancel()
	r, err := p.opts.Propose(ctx, state.Command{Time: p.opts.Clock.At(time.Now()), By: "tls", Ops: []state.Op{o}})
	if err == nil {
		err = r.Err
	}
	if errors.Is(ctx.Err(), context.Canceled) {
		return nil
	}
	return err
}

// noteRotation notes that there is no new key, and returns since when. A cluster that has
// just been founded can have none in its first moments, so that is said later.
func (p *Proxy) noteRotation(since time.Time, err error) time.Time {
	now := time.Now()
	switch {
	case err == nil:
		return time.Time{}
	case since.IsZero():
		return now
	case now.Sub(since) >= ticketCheckEvery && p.ticketWarnings.allow(now, time.Hour):
		p.log.Warn("no new key for session tickets: sessions are not resumed on another node", "err", err)
	}
	return since
}

func (p *Proxy) tickets() []state.TicketKey {
	if all := p.ticketKeys.Load(); all != nil {
		return *all
	}
	return nil
}

// setTicketKeys notes the keys of a view, and has somebody look at them.
func (p *Proxy) setTicketKeys(view *state.View) {
	all := slices.Clone(view.Tickets())
	p.ticketKeys.Store(&all)
	if p.ticketRing.Set(all) {
		p.log.Info("new key for session tickets")
	}
	p.ticketCheck.Send()
}

func (p *Proxy) usesTLS() bool {
	for _, f := range *p.frontends.Load() {
		if f.tls.Load() != nil {
			return true
		}
	}
	return false
}
