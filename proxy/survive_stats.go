package proxy

import (
	"maps"
	"sync"
	"sync/atomic"

	"pen/proxy/kernelpath"
)

// These are the reasons why a connection would not outlive this node. kernelpath has further ones.
const (
	reasonYoung        = "young"          // the connection is not yet promoted, or has no server yet
	reasonTLS          = "tls"            // the connection's TLS state is only in this process
	reasonHTTP         = "http"           // this process parses the connection's requests
	reasonObserved     = "observed"       // the connection's data is dumped or logged
	reasonNoKernelPath = "no_kernel_path" // this node has not loaded the eBPF program, or no standby has
	reasonOnNode       = "on_node"        // the client or the server is on or behind a node, see Proxy.SetOnNodes
	reasonMoving       = "moving"         // the virtual addresses are moving to another node, or have moved
	reasonDraining     = "draining"       // a former holder serves the connection
)

// UnprotectedReasons returns all reasons that SurvivalStats can have. They are in snake_case.
func UnprotectedReasons() []string {
	all := []string{reasonYoung, reasonTLS, reasonHTTP, reasonObserved, reasonNoKernelPath, reasonMoving, reasonDraining, reasonOnNode}
	for r := kernelpath.Backlog; r < kernelpath.NumReasons; r++ {
		all = append(all, r.String())
	}
	return all
}

// SurvivalStats say which connections of a service would outlive this node. Reasons without a count
// are left out.
type SurvivalStats struct {
	Protected   int            // connections and flows that are published for another node to take over
	Unprotected map[string]int // connections and flows that no node can take over, by reason; none without `survive`

	Promoted  uint64            // connections that this node has promoted, and flows that it has published
	Inherited uint64            // connections and flows that this node has taken over
	Refused   map[string]uint64 // connections whose promotion was given up, and flows refused, by reason
}

// survivalCounts are one service's counters for SurvivalStats.
type survivalCounts struct {
	promoted, inherited atomic.Uint64

	mu      sync.Mutex // guards refused
	refused map[string]uint64
}

func (c *survivalCounts) refuse(reason string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.refused == nil {
		c.refused = map[string]uint64{}
	}
	c.refused[reason]++
}

// hasHadSurvive reports whether f may have protected connections.
func (f *frontend) hasHadSurvive() bool {
	return f.settings.Load().Survive || f.survival.promoted.Load()+f.survival.inherited.Load() > 0
}

// SurvivalStats returns which of a service's connections would outlive this node. It looks at each
// connection.
func (p *Proxy) SurvivalStats(service string) SurvivalStats {
	return p.reportOn(service).SurvivalStats(service)
}

// SurvivalStats returns which of a service's connections would outlive this node, like
// Proxy.SurvivalStats.
func (r *Report) SurvivalStats(service string) SurvivalStats {
	f := r.proxy.frontend(service)
	if f == nil {
		return SurvivalStats{}
	}
	st := SurvivalStats{Promoted: f.survival.promoted.Load(), Inherited: f.survival.inherited.Load(), Unprotected: map[string]int{}}
	f.survival.mu.Lock()
	st.Refused = maps.Clone(f.survival.refused)
	f.survival.mu.Unlock()
	survive := f.settings.Load().Survive
	for _, here := range r.byLoop {
		for reason, n := range here.byReason[f] {
			switch {
			case reason == "":
				st.Protected += n
			case survive:
				st.Unprotected[reason] += n
			}
		}
	}
	if n := int(f.foreign.Load()); n > 0 && survive {
		st.Unprotected[reasonDraining] = n
	}
	return st
}
