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

// clusterKeywords configure cluster membership. They apply at start; keywords with Reloaded also apply
// at a reload. The control command `cluster` is in cluster_command.go.
var clusterKeywords = []Keyword{
	asClusterKeyword(Keyword{
		Name: "cluster", Contexts: InFile | InArgs,
		Args: []Arg{{Name: "NAME", Type: TypeCluster}},
		Help: "name of the cluster that this node belongs to; the same on all nodes",
		set:  func(s *Statement, l *Local) { setIfGiven(s, func(v Value) { l.Cluster = v.Text }) },
	}),
	asClusterKeyword(Keyword{
		Name:              "cluster_key",
		Args:              []Arg{{Name: "FILE", Type: TypePath}},
		Help:              "file with the cluster key, the same on all nodes; `pen --genkey` generates one",
		keepsRelativePath: true,
		set:               func(s *Statement, l *Local) { setIfGiven(s, func(v Value) { l.ClusterKey = s.path(v.Text) }) },
		reply: func(_ *Statement, _ *state.View, l *Local) string {
			return line(l.ClusterKey)
		},
	}),
	asClusterKeyword(Keyword{
		Name: "peers", Reloaded: true,
		Args:          []Arg{{Name: "PEER", Type: TypePeers}},
		Help:          "addresses of all nodes, including this one; the same list on every node",
		WayToHaveBoth: "name all nodes in one line",
		set:           setPeers,
		reply: func(_ *Statement, _ *state.View, l *Local) string {
			return line(peersText(l.Peers))
		},
	}),
	asClusterKeyword(Keyword{
		Name: "vip", Repeatable: true, Reloaded: true,
		Args:  []Arg{{Name: "ADDRESS", Type: TypeVIP}},
		Help:  "virtual address, held by one node of the cluster; each line adds one",
		set:   addVIP,
		reply: vipReply,
	}),
	announceKeyword,
	anycastKeyword,
	asClusterKeyword(Keyword{
		Name: "self",
		Args: []Arg{{Name: "ADDR[:PORT]", Type: TypePeer}},
		Help: "which of the peers this node is, if it cannot tell by its own addresses",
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
		Args: []Arg{{Name: "PACE", Type: TypeEnum, Among: timingNames()}},
		Help: "heartbeat timeout after which a node counts as dead: 100, 200, 500 or 1000 ms",
		set:  func(s *Statement, l *Local) { setIfGiven(s, func(v Value) { l.Heartbeat = timingOf(v.Text) }) },
		reply: func(_ *Statement, _ *state.View, l *Local) string {
			return line(timingName(l.Timing()))
		},
	}),
	asClusterKeyword(Keyword{
		Name: "preempt", Reloaded: true,
		Args: []Arg{{Name: "never|SECONDS", Type: TypePreempt}},
		Help: "how long a node with a higher prio must be ready before it takes over",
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
		Help: "what a node does without a majority of the peers",
		set:  func(s *Statement, l *Local) { setIfGiven(s, func(v Value) { l.QuorumLoss = v.Text }) },
		reply: func(_ *Statement, _ *state.View, l *Local) string {
			if l.Fallback() {
				return line("fallback")
			}
			return line("hold")
		},
	}),
	asClusterKeyword(Keyword{
		Name:          "gateway",
		Args:          []Arg{{Name: "auto|none|ADDRESS ...", Type: TypeWords, public: true}},
		Help:          "machine that one node of a pair must reach to hold the addresses alone",
		WayToHaveBoth: "name all gateways in one line",
		set:           setGateway,
		reply: func(_ *Statement, _ *state.View, l *Local) string {
			return line(cmp.Or(l.Gateway, "auto"))
		},
		check: checkGateways,
	}),
	asClusterKeyword(Keyword{
		Name: "notify",
		Args: []Arg{{Name: "FILE", Type: TypePath}},
		Help: "program to run when this node's role in the cluster changes",
		set:  func(s *Statement, l *Local) { setIfGiven(s, func(v Value) { l.Notify = v.Text }) },
		reply: func(_ *Statement, _ *state.View, l *Local) string {
			return line(l.Notify)
		},
		check: checkAbsPath,
	}),
	runAsKeyword("notify_run_as", "the program of notify", func(l *Local) *string { return &l.NotifyRunAs }).
		with(Traits{Needs: []Need{NeedNotify}, ownFileOnly: true}),
}

// maxGateways is the most addresses that `gateway` accepts. When one gateway stops answering, all are
// probed at once, and some switches rate-limit ARP.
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
			return &Error{Pos: s.ArgPos(i), What: fmt.Sprintf("%q for gateway", v.Text), Want: want}
		case i == maxGateways:
			return &Error{Pos: s.ArgPos(i), What: fmt.Sprintf("unexpected argument %q for gateway", v.Text), Want: fmt.Sprintf("at most %d addresses", maxGateways)}
		case slices.Contains(seen, a):
			return &Error{Pos: s.ArgPos(i), What: fmt.Sprintf("gateway %s is given twice", a), Want: "each address once"}
		}
		seen = append(seen, a)
	}
	return nil
}

// ClusterKeywords returns `cluster`, and the keywords that are only for a cluster.
func ClusterKeywords() []Keyword { return slices.Concat(clusterKeywords, trackKeywords) }

// asClusterKeyword makes k a local, start-only keyword.
func asClusterKeyword(k Keyword) Keyword {
	k.Kind = KindLocal
	if reply := k.reply; reply != nil {
		// Unlike the original's keywords, these do not echo their value when they are set.
		k.reply = func(s *Statement, v *state.View, l *Local) string {
			if s.Context != InControl && len(s.Args) > 0 {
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
