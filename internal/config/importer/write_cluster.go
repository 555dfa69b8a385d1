package importer

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"pen/internal/config"
)

const keyFile = "cluster.key"

// cluster writes the cluster's lines. If the files and --peers do not name all nodes, `peers` is
// written as a comment for the operator to complete.
func (w *writer) cluster(s *setup) {
	w.add("", line{s.at, []string{"cluster", s.name}})
	w.add("", line{s.at, []string{"cluster_key", keyFile}})
	if w.dir == "" {
		w.notes.add(missing, s.at, "cluster_key", "generate a key with `pen --genkey > cluster.key`, and copy it beside the file of each node")
	}
	named := s.namedPeers()
	if s.peers == nil && len(named) > s.mostNodes {
		w.notes.add(missing, s.at, "peers", "the files name different addresses in different places, and `peers` needs one for each machine: "+
			"if a machine has several, import again with `--peers` and the addresses on the clients' network")
	}
	switch {
	case s.peers != nil:
		for _, n := range named {
			if indexOfPeer(s.peers, n.Addr.Addr()) < 0 {
				w.notes.add(missing, s.at, "peers", fmt.Sprintf("the file names the node %v, which --peers does not", n.Addr.Addr()))
			}
		}
		w.peers(s, slices.Clone(s.peers), w.ownAmongGiven(s, named))
	case s.omitsOwnNode():
		w.draft.Comment("", strings.Join(s.peerWords(named), " ")+" "+s.ownPeer())
		w.notes.add(missing, s.at, "peers", "the address of this node is in no file: import again with `--peers` and the addresses of all nodes, "+
			"or substitute it for ADDRESS and remove the # before `peers`")
		w.openPriorities(s)
	case len(named) < 2:
		w.draft.Comment("", "peers "+s.ownPeer()+" ADDRESS"+s.peerPort()+" ADDRESS"+s.peerPort()+":witness")
		w.notes.add(missing, s.at, "peers", "no file names the other nodes: import again with `--peers` and the addresses of all nodes, or write them into `peers`, identically on each node")
		w.openPriorities(s)
	default:
		w.peers(s, named, s.ownAmong(named))
	}
	for _, v := range s.vips {
		words := []string{"vip", v.prefix.String()}
		if v.link != "" {
			words = append(words, "dev", v.link)
		}
		if v.label != "" {
			words = append(words, "label", v.label)
		}
		w.add("", line{v.at, words})
	}
	if len(s.peers) == 2 || (s.peers == nil && len(s.namedPeers()) == 2) {
		config.SuggestGateways(w.draft.Comment)
	}
	for _, l := range s.tracks {
		w.add("", l)
	}
	w.notify(s.hooks)
}

// namedPeers are the nodes that the old files name, in order.
func (s *setup) namedPeers() (all []config.Peer) {
	for _, n := range s.nodes {
		if a, err := netip.ParseAddr(n); err == nil {
			all = append(all, config.Peer{Addr: netip.AddrPortFrom(a, config.DefaultClusterPort)})
		}
	}
	slices.SortFunc(all, func(a, b config.Peer) int { return a.Addr.Compare(b.Addr) })
	return slices.Compact(all)
}

// omitsOwnNode reports whether the old files name only the other nodes.
func (s *setup) omitsOwnNode() bool { return s.others && s.own == "" && !s.complete }

func indexOfPeer(peers []config.Peer, a netip.Addr) int {
	return slices.IndexFunc(peers, func(p config.Peer) bool { return p.Addr.Addr() == a })
}

// ownAmong returns the index of the node whose file was read, or -1.
func (s *setup) ownAmong(peers []config.Peer) int {
	if own, err := netip.ParseAddr(s.own); err == nil {
		return indexOfPeer(peers, own)
	}
	return slices.IndexFunc(peers, func(p config.Peer) bool { return !p.Witness && slices.Contains(s.local, p.Addr.Addr()) })
}

// ownAmongGiven is ownAmong for the nodes of --peers. If neither the file nor this machine's addresses
// identify the node, it takes the first peer that the file does not name as another node.
func (w *writer) ownAmongGiven(s *setup, named []config.Peer) int {
	own := s.ownAmong(s.peers)
	if own >= 0 || s.own != "" {
		return own
	}
	own = slices.IndexFunc(s.peers, func(p config.Peer) bool {
		return !p.Witness && (s.complete || indexOfPeer(named, p.Addr.Addr()) < 0)
	})
	if own >= 0 {
		w.notes.add(needless, s.at, "--peers", fmt.Sprintf("the file is assumed to belong to %v", s.peers[own].Addr.Addr()))
	}
	return own
}

// peerWords is the `peers` line, with the ports of this instance.
func (s *setup) peerWords(peers []config.Peer) []string {
	words := []string{"peers"}
	for _, p := range peers {
		p.Addr = netip.AddrPortFrom(p.Addr.Addr(), p.Addr.Port()+s.portOffset)
		words = append(words, p.String())
	}
	return words
}

// peerPort returns the `:PORT` to write after an address that the operator fills in, or "" for the
// default port.
func (s *setup) peerPort() string {
	if s.portOffset == 0 {
		return ""
	}
	return fmt.Sprintf(":%d", config.DefaultClusterPort+s.portOffset)
}

// ownPeer returns the placeholder in `peers` for the node whose file was read, if its address is not
// known.
func (s *setup) ownPeer() string { return fmt.Sprintf("ADDRESS%s:prio=%d", s.peerPort(), s.priority) }

// openPriorities writes `preempt`, and asks the operator to add the nodes' priorities to `peers`.
func (w *writer) openPriorities(s *setup) {
	w.preempt(s)
	w.notes.add(missing, s.at, "priority", fmt.Sprintf("this node's is %d: in `peers` write `:prio=N` after each node, with the priority from its own file; "+
		"the node with the highest priority is preferred", s.priority))
}

func (w *writer) preempt(s *setup) {
	if s.delay >= 0 {
		w.add("", line{s.at, []string{"preempt", strconv.Itoa(max(s.delay, 1))}})
	}
}

// defaultPriority is the priority of a vrrp_instance that names none.
const defaultPriority = 100

// peers writes the `peers` line with priorities; own is the index of the node whose file was read, or
// -1. That file has only its own node's priority, so the order is a guess unless the node is the
// MASTER of a pair.
func (w *writer) peers(s *setup, peers []config.Peer, own int) {
	if holders := slices.DeleteFunc(slices.Clone(peers), func(p config.Peer) bool { return p.Witness }); len(holders) > 2 {
		w.notes.add(needless, s.at, "peers", fmt.Sprintf("pen holds the addresses only while a majority of the voters is up, "+
			"and keepalived did so down to the last of the %d nodes: take them out one at a time", len(holders)))
	}
	given := slices.ContainsFunc(peers, func(p config.Peer) bool { return p.Priority != 0 })
	if own < 0 && !given {
		w.add("", line{s.at, s.peerWords(peers)})
		w.notes.add(missing, s.at, "priority", "each file has only its own node's priority: write `:prio=N` after the addresses in `peers`, identically on each node, "+
			"and `preempt SECONDS` if the node with the highest priority should take the addresses back")
		return
	}
	if !given {
		first, candidates := s.isPreferred || s.priority > defaultPriority, 0
		for i := range peers {
			if peers[i].Witness {
				continue
			}
			candidates++
			if !first {
				peers[i].Priority = s.priority + 1
			}
		}
		peers[own].Priority = cmp.Or(s.priority, 1)
		if !s.isPreferred || candidates > 2 {
			guess := map[bool]string{true: "lower", false: "higher"}[first]
			w.notes.add(missing, s.at, "priority", fmt.Sprintf("the file has only that of %v, and the others are assumed to be %s: compare `:prio=N` in `peers` with their files", peers[own].Addr.Addr(), guess))
		}
	}
	w.add("", line{s.at, s.peerWords(peers)})
	w.preempt(s)
}
