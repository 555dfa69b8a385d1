package commands

import (
	"cmp"
	"context"
	"encoding/json"
	"time"

	"pen/cluster"
	"pen/internal/config"
	"pen/internal/node/holder"
	"pen/vip"
)

func (h *Handler) clusterJSON(ctx context.Context, r request) error {
	e := json.NewEncoder(r.w)
	e.SetIndent("", "  ")
	return e.Encode(h.fullStatus(ctx))
}

// fullStatus is clusterStatus with the parts that take time.
func (h *Handler) fullStatus(ctx context.Context) *clusterStatus {
	clients := h.clientCounts(ctx)
	s := h.clusterStatus()
	for _, n := range clients {
		s.Clients += n
	}
	s.DiffersFromFile = s.KnowsSettings && h.differsFromFile()
	s.UpgradeWaits = h.selfStatus().UpgradeWaits
	s.Survival = h.holderSurvival(ctx, s)
	return s
}

// clusterStatus is the cluster as this node sees it.
type clusterStatus struct {
	Now time.Time `json:"now"`
	cluster.NodeStatus
	Holder          string          `json:"holder"`            // id of the holder; empty: none known
	Address         *vipStatus      `json:"address,omitempty"` // on this node; nil: it has no address to hold
	Clients         int             `json:"clients"`           // in the tables of all services
	Services        int             `json:"services"`
	KnowsSettings   bool            `json:"settled"`         // this node knows the settings
	DiffersFromFile bool            `json:"settings_differ"` // from this node's file, see diff
	UpgradeWaits    string          `json:"upgrade_waits,omitempty"`
	Fallback        *FallbackStatus `json:"fallback,omitempty"` // nil: fallback is not configured

	Survival *clusterSurvival `json:"survival,omitempty"` // nil: see holderSurvival

	unmet     error  // a fault of this node, which its row hides while it lacks the settings
	onePasses bool   // `track_expect one`
	hearsPeer bool   // see cluster.PeerEvidence.IsHeard
	impaired  string // see holder.Readiness
	keyFile   string // of `cluster_key`
	unit      string // of systemd
	peers     []config.Peer
	moves     []cluster.Move // see Handler.moves

	Anycast *holder.AnycastStatus `json:"anycast,omitempty"` // on this node; nil: it has no such address
	anycast bool                  // the cluster has such addresses
}

// vipStatus is the state of the virtual addresses in this node's kernel.
type vipStatus struct {
	Addresses  []string       `json:"addresses"`
	Held       bool           `json:"held"`
	Answering  bool           `json:"answering"`
	Since      *time.Time     `json:"since,omitempty"`
	Carrier    bool           `json:"carrier"`
	Fences     vip.Fences     `json:"fences"`
	FenceErr   string         `json:"fence_err,omitempty"`
	GatewayErr string         `json:"gateway_err,omitempty"`
	Readded    uint64         `json:"readded"`
	Lapsed     uint64         `json:"lapsed"`
	Repaired   uint64         `json:"repaired"`
	GuardEnds  uint64         `json:"guard_ends"`
	Losses     uint64         `json:"carrier_losses"`
	Announced  uint64         `json:"announced"`
	Conflicts  []vip.Conflict `json:"conflicts"`
	KeepReason string         `json:"stays,omitempty"` // why this node keeps the address although it does not reach everything
	Err        string         `json:"err,omitempty"`
}

func (h *Handler) clusterStatus() *clusterStatus {
	v, self := h.State.View(), h.selfStatus()
	s := &clusterStatus{
		Now:           time.Now(),
		NodeStatus:    h.node.Status(),
		Services:      len(v.Services),
		KnowsSettings: self.Role.KnowsSettings(),
		Fallback:      self.Fallback,
		Anycast:       self.Anycast,
		hearsPeer:     self.HearsPeer,
	}
	s.anycast, s.unmet, s.impaired = len(h.Local().Anycast) > 0, self.Readiness.UnmetByFault(), self.Impaired.Text
	if self.VIP {
		s.Address = h.vipStatus(&self)
	}
	s.onePasses, s.keyFile, s.unit = h.Local().Tracking.ExpectOne, h.Local().ClusterKey, h.Local().Instance.Unit()
	s.peers = h.Local().Peers
	s.moves = reportedMoves(h.node, h.Local().HasHolder())
	s.self().Fallback = self.Role.Fallback
	s.dropStaleHolders()
	return s
}

// dropStaleHolders believes only the current leader, or a fallback holder, that it is holding: a
// previous holder's last report may be a second old.
func (s *clusterStatus) dropStaleHolders() {
	for i := range s.Members {
		if m := &s.Members[i]; s.Leader != "" && !m.Leader && !m.Fallback {
			m.Holding = false
		}
		if m := &s.Members[i]; m.Holding && m.Alive {
			s.Holder = m.ID.String()
		}
	}
}

func (h *Handler) vipStatus(self *SelfStatus) *vipStatus {
	s := &self.Address
	a := &vipStatus{
		Held: s.Held, Answering: s.Answering, Carrier: s.Carrier, Fences: s.Fences, FenceErr: s.FenceErr, GatewayErr: s.GatewayErr,
		Readded: s.Readded, Lapsed: s.Lapsed, Repaired: s.Repaired,
		GuardEnds: s.GuardEnds, Losses: s.CarrierLosses, Announced: s.Announced, Conflicts: s.Conflicts, KeepReason: self.KeepReason,
	}
	for _, v := range h.Local().VIPs {
		a.Addresses = append(a.Addresses, vip.Address(v).String())
	}
	if s.Held {
		a.Since = &s.Since
	}
	if s.Err != nil {
		a.Err = s.Err.Error()
	}
	return a
}

// self is this node.
func (s *clusterStatus) self() *cluster.MemberStatus {
	for i := range s.Members {
		if s.Members[i].Self {
			return &s.Members[i]
		}
	}
	return &cluster.MemberStatus{}
}

// nameOf returns a member's name, or its address if the name is empty or not unique.
func (s *clusterStatus) nameOf(m *cluster.MemberStatus) string {
	twins := 0
	for i := range s.Members {
		if s.Members[i].Name == m.Name {
			twins++
		}
	}
	if m.Name == "" || twins > 1 {
		return m.Addr.Addr().String()
	}
	return m.Name
}

// name returns the display name of the node with that id.
func (s *clusterStatus) name(id string) string {
	for i := range s.Members {
		if s.Members[i].ID.String() == id {
			return s.nameOf(&s.Members[i])
		}
	}
	return cmp.Or(id, "nobody")
}

// formerName is name for a node that may be gone, because its disk was replaced or it was removed.
func (s *clusterStatus) formerName(id string) string {
	const enough = 8 // characters of an id, to tell nodes apart
	if name := s.name(id); name != id || len(id) < enough {
		return name
	}
	return "a node that is gone (" + id[:enough] + ")"
}

func (s *clusterStatus) ago(t time.Time) string {
	if t.IsZero() {
		return "never"
	}
	return s.span(t) + " ago"
}

func (s *clusterStatus) span(t time.Time) string {
	d := s.Now.Sub(t)
	if d > time.Second {
		return d.Round(time.Second).String()
	}
	return d.Round(time.Millisecond).String()
}
