package config

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"pen/state"
)

// maxClusterName is the maximum length of a DNS label.
const maxClusterName = 63

// clusterKeywords configure cluster membership. They apply at start; those marked Reloaded also at
// a reload. The control command `cluster` is in cluster_command.go.
var clusterKeywords = []Keyword{
	asClusterKeyword(Keyword{
		Name: "cluster", Contexts: InFile | InArgs,
		Args: []Arg{{Name: "NAME", Type: TypeCluster}},
		Help: "name of the cluster that this node belongs to; the same on all nodes",
		set:  func(s *Statement, l *Local) { setIfGiven(s, func(v Value) { l.Cluster = v.Text }) },
	}),
	asClusterKeyword(Keyword{
		Name:    "cluster_key",
		Args:    []Arg{{Name: "FILE", Type: TypePath}},
		Help:    "file with the key, the same on all nodes; pen --genkey makes one",
		details: []string{"a relative path begins beside the file that names it"},
		set:     func(s *Statement, l *Local) { setIfGiven(s, func(v Value) { l.ClusterKey = s.path(v.Text) }) },
		reply: func(_ *Statement, _ *state.View, l *Local) string {
			return line(l.ClusterKey)
		},
	}),
	asClusterKeyword(Keyword{
		Name: "peers", Reloaded: true,
		Args: []Arg{{Name: "PEER", Type: TypePeers}},
		Help: "the addresses of all nodes, this one's too; the same list on each node",
		details: []string{
			fmt.Sprintf("blanks or commas between them, at most %d; port %d if not said; IPv6 in brackets when something follows", MaxPeers, DefaultClusterPort),
			"of the nodes that could hold the addresses the one with the greatest prio goes first; 0 if not said",
			"a witness votes and never holds an address",
			"this node's own address changes only at a restart",
		},
		set: setPeers,
		reply: func(_ *Statement, _ *state.View, l *Local) string {
			return line(peersText(l.Peers))
		},
	}),
	asClusterKeyword(Keyword{
		Name: "vip", Repeatable: true, Reloaded: true,
		Args: []Arg{{Name: "ADDRESS", Type: TypeVIP}},
		Help: "address that one node of the cluster holds; each line adds one",
		details: []string{
			"LEN is that of its subnet; without dev the interface is the one that has the subnet",
			"where there is one, a listener with a port alone is on these addresses and on no other",
			"a change counts when all nodes have read it; to add the first or remove the last takes a restart",
		},
		set:   addVIP,
		reply: vipReply,
	}),
	asClusterKeyword(Keyword{
		Name: "self",
		Args: []Arg{{Name: "ADDR[:PORT]", Type: TypePeer}},
		Help: "which of the peers this node is, where its addresses do not tell",
		set:  setSelf,
		reply: func(_ *Statement, _ *state.View, l *Local) string {
			if !l.Self.IsValid() {
				return ""
			}
			return line(Peer{Addr: l.Self}.String())
		},
	}),
	asClusterKeyword(Keyword{
		Name: "timing", Reloaded: true,
		Args:    []Arg{{Name: "PACE", Type: TypeEnum, Among: timingNames()}},
		Help:    "after how long without a sign a node is taken for dead: 100, 200, 500 or 1000 ms [lan]",
		details: []string{"the same on all nodes"},
		set:     func(s *Statement, l *Local) { setIfGiven(s, func(v Value) { l.Heartbeat = timingOf(v.Text) }) },
		reply: func(_ *Statement, _ *state.View, l *Local) string {
			return line(timingName(l.Timing()))
		},
	}),
	asClusterKeyword(Keyword{
		Name: "preempt", Reloaded: true,
		Args: []Arg{{Name: "never|SECONDS", Type: TypePreempt}},
		Help: "how long a node of a greater prio has to be ready before it takes over [never]",
		set: func(s *Statement, l *Local) {
			setIfGiven(s, func(v Value) { l.Preempt = time.Duration(v.Int) * time.Second })
		},
		reply: func(_ *Statement, _ *state.View, l *Local) string {
			if l.Preempt == 0 {
				return line("never")
			}
			return lineInt(int(l.Preempt / time.Second))
		},
	}),
	asClusterKeyword(Keyword{
		Name: "quorum_loss",
		Args: []Arg{{Name: "RULE", Type: TypeEnum, Among: []string{"hold", "fallback"}}},
		Help: "what a node does without a majority of the peers [fallback for two peers, else hold]",
		details: []string{
			"under hold it gives the addresses up, and nobody has them until there is a majority again",
			"under fallback, for two peers only, it goes by what it sees of the other one and of the network: see cluster.md",
		},
		set: func(s *Statement, l *Local) { setIfGiven(s, func(v Value) { l.QuorumLoss = v.Text }) },
		reply: func(_ *Statement, _ *state.View, l *Local) string {
			if l.Fallback() {
				return line("fallback")
			}
			return line("hold")
		},
	}),
	asClusterKeyword(Keyword{
		Name: "gateway",
		Args: []Arg{{Name: "auto|none|ADDRESS ...", Type: TypeWords}},
		Help: "who has to answer if a node of two is to hold the addresses without the other [auto]",
		details: []string{
			"auto is the router of the default route on the interface of the addresses; without one, whoever answers there",
			fmt.Sprintf("of several addresses, at most %d, one must answer", maxGateways),
			"none asks nobody: then only the carrier tells that the network is there",
		},
		set: setGateway,
		reply: func(_ *Statement, _ *state.View, l *Local) string {
			return line(cmp.Or(l.Gateway, "auto"))
		},
		check: checkGateways,
	}),
	asClusterKeyword(Keyword{
		Name:    "notify",
		Args:    []Arg{{Name: "FILE", Type: TypePath}},
		Help:    "program to run when this node's part in the cluster changes",
		details: []string{"run as FILE holder|standby|fault CLUSTER TERM, never by a shell"},
		set:     func(s *Statement, l *Local) { setIfGiven(s, func(v Value) { l.Notify = v.Text }) },
		reply: func(_ *Statement, _ *state.View, l *Local) string {
			return line(l.Notify)
		},
		check: checkAbsPath,
	}),
}

// maxGateways is how many addresses `gateway` takes. When one falls silent all are asked at once,
// and some switches rate-limit ARP.
const maxGateways = 4

func setGateway(s *Statement, l *Local) {
	var all []string
	for _, v := range s.Args {
		all = append(all, v.Text)
	}
	l.Gateway = cmp.Or(strings.Join(all, " "), l.Gateway)
}

func checkGateways(s *Statement) *Error {
	want := "auto, none, or the address of a router"
	if len(s.Args) > 1 {
		want = "the address of a router: auto and none stand alone"
	} else if len(s.Args) == 0 || s.Args[0].Text == "auto" || s.Args[0].Text == "none" {
		return nil
	}
	var seen []netip.Addr
	for i, v := range s.Args {
		a, err := netip.ParseAddr(v.Text)
		switch {
		case err != nil || a.Zone() != "" || a.IsUnspecified() || a.IsMulticast() || a.IsLoopback():
			return &Error{Pos: s.at(i), What: fmt.Sprintf("%q for gateway", v.Text), Want: want}
		case i == maxGateways:
			return &Error{Pos: s.at(i), What: fmt.Sprintf("%q is too much for gateway", v.Text), Want: fmt.Sprintf("at most %d addresses", maxGateways)}
		case slices.Contains(seen, a):
			return &Error{Pos: s.at(i), What: fmt.Sprintf("gateway %s is given twice", a), Want: "each address once"}
		}
		seen = append(seen, a)
	}
	return nil
}

// asClusterKeyword makes k a local, start-only keyword.
func asClusterKeyword(k Keyword) Keyword {
	k.Kind = KindLocal
	if reply := k.reply; reply != nil {
		// Unlike the original's keywords, these do not echo their value when they are set.
		k.reply = func(s *Statement, v *state.View, l *Local) string {
			if s.context != InControl && len(s.Args) > 0 {
				return ""
			}
			return reply(s, v, l)
		}
	}
	return atStart(k)
}

func parsePreempt(text string) (int, error) {
	if text == "never" {
		return 0, nil
	}
	n, ok := strictInt(text)
	if !ok || n < 1 {
		return 0, fmt.Errorf("%q", text)
	}
	return n, nil
}

func setPeers(s *Statement, l *Local) {
	if len(s.Args) == 0 {
		return
	}
	l.Peers = nil
	for _, v := range s.Args {
		if p, err := parsePeer(v.Text); err == nil {
			l.Peers = append(l.Peers, p)
		}
	}
}

// setSelf leaves a missing port 0; fillDefaults takes it from the matching peer.
func setSelf(s *Statement, l *Local) {
	setIfGiven(s, func(v Value) {
		if p, err := splitPeer(v.Text); err == nil {
			l.Self = p.addr()
		}
	})
}
