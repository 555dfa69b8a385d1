package importer

import (
	"cmp"
	"slices"
	"strings"

	"pen/internal/config"
)

// pen moves the addresses away from a node that has lost one of their interfaces, but only with a
// quorum. A pair has none once the interface of its `peers` fails, and the holder then keeps the
// addresses as long as another of their interfaces works. Only `track link` makes it release them.

const (
	pairRemedies = "put `peers` on the clients' network, or add a witness"
	directCable  = "never track a direct cable between the nodes, or the survivor gives the addresses up when the other machine is off"
)

// implyLink adds an interface that keepalived tracks although no track_interface names it.
func (k *keepalived) implyLink(i *instance, at config.Pos, link string) {
	entry := &block{statement: statement{at, []word{{text: link}}}}
	k.tracked = append(k.tracked, tracked{block: entry, kind: "track_interface", of: i, implied: true})
}

// isAddressLink reports whether t is an interface that has a virtual address.
func (k *keepalived) isAddressLink(t tracked) bool {
	return t.kind == "track_interface" && slices.ContainsFunc(k.to.vips, func(v vip) bool { return v.link == t.arg(0) })
}

// addressLinks translates the tracked interfaces that have a virtual address. onlyWeights says that
// a check has a weight, and that none so far takes a node out. It returns the links that it has written.
func (k *keepalived) addressLinks(links []tracked, onlyWeights bool) (written []tracked) {
	for _, t := range links {
		subject := "track_interface " + t.arg(0)
		if t.implied {
			subject = "interface " + t.arg(0)
		}
		switch {
		case !k.to.mayBePair() || !k.to.hasSeveralLinks():
			if !t.implied {
				k.notes.add(needless, t.at, subject, byItself)
			}
		case onlyWeights:
			k.notes.add(danger, t.at, subject, "not tracked, since a check with a weight needs `track_all_down serve`: "+
				"in a pair, a holder that loses the interface of `peers` keeps the addresses, even if it reaches no server; "+
				pairRemedies+"; failing that, use `track link` with `track_all_down release`, but "+directCable)
		default:
			k.track(t.at, []string{"link", t.arg(0)})
			written = append(written, t)
		}
	}
	return written
}

// adviseOnLinks gives the alternatives to the `track link` lines of a pair, and their risk.
func (k *keepalived) adviseOnLinks() {
	if !k.to.mayBePair() {
		return
	}
	for _, l := range k.to.tracks {
		if l.tracksLink() {
			k.notes.add(needless, l.at, l.words[2], "a pair's holder that loses the interface of `peers` can keep the addresses: "+
				pairRemedies+"; failing that, keep `track link` for that interface, but "+directCable)
		}
	}
}

func (l line) tracksLink() bool { return l.words[0] == "track" && l.words[1] == "link" }

// mayBePair reports whether fewer than three nodes are named. A witness counts.
func (s *setup) mayBePair() bool {
	if s.peers != nil {
		return len(s.peers) < 3
	}
	return s.mostNodes < 3
}

// hasSeveralLinks reports whether the virtual addresses are on more than one interface.
func (s *setup) hasSeveralLinks() bool {
	return slices.ContainsFunc(s.vips, func(v vip) bool { return v.link != s.vips[0].link })
}

// ownLinks returns the interfaces that keepalived creates for its instances, each with the interface
// on which it is created.
func (f *keepalivedFile) ownLinks() map[string]string {
	parents := map[string]string{}
	for _, b := range f.root.inner {
		own := cmp.Or(b.last("use_vmac"), b.last("use_ipvlan"))
		parent := b.last("interface")
		if b.arg(0) != "vrrp_instance" || own == nil || parent == nil {
			continue
		}
		if name := own.arg(1); name != "" {
			parents[name] = parent.arg(1)
		}
		if id := b.last("virtual_router_id"); id != nil {
			parents["vrrp."+id.arg(1)] = parent.arg(1) // the default name
		}
	}
	return parents
}

// replaceOwnLinks rewrites the lines that name an interface which keepalived creates, and which
// disappears with keepalived. They get the name of its parent interface.
func (f *keepalivedFile) replaceOwnLinks() {
	parents := f.ownLinks()
	replace := func(s *block, i int) {
		if parent := parents[s.arg(i)]; parent != "" {
			f.notes.add(needless, s.at, s.arg(i), "this interface disappears with keepalived, so the new file has "+parent+" instead")
			s.words[i].text = parent
		}
	}
	for _, b := range f.root.inner {
		for _, s := range b.inner {
			if s.arg(0) == "interface" {
				replace(s, 1)
			}
			for _, entry := range s.inner {
				dev := slices.Index(entry.args(0), "dev")
				switch {
				case s.arg(0) == "track_interface":
					replace(entry, 0)
				case strings.HasPrefix(s.arg(0), "virtual_ipaddress") && dev >= 0:
					replace(entry, dev+1)
				}
			}
		}
	}
}
