package commands

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"pen/cluster"
	"pen/internal/admin/facts"
	"pen/internal/config"
)

func TestTheRemedyIsRightOnTheNodeThatIsAsked(t *testing.T) {
	down := func(s *clusterStatus, i int) {
		m := &s.Members[i]
		m.Alive, m.Holding, m.Heard = false, false, time.Time{}
		s.LiveVoters--
		s.Quorum = s.LiveVoters > 1
	}
	refusal := func(s *clusterStatus, peer netip.Addr, why cluster.Reason) {
		s.Refused = append(s.Refused, cluster.Refusal{Peer: peer, Reason: why, Last: s.Now.Add(-time.Second), Count: 1})
	}
	refuse := func(s *clusterStatus, why cluster.Reason, members ...int) {
		for _, i := range members {
			down(s, i)
			refusal(s, s.Members[i].Addr.Addr(), why)
		}
	}
	for _, tt := range []struct {
		name   string
		change func(*clusterStatus) // pen2 is asked
		want   []string
		fix    string // of the first
	}{
		{
			"a peer's key", func(s *clusterStatus) { refuse(s, cluster.WrongKey, 2) },
			[]string{"warning cluster_warning pen3: is refused: wrong key, which differs from that of pen2"},
			"on pen2: scp /key root@10.0.0.13:/key; then on pen3: systemctl restart pen",
		},
		{
			"its own key", func(s *clusterStatus) {
				s.Members[0].Addr = netip.MustParseAddrPort("[fd00::11]:7950")
				refuse(s, cluster.WrongKey, 0, 2)
			},
			[]string{"critical cluster_warning pen2: is refused: wrong key, which differs from that of pen1 and pen3"},
			"on 10.0.0.12: cp -p /key /key.old && scp root@[fd00::11]:/key /key && systemctl restart pen",
		},
		{
			"a pair", func(s *clusterStatus) {
				s.Members, s.Voters, s.LiveVoters = s.Members[:2], 2, 2
				refuse(s, cluster.WrongKey, 0)
			},
			[]string{"critical cluster_warning pen2: has another cluster key than pen1"},
			"find the node",
		},
		{
			"the third is down", func(s *clusterStatus) { refuse(s, cluster.WrongKey, 0); down(s, 2) },
			[]string{"critical cluster_warning pen2: has another cluster key than pen1", "warning node_down pen3: does not respond"},
			"find the node",
		},
		{"repaired", func(s *clusterStatus) { refusal(s, s.Members[2].Addr.Addr(), cluster.WrongKey) }, nil, ""},
		{
			"refused, then stopped", func(s *clusterStatus) { refuse(s, cluster.WrongKey, 2); s.Now = s.Now.Add(time.Minute) },
			[]string{"warning node_down pen3: does not respond"},
			"on pen3: systemctl status",
		},
		{
			"a stranger", func(s *clusterStatus) { refusal(s, netip.MustParseAddr("10.0.0.99"), cluster.WrongKey) },
			[]string{"warning cluster_warning refused 10.0.0.99: wrong key (last 1s ago)"},
			"",
		},
		{
			"another cluster name", func(s *clusterStatus) { refuse(s, cluster.OtherCluster, 2) },
			[]string{"warning cluster_warning refused 10.0.0.13: other cluster (last 1s ago)"},
			"",
		},
		{
			"its own file", func(s *clusterStatus) { s.Members[1].Digest, s.Members[1].Heartbeat = 6, time.Second },
			[]string{"warning file pen2: has a configuration file that differs from that of pen1"},
			"penctl cluster diff pen2",
		},
	} {
		s := three()
		s.keyFile, s.unit = "/key", "pen"
		tt.change(s)
		for i := range s.Members {
			s.peers = append(s.peers, config.Peer{Addr: s.Members[i].Addr})
		}
		s.dropStaleHolders()
		n := &facts.Node{Cluster: &facts.Cluster{}}
		setProblems(n, s, s.ownProblems())
		got := s.withoutSymptoms(n.Problems)
		if diff := cmp.Diff(tt.want, listed(got)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tt.name, diff)
		} else if len(got) > 0 && (!strings.HasPrefix(got[0].Fix, tt.fix) || tt.fix == "" && got[0].Fix != "") {
			t.Errorf("%s: got the fix %q, want %q", tt.name, got[0].Fix, tt.fix)
		}
	}
}
