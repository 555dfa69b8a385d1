package commands

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"pen/internal/base/notice"
	"pen/internal/config"
	"pen/state"
)

// accessList answers `acl LIST` as the original does, and `acl LIST hits` with the number of
// clients that each entry has matched.
func (h *Handler) accessList(ctx context.Context, r request) error {
	if !r.AsksHits() {
		r.w.WriteString(r.Reply(h.State.View(), h.Local()))
		return nil
	}
	name := r.List()
	list := h.State.View().List(name)
	if list == nil {
		return replyError(r.w, fmt.Errorf("there is no access list %v", name))
	}
	if len(list.Entries) == 0 {
		fmt.Fprintf(r.w, "access list %v is empty: it permits everybody\n", name)
		return nil
	}
	if h.forwardToHolder(ctx, r) {
		return nil
	}
	hits, others := h.Proxy.ListHits(name)
	for i, e := range list.Entries {
		n := uint64(0)
		if i < len(hits) {
			n = hits[i]
		}
		fmt.Fprintf(r.w, "acl %v %s hits %d\n", name, config.EntryText(e), n)
	}
	fmt.Fprintf(r.w, "acl %v others hits %d\n", name, others)
	h.writeStandbyNote(r.w)
	return nil
}

// warnOfLists warns of each access list with which a command has locked everybody out, or whose verdict
// on unlisted clients it has reversed.
func warnOfLists(ctx context.Context, r request, before, after *state.View) {
	edits := r.name() == "acl" && !r.No && !r.AsksValue() && !r.AsksHits()
	selects := (r.name() == "client_acl" || r.name() == "control_acl") && !r.AsksValue()
	if readsFile := r.canBeForced() && r.Keyword.Kind == config.KindRead; !edits && !selects && !readsFile {
		return
	}
	lists, usedBefore := admissionLists(after), admissionLists(before)
	if edits || selects {
		lists = []state.List{r.List()}
	}
	for _, l := range lists {
		was, is, who := before.List(l), after.List(l), lockedOut(after, l)
		switch {
		case who != "" && (edits || selects || who != lockedOut(before, l) || !slices.Contains(usedBefore, l)):
			notice.Warn(ctx, "access list %v now denies %s", l, who)
		case was == nil, is == nil, !after.IsOpenable(l), admitsUnlisted(was) == admitsUnlisted(is):
		case !admitsUnlisted(is):
			if edits && len(was.Entries) > 0 && !is.PermitsByDefault() {
				notice.Warn(ctx, "access list %v now denies every client that no entry matches, because its last entry permits", l)
			}
		case !is.PermitsByDefault(): // it ends with `permit all`
		case r.RemovesEntry():
			notice.Warn(ctx, "access list %v now permits every client that no entry matches, because its last entry denies", l)
		case edits:
			notice.Warn(ctx, "access list %v now permits every client that no entry matches, because its last entry denies; "+
				"to undo that, run penctl acl %[1]v remove %s", l, config.EntryText(is.Entries[len(is.Entries)-1]))
		}
	}
}

// admitsUnlisted reports whether a list permits the IPv4 clients that it does not name.
func admitsUnlisted(l *state.ACL) bool {
	admits, _ := l.AdmitsUnlisted(netip.IPv4Unspecified())
	return admits
}

// lockedOut says whom a list denies without exception, or returns "".
func lockedOut(v *state.View, l state.List) string {
	switch {
	case !v.DeniesFamily(l, netip.IPv4Unspecified()):
		return ""
	case v.DeniesAll(l):
		return "everybody"
	case v.List(l).PermitsByDefault(): // otherwise it is a list of IPv6 clients
		return "every IPv4 client"
	}
	return ""
}

// admissionLists returns the lists that client_acl and control_acl name.
func admissionLists(v *state.View) []state.List {
	all := []state.List{v.Global.ControlACL}
	for _, s := range v.Services {
		if !slices.Contains(all, s.ClientACL) {
			all = append(all, s.ClientACL)
		}
	}
	return all
}
