package importer

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// cluster writes the words of a cluster. The key, and nodes that no file names, are for people.
func (w *writer) cluster(s *setup) {
	w.add("", line{s.at, []string{"cluster", s.name}})
	w.add("", line{s.at, []string{"cluster_key", "cluster.key"}})
	w.notes.add(missing, s.at, "cluster_key", "make a key with `pen --genkey > cluster.key`, and copy it beside the file of each node")

	slices.SortFunc(s.nodes, func(a, b string) int {
		x, _ := netip.ParseAddr(a)
		y, _ := netip.ParseAddr(b)
		return x.Compare(y)
	})
	s.nodes = slices.Compact(s.nodes)
	switch {
	case s.others && s.own == "" && !s.complete:
		w.draft.Comment("", strings.Join(append([]string{"peers"}, s.nodes...), " ")+" "+s.ownPeer())
		w.notes.add(missing, s.at, "peers", "the address of this node is in no file: put it in the place of ADDRESS, and remove the # before `peers`; the line is the same on each node")
		w.openPriorities(s)
	case len(s.nodes) < 2:
		w.draft.Comment("", "peers "+s.ownPeer()+" ADDRESS ADDRESS:witness")
		w.notes.add(missing, s.at, "peers", "no file names the other nodes: write the addresses of all into `peers`, alike on each node")
		w.openPriorities(s)
	default:
		w.peers(s)
	}
	for _, v := range s.vips {
		words := []string{"vip", v.prefix.String()}
		if v.link != "" {
			words = append(words, "dev", v.link)
		}
		w.add("", line{v.at, words})
	}
	w.notify(s.hooks)
}

// ownPeer stands in `peers` for the node whose file was read, if its address is not known.
func (s *setup) ownPeer() string {
	if s.delay < 0 {
		return "ADDRESS"
	}
	return fmt.Sprintf("ADDRESS:prio=%d", s.priority)
}

// openPriorities keeps preemption where `peers` is left to the operator.
func (w *writer) openPriorities(s *setup) {
	if s.delay < 0 {
		return
	}
	w.add("", line{s.at, []string{"preempt", strconv.Itoa(max(s.delay, 1))}})
	w.notes.add(missing, s.at, "priority", fmt.Sprintf("this node's is %d: in `peers` write `:prio=N` behind each other node, too, with the priority from its own file; "+
		"the node with the greatest takes the addresses back", s.priority))
}

// peers writes all nodes. Each knows its own priority alone, which says who is first only if there
// is one other node.
func (w *writer) peers(s *setup) {
	first := s.isPreferred && s.own != "" && len(s.nodes) == 2 && s.priority > 0
	words := []string{"peers"}
	for _, n := range s.nodes {
		if first && n == s.own {
			if a, err := netip.ParseAddr(n); err == nil && a.Is6() {
				n = "[" + n + "]"
			}
			n += fmt.Sprintf(":prio=%d", s.priority)
		}
		words = append(words, n)
	}
	w.add("", line{s.at, words})
	switch {
	case s.delay < 0: // whoever has the addresses keeps them
	case first:
		w.add("", line{s.at, []string{"preempt", strconv.Itoa(max(s.delay, 1))}})
	default:
		w.notes.add(missing, s.at, "priority", "each node's file knows its own alone: write `:prio=N` behind the addresses in `peers`, alike on each node, "+
			"and `preempt SECONDS` if the node with the greatest is to take the addresses back")
	}
}
