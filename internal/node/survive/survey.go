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
	"pen/internal/node/records"
)

// A survey is repeated after surveyInterval, or later if so many routes must be looked up.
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
	// SetOnNodes and Withhold get the results, see proxy.Proxy.SetOnNodes and Keeper.Withhold.
	SetOnNodes func(map[netip.Addr]bool)
	Withhold   func(bool)
}

// A Survey asks the other nodes which connections they could not inherit: those with a peer on
// their own machine, and without the kernel path all of TCP. Promoting those would only keep them
// from draining. Standbys ask too, so that a new holder knows at once. It is safe for concurrent use.
type Survey struct {
	cfg     SurveyConfig
	wake    wait.Signal
	answers map[cluster.ID]answer // the last of each member, whose servers may outlive its pen; owned by Run

	mu      sync.Mutex // guards what follows
	needs   Needs
	servers []netip.Addr
}

type question struct {
	Kernel  bool         `json:"kernel,omitempty"`  // the kernel path is needed
	Servers []netip.Addr `json:"servers,omitempty"` // those outside the asker's own subnets
}

type answer struct {
	NoKernel bool         `json:"no_kernel,omitempty"`
	Hosted   []netip.Addr `json:"hosted,omitempty"` // the node's own addresses, and the servers behind it
}

// NewSurvey returns a Survey. It starts nothing.
func NewSurvey(c SurveyConfig) *Survey { return &Survey{cfg: c, wake: wait.NewSignal()} }

// Configure follows the settings. servers are those of the services with `survive`.
func (s *Survey) Configure(n Needs, servers []netip.Addr) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.needs != n || !slices.Equal(s.servers, servers) {
		s.needs, s.servers = n, servers
		s.wake.Send()
	}
}

// Run asks until ctx ends. Without a service that has `survive`, it only waits.
func (s *Survey) Run(ctx context.Context) {
	for ctx.Err() == nil {
		var again <-chan time.Time
		if q, needed := s.question(); needed {
			heirs := slices.DeleteFunc(slices.Clone(s.cfg.Cluster.Status().Members), func(m cluster.MemberStatus) bool { return m.Role == cluster.RoleWitness })
			s.conclude(heirs) // a node that does not respond must not delay what is known already
			s.askAll(ctx, heirs, q)
			s.conclude(heirs)
			again = time.After(max(ticks.Until(surveyInterval), time.Duration(len(q.Servers))*routeInterval))
		}
		select {
		case <-s.wake:
		case <-again:
		case <-ctx.Done():
		}
	}
}

// question leaves out the servers in this node's subnets: a network that the nodes share is behind
// none of them.
func (s *Survey) question() (q question, needed bool) {
	s.mu.Lock()
	needs, servers := s.needs, s.servers
	s.mu.Unlock()
	if !needs.Table {
		return q, false
	}
	own, _, _ := s.locate(nil) // at worst the question is longer
	return question{Kernel: needs.Kernel, Servers: slices.DeleteFunc(slices.Clone(servers), func(server netip.Addr) bool {
		return slices.ContainsFunc(own, func(subnet netip.Prefix) bool { return subnet.Contains(server) })
	})}, true
}

func (s *Survey) locate(hosts []netip.Addr) (own []netip.Prefix, behind []netip.Addr, err error) {
	if s.cfg.Locator == nil {
		return nil, nil, nil
	}
	return s.cfg.Locator.Locate(hosts)
}

// askAll updates the answers of those who respond, and forgets the nodes that are no members.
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
		// A version that cannot be asked is taken to have the kernel path.
		if errs[i] == nil || errors.Is(errs[i], records.ErrNoHandler) {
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
		onNodes[m.Addr.Addr().Unmap()] = true
		for _, addr := range a.Hosted {
			onNodes[addr] = true
		}
		if known && m.Alive && !m.Self && !m.Drained {
			anyStandby, anyKernel = true, anyKernel || !a.NoKernel
		}
	}
	delete(onNodes, netip.Addr{})
	s.cfg.SetOnNodes(onNodes)
	if anyStandby {
		s.cfg.Withhold(!anyKernel)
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
