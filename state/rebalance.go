package state

import (
	"errors"
	"math"
	"slices"
)

// Rebalance moves as few remembered clients as it takes to spread them in proportion to Shares.
// A server slot whose share is 0 neither gets nor loses clients.
type Rebalance struct {
	Service string
	Shares  []int // by server slot
}

func (Rebalance) op() opcode { return opRebalance }

func (o Rebalance) String() string { return servicePrefix(o.Service) + "rebalance" }

func (d *viewDraft) rebalance(o Rebalance) error {
	s, err := d.writableService(o.Service)
	switch {
	case err != nil:
		return err
	case len(o.Shares) > len(s.Servers):
		return errors.New("a server was removed meanwhile: try again")
	case len(o.Shares) == 0 ||
		slices.Min(o.Shares) < 0 ||
		slices.Max(o.Shares) == 0 ||
		slices.Max(o.Shares) > math.MaxInt32:
		return errors.New("invalid shares")
	}
	d.effects = append(d.effects, effect{table: s.clients, shares: o.Shares})
	return nil
}

// Moves returns how many clients of the table the operation would move now, and how many are on servers
// with a positive share. At least one share must be positive.
func (o Rebalance) Moves(t *Table) (moved, all int64) {
	counts := t.countClients(o.Shares, func() {})
	for slot, n := range surplusOf(counts, o.Shares) {
		moved, all = moved+max(n, 0), all+counts[slot]
	}
	return moved, all
}

func hasShare(shares []int, slot int) bool {
	return slot >= 0 && slot < len(shares) && shares[slot] > 0
}

func (t *Table) countClients(shares []int, step func()) []int64 {
	counts := make([]int64, len(shares))
	for e := range t.All() {
		step()
		if hasShare(shares, e.Server) {
			counts[e.Server]++
		}
	}
	return counts
}

// surplusOf returns by how many clients each server exceeds its share, negative if it has too few; the
// sum is 0. A share that is no whole number of clients is preferably rounded up where that saves a
// move.
func surplusOf(counts []int64, shares []int) []int64 {
	var clients, total, left int64
	for i := range counts {
		clients, total = clients+counts[i], total+int64(shares[i])
	}
	surplus := make([]int64, len(counts))
	var saving, others []int
	for i := range counts {
		due := clients * int64(shares[i])
		surplus[i] = counts[i] - due/total
		left += surplus[i]
		switch {
		case due%total == 0:
		case surplus[i] > 0:
			saving = append(saving, i)
		default:
			others = append(others, i)
		}
	}
	for _, i := range append(saving, others...)[:left] {
		surplus[i]--
	}
	return surplus
}

// rebalance moves clients between servers to match shares. It picks the clients that move, and their
// new servers, evenly from the oldest client to the newest: most of a table may be clients that never
// return, and moving only those would move no load. rest, if not nil, is called regularly to yield the
// processor.
func (t *Table) rebalance(shares []int, rest func()) {
	const atOnce = 1024
	steps := 0
	step := func() {
		steps++
		if rest != nil && steps%atOnce == 0 {
			rest()
		}
	}
	counts := t.countClients(shares, step)
	surplus, credit := surplusOf(counts, shares), make([]int64, len(shares))
	takers := takersOf(surplus)
	for at := t.oldest; at != 0 && len(takers) > 0; step() {
		slot := at.slot()
		r, links := t.pages.read(slot)
		at = links.newer
		d := r.load()
		from := d.server()
		if d.used() < t.horizon.Load() || !hasShare(shares, from) || surplus[from] <= 0 {
			continue
		}
		credit[from] += surplus[from]
		if credit[from] >= counts[from] {
			credit[from] -= counts[from]
			r, _ = t.pages.writable(slot)
			r.store(d.with(int(takers[0]), d.used()))
			takers = takers[1:]
		}
	}
}

// takersOf returns a list of server slots in which each server appears once for every client that it
// lacks. A server's entries are spread evenly over the list.
func takersOf(surplus []int64) (all []int16) {
	const rounds = 1024
	for round := range int64(rounds) {
		for slot, n := range surplus {
			for range -n*(round+1)/rounds + n*round/rounds {
				all = append(all, int16(slot))
			}
		}
	}
	return all
}
