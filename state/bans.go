package state

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"
)

// MaxBans bounds the bans that are in force at once.
const MaxBans = 10_000

// Ban denies the clients in a prefix access to all services. It is not a setting:
// configuration files neither make nor lift a ban.
type Ban struct {
	Prefix netip.Prefix // masked and unmapped
	// Until is Forever, or a time of the wall clock. The state's time would not do: after a restart it
	// resumes at the last command, which would revive the bans that have ended since.
	Until Time
}

// Clients returns the prefix as text, without the length if it is one address.
func (b Ban) Clients() string {
	if b.Prefix.IsSingleIP() {
		return b.Prefix.Addr().String()
	}
	return b.Prefix.String()
}

// SetBan adds or replaces the ban of a prefix, or lifts it if Until is 0. A ban ends without a
// command, and so without a quorum: each node compares Until with its clock.
type SetBan struct {
	Ban
	Now Time // the proposer's wall clock; bans that have ended by then are forgotten
}

func (SetBan) op() opcode { return opSetBan }

func (o SetBan) String() string {
	switch o.Until {
	case 0:
		return "unban " + o.Clients()
	case Forever:
		return "ban " + o.Clients()
	}
	return "ban " + o.Clients() + " until " + o.Until.Time().UTC().Format(time.RFC3339)
}

// Bans returns the bans that are in force at a time of the wall clock, ordered by prefix. The caller
// must not modify them.
func (v *View) Bans(now Time) []Ban {
	ended := func(b Ban) bool { return b.Until <= now }
	if !slices.ContainsFunc(v.bans, ended) {
		return slices.Clip(v.bans)
	}
	return slices.DeleteFunc(slices.Clone(v.bans), ended)
}

// MissingBans returns the operations that add to one view (have) the bans that are in force at now
// only in another (from).
func MissingBans(have, from *View, now Time) (ops []Op) {
	present := have.Bans(now)
	for _, b := range from.Bans(now) {
		if _, found := findBan(present, b.Prefix); !found {
			ops = append(ops, SetBan{b, now})
		}
	}
	return ops
}

func findBan(all []Ban, p netip.Prefix) (int, bool) {
	return slices.BinarySearchFunc(all, p, func(b Ban, p netip.Prefix) int { return b.Prefix.Compare(p) })
}

func (d *viewDraft) setBan(o SetBan) error {
	if p := o.Prefix; !p.IsValid() || p != p.Masked() || p.Addr().Is4In6() {
		return errors.New("no prefix in canonical form")
	}
	all := d.view.bans
	if !d.bansCopied {
		all = slices.Clone(d.view.Bans(o.Now))
		d.bansCopied = true
	}
	i, found := findBan(all, o.Prefix)
	if found {
		all = slices.Delete(all, i, i+1)
	}
	if o.Until > 0 {
		all = slices.Insert(all, i, o.Ban)
	}
	switch {
	case len(all) > MaxBans:
		return fmt.Errorf("the limit of %d bans is reached: unban some, or use an access list", MaxBans)
	case len(all) == 0:
		all = nil // as in a state that never had bans
	}
	d.view.bans = all
	d.changed = true
	return nil
}

func (c *coder) setBan(o *SetBan) {
	addr, bits := o.Prefix.Addr(), o.Prefix.Bits()
	c.addr(&addr)
	c.int(&bits)
	store(c, &o.Prefix, netip.PrefixFrom(addr, bits))
	if o.Prefix.Addr() != addr || o.Prefix.Bits() != bits {
		c.fail("malformed prefix")
	}
	c.int64((*int64)(&o.Until))
	c.int64((*int64)(&o.Now))
}
