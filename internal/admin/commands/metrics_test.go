package commands

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"pen/cluster"
	"pen/internal/admin/metrics"
	"pen/internal/admin/metrics/metricstest"
	"pen/internal/node/holder"
)

// measured are the figures of a picture, by series.
func measured(t *testing.T, s *clusterStatus, self *SelfStatus) map[string]float64 {
	t.Helper()
	var set metrics.Set
	s.collectMetrics(&set, self)
	return parsed(t, &set)
}

func parsed(t *testing.T, set *metrics.Set) map[string]float64 {
	t.Helper()
	var b strings.Builder
	if _, err := set.WriteTo(&b); err != nil {
		t.Fatal(err)
	}
	families, err := metricstest.Parse(b.String())
	if err != nil {
		t.Fatalf("%v\n%s", err, b.String())
	}
	all := map[string]float64{}
	for name, f := range families {
		for _, s := range f.Samples {
			delete(s.Labels, "cluster")
			delete(s.Labels, "address")
			series := name
			if len(s.Labels) > 0 {
				series += strings.TrimPrefix(fmt.Sprint(s.Labels), "map")
			}
			all[series] = s.Value
		}
	}
	return all
}

func figures(t *testing.T, what string, got, want map[string]float64) {
	t.Helper()
	for series, value := range want {
		if v, there := got[series]; !there || v != value {
			t.Errorf("%s: %s is %v, %v; want %v", what, series, v, there, value)
		}
	}
}

func TestClusterMetrics(t *testing.T) {
	s := three()
	s.Role, s.Last, s.Applied, s.Members[2].Lag = "Follower", 102, 99, 3
	figures(t, "standing by", measured(t, s, &SelfStatus{}), map[string]float64{
		"pen_cluster_holder[mode:quorum]": 0, "pen_cluster_holder[mode:fallback]": 0,
		"pen_cluster_holders_seen[mode:quorum]": 1, "pen_cluster_holders_seen[mode:fallback]": 0,
		"pen_cluster_role[role:follower]": 1, "pen_cluster_role[role:leader]": 0, "pen_cluster_role[role:candidate]": 0,
		"pen_cluster_role[role:forming]": 0, "pen_cluster_role[role:shutdown]": 0,
		"pen_cluster_is_leader": 0, "pen_cluster_has_leader": 1, "pen_cluster_has_quorum": 1, "pen_cluster_is_member": 1, "pen_cluster_settled": 1,
		"pen_cluster_voters": 3, "pen_cluster_nodes": 3, "pen_cluster_nodes_alive": 3, "pen_cluster_term": 7,
		"pen_cluster_lease_remaining_seconds": 0, "pen_cluster_applied_index": 99, "pen_cluster_last_index": 102, "pen_cluster_lag_entries": 3,
		"pen_cluster_state_level": 2, "pen_cluster_state_level_known": 2, "pen_cluster_unreplicated_clients": 0,
		"pen_cluster_member_alive[member:pen1]": 1, "pen_cluster_member_eligible[member:pen2]": 1, "pen_cluster_member_lag_entries[member:pen3]": 3,
	})

	s = three()
	s.Role, s.Leader = "Leader", s.Self.String()
	s.Members[0].Holding, s.Members[0].Alive, s.Members[0].Eligible = false, false, false
	self := &SelfStatus{Lease: cluster.Lease{Valid: true, Until: s.Now.Add(750 * time.Millisecond)}}
	self.Status = cluster.HolderStatus{Holding: true, Unreplicated: 5, UnreplicatedAge: 1500 * time.Millisecond}
	figures(t, "holding", measured(t, s, self), map[string]float64{
		"pen_cluster_holder[mode:quorum]": 1, "pen_cluster_holder[mode:fallback]": 0,
		"pen_cluster_holders_seen[mode:quorum]": 1, "pen_cluster_is_leader": 1, "pen_cluster_role[role:leader]": 1,
		"pen_cluster_lease_remaining_seconds": 0.75, "pen_cluster_unreplicated_clients": 5, "pen_cluster_unreplicated_age_seconds": 1.5,
		"pen_cluster_nodes": 3, "pen_cluster_nodes_alive": 2, "pen_cluster_member_alive[member:pen1]": 0, "pen_cluster_member_eligible[member:pen1]": 0,
	})
}

// TestFallbackMetrics: without a leader, and by the right of one alone.
func TestFallbackMetrics(t *testing.T) {
	s := three()
	s.Role, s.Leader, s.Quorum, s.LiveVoters = "Candidate", "", false, 1
	s.Fallback = &FallbackStatus{Holder: true, Count: 2}
	s.Members = s.Members[:2]
	s.Members[0].Alive, s.Members[0].Holding = false, false
	got := measured(t, s, &SelfStatus{Status: cluster.HolderStatus{Holding: true}, Role: holder.Role{Fallback: true}})
	figures(t, "alone", got, map[string]float64{
		"pen_cluster_holder[mode:quorum]": 0, "pen_cluster_holder[mode:fallback]": 1,
		"pen_cluster_holders_seen[mode:quorum]": 0, "pen_cluster_holders_seen[mode:fallback]": 1,
		"pen_cluster_has_quorum": 0, "pen_cluster_has_leader": 0, "pen_cluster_role[role:candidate]": 1, "pen_cluster_fallbacks_total": 2,
	})
	s.NotMemberReason = "was removed"
	figures(t, "out", measured(t, s, &SelfStatus{}), map[string]float64{"pen_cluster_is_member": 0, "pen_cluster_holder[mode:fallback]": 0})
}

// TestManualHasEveryClusterSeries, and no other.
func TestManualHasEveryClusterSeries(t *testing.T) {
	guide, err := os.ReadFile("../../../docs/reference/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	s := three()
	s.Fallback = &FallbackStatus{}
	var set metrics.Set
	s.collectMetrics(&set, &SelfStatus{})
	var b strings.Builder
	if _, err := set.WriteTo(&b); err != nil {
		t.Fatal(err)
	}
	families, err := metricstest.Parse(b.String())
	if err != nil {
		t.Fatal(err)
	}
	logged := map[string]bool{"pen_cluster_addresses": true} // which addClusterMetrics adds
	for _, name := range regexp.MustCompile(`pen_cluster_[a-z_]+`).FindAllString(string(guide), -1) {
		if families[name] == nil && !logged[name] {
			t.Errorf("reference/metrics.md has %s, which is not there", name)
		}
		logged[name] = true
	}
	for name := range families {
		if !logged[name] {
			t.Errorf("reference/metrics.md does not have %s", name)
		}
	}
}

// TestEachMemberHasASeries, also if they have one name, or were never heard.
func TestEachMemberHasASeries(t *testing.T) {
	s := three()
	s.Members[2].Name = s.Members[0].Name
	eachMemberHasASeries(t, s)
	for i := range s.Members {
		s.Members[i].Name, s.Members[i].ID = "", cluster.ID{}
	}
	eachMemberHasASeries(t, s)
}

func eachMemberHasASeries(t *testing.T, s *clusterStatus) {
	t.Helper()
	var set metrics.Set
	s.collectMetrics(&set, &SelfStatus{})
	var b strings.Builder
	if _, err := set.WriteTo(&b); err != nil {
		t.Fatal(err)
	}
	if n := strings.Count(b.String(), "\npen_cluster_member_alive{"); n != 3 {
		t.Errorf("%d series of 3 members\n%s", n, b.String())
	}
}

// TestSeriesOfRows: a row of counters is a series by a rule, in base units.
func TestSeriesOfRows(t *testing.T) {
	var set metrics.Set
	rows := set.Sink("pen_service_", metrics.Label{Name: "service", Value: "web"})
	rows.Counter("accepted", uint64(3), "A.")
	rows.Gauge("geoip_known", true, "A.")
	rows(metrics.Figure{Name: "clients_recent_ms", Value: int64(1500), Kind: metrics.Gauge, Metric: "clients_recent_age_seconds", Unit: 1e-3})
	rows(metrics.Figure{Name: "refused_denied", Value: 2, Kind: metrics.Counter, Metric: "refused", Label: metrics.Label{Name: "reason", Value: "denied"}})
	figures(t, "rows", parsed(t, &set), map[string]float64{
		"pen_service_accepted_total[service:web]": 3, "pen_service_geoip_known[service:web]": 1,
		"pen_service_clients_recent_age_seconds[service:web]": 1.5, "pen_service_refused_total[reason:denied service:web]": 2,
	})
}
