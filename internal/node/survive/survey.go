package survive

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"pen/cluster"
	"pen/internal/base/ticks"
	"pen/internal/base/wait"
)

// A survey is repeated after surveyInterval, or after routeInterval for each route to look up if that
// is longer.
const (
	surveyInterval = 2 * time.Second
	routeInterval  = 10 * time.Millisecond
)

// A Locator knows what is on this machine, see vip.VIP.Locate.
type Locator interface {
	Locate(hosts []netip.Addr) (own []netip.Prefix, behind []netip.Addr, err error)
}

// SurveyConfig is what a Survey works with.
type SurveyConfig struct {
	Cluster Cluster
	Kernel  Kernel
	Locator Locator // nil: this node has no virtual address in its kernel
	// Call sends a request to another node's Survey.Answer.
	Call func(ctx context.Context, peer cluster.ID, request []byte) ([]byte, error)
	// These get the results, see the methods of proxy.Proxy and Keeper.
	SetOnNodes         func(addrs map[netip.Addr]bool, unshared ...netip.Prefix)
	ResetTowardsHolder func([]netip.Addr)
	Withhold           func(bool)
}

// A Survey asks the other nodes which connections they could not inherit: connections with a peer on
// their own machine, and all TCP connections if they lack the kernel path. Promoting such connections
// would only keep them from draining. Standbys ask too, so that a new holder knows at once. A Survey is
// safe for concurrent use.
type Survey struct {
	cfg     SurveyConfig
	wake    wait.Signal
	answers map[cluster.ID]answer // each member's last answer, since servers on its machine may outlive its pen; owned by Run
	subnets []netip.Prefix        // of this machine, at the last question; owned by Run

	mu      sync.Mutex // guards what follows
	needs   Needs
	servers []netip.Addr
}

type question struct {
	Kernel  bool         `json:"kernel,omitempty"`  // the kernel path is needed
	Servers []netip.Addr `json:"servers,omitempty"` // the servers outside the asker's own subnets
}

type answer struct {
	NoKernel bool         `json:"no_kernel,omitempty"`
	Hosted   []netip.Addr `json:"hosted,omitempty"` // the node's own addresses, and the servers behind it
}

// NewSurvey returns a Survey. It starts nothing.
func NewSurvey(c SurveyConfig) *Survey { return &Survey{cfg: c, wake: wait.NewSignal()} }

// Configure applies new settings. servers are the addresses of the servers that may get connections
// from a virtual address.
func (s *Survey) Configure(n Needs, servers []netip.Addr) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.needs != n || !slices.Equal(s.servers, servers) {
		s.needs = n
		s.servers = servers
		s.wake.Send()
	}
}

// Run asks until ctx ends. Without such servers, it only waits.
func (s *Survey) Run(ctx context.Context) {
	for ctx.Err() == nil {
		q, needed := s.question()
		if !needed {
			select {
			case <-s.wake:
			case <-ctx.Done():
			}
			continue
		}
		members := s.possibleHolders()
		s.conclude(members) // a node that does not respond must not delay what is known already
		s.resetStranded(members)
		s.askAll(ctx, members, q)
		s.conclude(members)
		s.awaitChange(ctx, members, max(surveyInterval, time.Duration(len(q.Servers))*routeInterval))
	}
}

func (s *Survey) possibleHolders() []cluster.MemberStatus {
	return slices.DeleteFunc(slices.Clone(s.cfg.Cluster.Status().Members), func(m cluster.MemberStatus) bool {
		return m.Role == cluster.RoleWitness
	})
}

// awaitChange waits until the settings or the state of a member change, for at most the given time.
func (s *Survey) awaitChange(ctx context.Context, members []cluster.MemberStatus, most time.Duration) {
	same := func(a, b cluster.MemberStatus) bool {
		return a.ID == b.ID &&
			a.Alive == b.Alive &&
			a.Eligible == b.Eligible &&
			a.Drained == b.Drained &&
			a.Holding == b.Holding &&
			a.Draining == b.Draining
	}
	for end := time.Now().Add(most); time.Now().Before(end) && slices.EqualFunc(members, s.possibleHolders(), same); {
		select {
		case <-time.After(ticks.Until(checkInterval)):
		case <-s.wake:
			return
		case <-ctx.Done():
			return
		}
	}
}

// question leaves out the servers in this node's subnets: a network that the nodes share is behind
// none of them.
func (s *Survey) question() (q question, needed bool) {
	s.mu.Lock()
	needs, servers := s.needs, s.servers
	s.mu.Unlock()
	if len(servers) == 0 {
		return q, false
	}
	s.subnets, _, _ = s.locate(nil) // at worst the question is longer
	return question{Kernel: needs.Kernel, Servers: slices.DeleteFunc(slices.Clone(servers), func(server netip.Addr) bool {
		return slices.ContainsFunc(s.subnets, func(subnet netip.Prefix) bool { return subnet.Contains(server) })
	})}, true
}

func (s *Survey) locate(hosts []netip.Addr) (own []netip.Prefix, behind []netip.Addr, err error) {
	if s.cfg.Locator == nil {
		return nil, nil, nil
	}
	return s.cfg.Locator.Locate(hosts)
}

// askAll updates the answers of the members that respond, and forgets nodes that are no longer members.
func (s *Survey) askAll(ctx context.Context, members []cluster.MemberStatus, q question) {
	answers, errs := make([]answer, len(members)), make([]error, len(members))
	var asking sync.WaitGroup
	for i, m := range members {
		asking.Go(func() { answers[i], errs[i] = s.ask(ctx, m, q) })
	}
	asking.Wait()
	before := s.answers
	s.answers = map[cluster.ID]answer{}
	for i, m := range members {
		if errs[i] == nil {
			s.answers[m.ID] = answers[i]
		} else if last, known := before[m.ID]; known {
			s.answers[m.ID] = last
		}
	}
}

func (s *Survey) ask(ctx context.Context, m cluster.MemberStatus, q question) (a answer, err error) {
	if m.Self {
		return s.answer(question{Servers: q.Servers})
	}
	b, _ := json.Marshal(q) // these types cannot fail
	if b, err = s.cfg.Call(ctx, m.ID, b); err == nil {
		err = json.Unmarshal(b, &a)
	}
	return a, err
}

// conclude passes the results on. Without a standby, promotion stays as it was: the other node of a
// pair is likely to return as it has left.
func (s *Survey) conclude(members []cluster.MemberStatus) {
	onNodes := map[netip.Addr]bool{}
	var anyStandby, anyKernel bool
	for _, m := range members {
		a, known := s.answers[m.ID]
		for _, addr := range s.hostedBy(m) {
			onNodes[addr] = true
		}
		if known && m.Alive && !m.Self && !m.Drained {
			anyStandby, anyKernel = true, anyKernel || !a.NoKernel
		}
	}
	s.cfg.SetOnNodes(onNodes, s.unshared(members)...)
	if anyStandby {
		s.cfg.Withhold(!anyKernel)
	}
}

// unshared returns this machine's subnets that connect it to no other node. A container bridge may
// have the same address on all of them.
func (s *Survey) unshared(members []cluster.MemberStatus) []netip.Prefix {
	return slices.DeleteFunc(slices.Clone(s.subnets), func(subnet netip.Prefix) bool {
		isNeighbour := func(a netip.Addr) bool { return subnet.Contains(a) && a != subnet.Addr() }
		return slices.ContainsFunc(members, func(m cluster.MemberStatus) bool {
			return subnet.Contains(m.Addr.Addr().Unmap()) || (!m.Self && slices.ContainsFunc(s.hostedBy(m), isNeighbour))
		})
	})
}

// hostedBy returns the addresses that are known to be on a member's machine, in a new slice.
func (s *Survey) hostedBy(m cluster.MemberStatus) []netip.Addr {
	all := slices.Clone(s.answers[m.ID].Hosted)
	if m.Addr.IsValid() {
		all = append(all, m.Addr.Addr().Unmap())
	}
	return all
}

// resetStranded resets the connections that this node cannot drain because their server is on the
// holder. An address that both machines have, such as a container bridge's, counts as this machine's.
func (s *Survey) resetStranded(members []cluster.MemberStatus) {
	self := slices.IndexFunc(members, func(m cluster.MemberStatus) bool { return m.Self && m.Draining })
	holder := slices.IndexFunc(members, func(m cluster.MemberStatus) bool { return !m.Self && m.Holding })
	if self >= 0 && holder >= 0 {
		own := s.hostedBy(members[self])
		s.cfg.ResetTowardsHolder(slices.DeleteFunc(s.hostedBy(members[holder]), func(a netip.Addr) bool {
			return slices.Contains(own, a)
		}))
	}
}

// Answer answers a request that another node has sent with SurveyConfig.Call.
func (s *Survey) Answer(_ cluster.ID, request []byte) ([]byte, error) {
	var q question
	if err := json.Unmarshal(request, &q); err != nil {
		return nil, fmt.Errorf("request: %w", err)
	}
	a, err := s.answer(q)
	if err != nil {
		return nil, err
	}
	return json.Marshal(a)
}

func (s *Survey) answer(q question) (a answer, err error) {
	if q.Kernel {
		s.cfg.Kernel.Start() // this node's settings may lag behind the asker's
		why := s.cfg.Kernel.Err()
		a.NoKernel = why != nil && !errors.Is(why, ErrStarting)
	}
	var own []netip.Prefix
	own, a.Hosted, err = s.locate(q.Servers)
	for _, p := range own {
		a.Hosted = append(a.Hosted, p.Addr())
	}
	return a, err
}
