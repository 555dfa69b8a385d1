package doctor

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"pen/cluster"
	"pen/internal/admin/facts"
)

// The queries between nodes.
const (
	Question    = "doctor " // what all of them begin with
	askExamine  = Question + "examine"
	askHello    = Question + "hello"
	askLarge    = Question + "large"
	askAnnounce = Question + "announce"
	askListen   = Question + "listen"
	askHeard    = Question + "heard"
	askProbe    = Question + "probe"
	askProbed   = Question + "probed"

	askImpairments    = Question + "impairments"     // as the checks last found them
	askImpairmentsNow = Question + "impairments now" // after running the checks
)

// hello is a node's current time and MTUs.
type hello struct {
	Time time.Time      `json:"time"`
	MTU  map[string]int `json:"mtu"` // of the interface of each virtual address
}

// largeAnswer is the size of a reply that needs several full-size packets, to test the path MTU.
const largeAnswer = 32 << 10

// Answer answers another node's Doctor.
func (d *Doctor) Answer(ctx context.Context, question string) ([]byte, error) {
	switch question {
	case askExamine:
		return json.Marshal(d.examineNode(ctx).asJSON())
	case askPaths:
		return json.Marshal(d.examineLivePaths(ctx).asJSON())
	case askAdvice:
		return json.Marshal(d.ownAdvice())
	case askImpairmentsNow:
		if err := d.recheck(); err != nil {
			return nil, err
		}
		fallthrough
	case askImpairments:
		return json.Marshal(d.impairments())
	case askCRLs:
		return json.Marshal(d.crls())
	case askUsers:
		return json.Marshal(d.userNames())
	case askHello:
		return json.Marshal(d.hello())
	case askLarge:
		return make([]byte, largeAnswer), nil
	case askAnnounce:
		return d.announce()
	case askListen:
		return nil, d.listener.begin(d.vips())
	case askProbe:
		return d.probe()
	case askProbed:
		return d.listener.probes()
	case askHeard:
		return d.listener.end()
	}
	return nil, fmt.Errorf("%.40q is not understood", question)
}

func (d *Doctor) hello() hello {
	h := hello{Time: time.Now(), MTU: map[string]int{}}
	vips, _ := newMachine(d.Local(), d.View()).vips() // the machine checks report this error
	for _, v := range vips {
		h.MTU[v.Prefix.Addr().String()] = v.link.MTU
	}
	return h
}

// examineNode checks this machine and the network path to each other node.
func (d *Doctor) examineNode(ctx context.Context) Report {
	var all sync.WaitGroup
	var paths Report
	all.Go(func() { paths = d.examinePaths(ctx, d.others()) })
	r := d.examineMachine()
	all.Wait()
	r.Nodes, r.Checks = []string{d.nodeName()}, r.Checks+3*len(d.others())
	r.Findings, r.Unknown = append(r.Findings, paths.Findings...), append(r.Unknown, paths.Unknown...)
	return r
}

// examinePaths checks the network path to each of these nodes.
func (d *Doctor) examinePaths(ctx context.Context, to []*cluster.MemberStatus) (paths Report) {
	var all sync.WaitGroup
	var mu sync.Mutex
	for _, m := range to {
		all.Go(func() {
			found, err := d.probePath(ctx, m)
			mu.Lock()
			defer mu.Unlock()
			paths.add(d.nodeName(), "way to "+label(m), found, err)
		})
	}
	all.Wait()
	return paths
}

// examineLivePaths leaves out the nodes that do not respond, which the list of problems has already.
func (d *Doctor) examineLivePaths(ctx context.Context) Report {
	return d.examinePaths(ctx, slices.DeleteFunc(d.others(), func(m *cluster.MemberStatus) bool { return !m.Alive }))
}

// others returns the other members that can be queried.
func (d *Doctor) others() (all []*cluster.MemberStatus) {
	s := d.status()
	for i := range s.Members {
		if m := &s.Members[i]; !m.Self && !m.ID.IsZero() && m.Role != cluster.RoleAbsent {
			all = append(all, m)
		}
	}
	return all
}

// status returns the cluster status with duplicate member names cleared: cloned machines share a
// host name.
func (d *Doctor) status() cluster.NodeStatus {
	s := d.Cluster.Status()
	count := map[string]int{}
	for i := range s.Members {
		count[s.Members[i].Name]++
	}
	for i := range s.Members {
		if m := &s.Members[i]; count[m.Name] > 1 {
			m.Name = ""
		}
	}
	return s
}

func label(m *cluster.MemberStatus) string { return cmp.Or(m.Name, m.Addr.Addr().String()) }

// nodeName returns this node's label; empty for a standalone node.
func (d *Doctor) nodeName() string {
	if d.Cluster == nil {
		return ""
	}
	s := d.status()
	if m := selfOf(&s); m != nil {
		return label(m)
	}
	return d.Name
}

// selfOf returns this node's member entry, or nil if it has not joined yet.
func selfOf(s *cluster.NodeStatus) *cluster.MemberStatus {
	for i := range s.Members {
		if s.Members[i].Self {
			return &s.Members[i]
		}
	}
	return nil
}

// probeTimeout is the timeout of one query on a healthy network. A node that is probing on behalf
// of another has three seconds to reply in all.
const probeTimeout = time.Second

// probePath tests TCP, UDP and large replies between this node and another.
func (d *Doctor) probePath(ctx context.Context, m *cluster.MemberStatus) (found []facts.Problem, err error) {
	ask := func(what string) error {
		ctx, cancel := context.WithTimeout(ctx, probeTimeout)
		defer cancel()
		_, err := d.Cluster.Query(ctx, m.ID.String(), what)
		return err
	}
	allow := fmt.Sprintf("on %s: nft insert rule inet filter input ip saddr %%s %%s dport %d accept (with your table and chain)", label(m), m.Addr.Port())
	if m.Addr.Addr().Is6() {
		allow = strings.Replace(allow, "ip saddr", "ip6 saddr", 1)
	}
	s, from := d.Cluster.Status(), "this node"
	if self := selfOf(&s); self != nil {
		from = self.Addr.Addr().String()
	}
	var refused *cluster.RefusedError
	switch err := ask(askHello); {
	case errors.As(err, &refused) && refused.Reason == cluster.WrongKey:
		return nil, nil // the path works, and the list of problems has the key
	case errors.Is(err, syscall.ECONNREFUSED):
		return []facts.Problem{{
			Text: fmt.Sprintf("nothing listens on %s port %d", label(m), m.Addr.Port()),
			Why:  "that node can neither vote nor take the addresses", Fix: fmt.Sprintf("on %s: systemctl start %s; journalctl -u %[2]s shows why it stopped", label(m), d.Local().Instance.Unit()),
		}}, nil
	case err != nil:
		return []facts.Problem{{
			Text: fmt.Sprintf("%s is not reached at tcp port %d: %v", label(m), m.Addr.Port(), err),
			Why:  "neither of the two nodes can lead the other, so a failover may find no successor",
			Fix:  fmt.Sprintf("if %s is off or its pen hangs (try penctl pid there), restart it; else ", label(m)) + fmt.Sprintf(allow, from, "tcp"),
		}}, nil
	}
	control := func() error { return ask(askHello) }
	var pinging sync.WaitGroup
	var noUDP bool
	var udpErr error
	pinging.Go(func() { noUDP, udpErr = getsLost(func() error { return d.Cluster.PingPacket(m.ID.String()) }, control) })
	noLarge, err := getsLost(func() error { return ask(askLarge) }, control)
	pinging.Wait()
	if noUDP {
		found = append(found, facts.Problem{
			Text: fmt.Sprintf("%s does not answer at udp port %d", label(m), m.Addr.Port()),
			Why:  "the cluster status lags, and a node that stops cannot announce it", Fix: fmt.Sprintf(allow, from, "udp"),
		})
	}
	if noLarge {
		found = append(found, facts.Problem{
			Text: fmt.Sprintf("large packets from %s get lost on their way here", label(m)),
			Why:  "a node that was down cannot catch up, and large pages hang: the MTU of an interface is greater than what the network lets through",
			Fix:  fmt.Sprintf("on both: ip link set dev INTERFACE mtu 1500, and in the network configuration (ping -M do -s 1472 %s tests the path)", m.Addr.Addr()),
		})
	}
	return found, cmp.Or(err, udpErr)
}

// getsLost reports whether the network drops a probe. A busy node misses probes too, so the probe
// must fail twice, and each time the node must then answer the small query control promptly.
func getsLost(probe, control func() error) (bool, error) {
	for range 2 {
		if probe() == nil {
			return false, nil
		}
		if asked := time.Now(); control() != nil || time.Since(asked) > probeTimeout/2 {
			return false, errors.New("it answers too slowly to test the path")
		}
	}
	return true, nil
}

// askOthers collects the other nodes' reports on a question, and compares the clocks and MTUs of all.
func (d *Doctor) askOthers(ctx context.Context, question string) []Report {
	others := d.others()
	reports, readings := make([]Report, len(others)), make([]reading, len(others))
	var all sync.WaitGroup
	for i, m := range others {
		all.Go(func() { reports[i] = d.askOther(ctx, m, question, &readings[i]) })
	}
	all.Wait()
	readings = slices.DeleteFunc(readings, func(r reading) bool { return r.node == "" })
	return append(reports, compareNodes(reading{node: d.nodeName(), mtu: d.hello().MTU}, readings))
}

// A reading is what should be alike on all nodes.
type reading struct {
	node          string
	ahead, margin time.Duration // of its clock, against this node's
	mtu           map[string]int
}

// compareNodes reports the nodes whose clock or MTU differs from that of the majority.
func compareNodes(self reading, others []reading) (r Report) {
	check := func(name string, differs func(right, other reading) []facts.Problem) {
		right := Reference(self, others, func(a, b reading) bool { return differs(a, b) == nil })
		for _, o := range append([]reading{self}, others...) {
			r.add(o.node, name, differs(right, o), nil)
		}
		r.Checks += len(others)
	}
	check("clock", clockSkew)
	// A node without a virtual address has no MTU, and would agree with every node.
	others = slices.DeleteFunc(slices.Clone(others), func(o reading) bool { return len(o.mtu) == 0 })
	check("mtu", mtuMismatch)
	return r
}

// askOther returns the report of m, and fills in its reading if it answers.
func (d *Doctor) askOther(ctx context.Context, m *cluster.MemberStatus, question string, read *reading) (r Report) {
	if !m.Alive {
		r.Unknown = []string{label(m) + ": it does not respond"}
		return r
	}
	var theirs hello
	asked := time.Now()
	b, err := d.Cluster.Query(ctx, m.ID.String(), askHello)
	margin := time.Since(asked) / 2
	if err == nil {
		err = json.Unmarshal(b, &theirs)
	}
	if err != nil {
		return r // probePath reports this
	}
	*read = reading{label(m), theirs.Time.Sub(asked.Round(0).Add(margin)), margin, theirs.MTU}
	b, err = d.Cluster.Query(ctx, m.ID.String(), question)
	var report Report
	if err == nil {
		report, err = parseReport(b)
	}
	if err != nil {
		r.Unknown = append(r.Unknown, fmt.Sprintf("%s: %v", label(m), err))
		return r
	}
	return report
}

// clockTolerance is the clock skew that does not hinder comparing two logs.
const clockTolerance = time.Second

// clockSkew reports clock skew between two nodes.
func clockSkew(right, other reading) []facts.Problem {
	ahead, word := other.ahead-right.ahead, "ahead of"
	if ahead < 0 {
		ahead, word = -ahead, "behind"
	}
	if ahead <= clockTolerance+right.margin+other.margin {
		return nil
	}
	return []facts.Problem{{
		Text: fmt.Sprintf("its clock is %v %s that of %s", ahead.Round(time.Second), word, right.node),
		Why:  "the logs of the nodes cannot be compared, and certificates may appear expired or not yet valid",
		Fix:  "timedatectl set-ntp true, on both; timedatectl shows which of them is wrong",
	}}
}

func mtuMismatch(right, other reading) (all []facts.Problem) {
	for addr, mtu := range other.mtu {
		if right.mtu[addr] == 0 || right.mtu[addr] == mtu {
			continue
		}
		all = append(all, facts.Problem{
			Text: fmt.Sprintf("the interface of %s has MTU %d, and on %s %d", addr, mtu, right.node, right.mtu[addr]),
			Why:  "connections that work through one node may hang through the other",
			Fix:  fmt.Sprintf("ip link set dev INTERFACE mtu %d where that is greater, and in the network configuration", min(mtu, right.mtu[addr])),
		})
	}
	return all
}

// moveObstacles notes a holder that could not drain.
func (d *Doctor) moveObstacles() (r Report) {
	s := d.status()
	for i := range s.Members {
		if m := &s.Members[i]; m.Holding && m.MoveObstacle != "" {
			r.Notes = append(r.Notes, fmt.Sprintf("a planned move away from %s would reset its connections: %s", label(m), m.MoveObstacle))
		}
	}
	return r
}
