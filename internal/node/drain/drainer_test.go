package drain

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"pen/cluster"
	"pen/internal/base/inet"
	"pen/internal/base/wait"
	"pen/internal/node/holder"
	"pen/internal/node/records"
	"pen/proxy"
	"pen/vip"
)

const beat = 200 * time.Millisecond

var address = netip.MustParseAddr("192.0.2.10")

// client returns the flow of a client's port to a local port.
func client(from, to uint16) inet.Flow {
	return inet.Flow{Local: netip.AddrPortFrom(address, to), Remote: netip.AddrPortFrom(netip.MustParseAddr("198.51.100.7"), from)}
}

func listener(port uint16) vip.Socket {
	return vip.Socket{Local: netip.AddrPortFrom(address, port)}
}

// A world is nodes whose tables arrive at once, and whose requests take delay.
type world struct {
	furtherPorts uint16 // on which the nodes listen beside 80

	mu     sync.Mutex
	nodes  []*node
	holder *node
	delay  time.Duration
}

// A node stands for the kernel, the proxy and the table of its Drainer.
type node struct {
	*Drainer
	w  *world
	id cluster.ID

	// Guarded by the world's mu:
	mac       net.HardwareAddr            // of its endpoint
	noMAC     error                       // of Endpoints
	nextHops  map[string]net.HardwareAddr // to which it forwards, by node
	sockets   []vip.Socket
	listTime  time.Duration // that Sockets takes
	conns     int           // as the proxy counts them
	forwarded map[string]map[inet.Flow]bool
	settling  string
	mode      proxy.Mode
	allowed   time.Time
	relays    time.Time // until when
	missed    error     // of ApplyMissed
	cutOff    bool
	exited    bool
	suspended bool
	applied   uint64
	unstored  uint64 // what Store adds to applied
	bansAsOf  uint64 // applied at the last CloseBanned
}

func newWorld(t testing.TB) *world { return newWorldWith(t, beat) }

func newWorldWith(t testing.TB, heartbeat time.Duration) *world {
	w := &world{}
	for i := range byte(3) {
		n := &node{w: w, id: cluster.ID{i + 1}, forwarded: map[string]map[inet.Flow]bool{}, sockets: []vip.Socket{listener(80)}}
		n.nextHops = map[string]net.HardwareAddr{}
		n.Drainer = New(Config{
			Self: n.id, Kernel: n, Traffic: n, Table: n, Report: n, Call: n.call, Role: n.role, Log: slog.New(slog.DiscardHandler),
			Leader:  func() cluster.ID { return locked(w, func() cluster.ID { return w.holder.id }) },
			Cluster: func() cluster.NodeStatus { return cluster.NodeStatus{Members: w.members()} }, Unfit: func() error { return nil },
			Limit: func() time.Duration { return 2 * time.Minute }, HeartbeatTimeout: func() time.Duration { return heartbeat },
			Suspended:       func() bool { return locked(w, func() bool { return n.suspended }) },
			Applied:         func() uint64 { return locked(w, func() uint64 { return n.applied }) },
			CloseBanned:     func() { w.do(func() { n.bansAsOf = n.applied }) },
			Store:           func(context.Context) error { w.do(func() { n.applied += n.unstored; n.unstored = 0 }); return nil },
			ApplyMissed:     func(context.Context) error { return locked(w, func() error { return n.missed }) },
			ManagementPorts: func() []uint16 { return []uint16{9100} },
		})
		w.do(func() { w.nodes = append(w.nodes, n) })
		go n.Run(t.Context())
	}
	w.holder = w.nodes[0]
	return w
}

func locked[T any](w *world, f func() T) T {
	w.mu.Lock()
	defer w.mu.Unlock()
	return f()
}

func (w *world) do(f func()) { locked(w, func() bool { f(); return true }) }

// members returns only the nodes that have exited.
func (w *world) members() (all []cluster.MemberStatus) {
	w.do(func() {
		for _, n := range w.nodes {
			if n.exited {
				all = append(all, cluster.MemberStatus{ID: n.id, Exited: true})
			}
		}
	})
	return all
}

func (n *node) role() (r holder.Role) {
	if locked(n.w, func() bool { return n.w.holder == n && !n.suspended }) {
		r.State = holder.Holding
	}
	return r
}

func (n *node) call(ctx context.Context, peer cluster.ID, q []byte) ([]byte, error) {
	to := n.w.nodes[peer[0]-1]
	if locked(n.w, func() bool { return n.cutOff || to.cutOff }) {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	b, err := to.Answer(n.id, q)
	if !wait.Sleep(ctx, locked(n.w, func() time.Duration { return n.w.delay })) {
		return nil, ctx.Err()
	}
	return b, err
}

func (n *node) tell(f func(records.Receiver)) {
	for _, o := range n.w.nodes {
		if o != n {
			f(o.Receiver())
		}
	}
}

func (n *node) Open()  { n.tell(func(r records.Receiver) { r.Replace(n.id, nil) }) }
func (n *node) Close() { n.tell(func(r records.Receiver) { r.Ended(n.id, true) }) }

func (n *node) Put(key string, value []byte) bool {
	n.tell(func(r records.Receiver) { r.Apply(n.id, []records.Record{{Key: key, Value: value}}, nil) })
	return true
}

func (n *node) Delete(key string) {
	n.tell(func(r records.Receiver) { r.Apply(n.id, nil, []string{key}) })
}

func (n *node) Sockets() ([]vip.Socket, error) {
	sockets := locked(n.w, func() []vip.Socket { return slices.Clone(n.sockets) })
	time.Sleep(locked(n.w, func() time.Duration { return n.listTime }))
	return sockets, nil
}

func (n *node) Endpoints() (all []vip.Endpoint, err error) {
	n.w.do(func() {
		all = []vip.Endpoint{{MAC: n.mac}}
		err = n.noMAC
	})
	return all, err
}

func (n *node) Forward(to string, endpoints []vip.Endpoint, add, remove []inet.Flow) error {
	n.w.do(func() {
		for _, e := range endpoints {
			n.nextHops[to] = e.MAC
		}
		if n.forwarded[to] == nil {
			n.forwarded[to] = map[inet.Flow]bool{}
		}
		for _, f := range add {
			n.forwarded[to][f] = true
		}
		for _, f := range remove {
			delete(n.forwarded[to], f)
		}
	})
	return nil
}

func (n *node) StopForwarding(to string) error {
	n.w.do(func() { delete(n.forwarded, to) })
	return nil
}

func (n *node) Settle(to string, _ []vip.Port, _ []inet.Flow) error {
	n.w.do(func() { n.settling = to })
	return nil
}

func (n *node) EndSettling() error                               { return n.Settle("", nil, nil) }
func (n *node) SetMode(m proxy.Mode)                             { n.w.do(func() { n.mode = m }) }
func (n *node) RelayUntil(end time.Time)                         { n.w.do(func() { n.relays = end }) }
func (*node) Confirm(context.Context, cluster.ID) error          { return nil }
func (*node) Allowed() (packets, answers bool)                   { return true, true }
func (*node) CanForwardTo(context.Context, []vip.Endpoint) error { return nil }
func (*node) BeginMove()                                         {}
func (*node) EndMove()                                           {}
func (n *node) ConnsLeft() int                                   { return locked(n.w, func() int { return n.conns }) }
func (*node) Flows() []inet.Flow                                 { return nil }
func (*node) CanRejoin() bool                                    { return true }
func (*node) Rejoin()                                            {}
func (*node) ProbeClients(context.Context)                       {}
func (*node) Usage() []byte                                      { return nil }
func (*node) SetForeign(string, []byte) error                    { return nil }
func (*node) AvoidFlows(string, []inet.Flow, []inet.Flow)        {}
func (*node) SetDraining(int)                                    {}
func (*node) SetMoveObstacle(string)                             {}

func (n *node) accept(f inet.Flow) {
	n.w.do(func() { n.sockets = append(n.sockets, vip.Socket{Flow: f}) })
}

// forwardsTo returns the flows that n forwards to the other node, by the client's port.
func (n *node) forwardsTo(o *node) (ports []uint16) {
	synctest.Wait()
	n.w.do(func() {
		for f := range maps.Keys(n.forwarded[o.id.String()]) {
			ports = append(ports, f.Remote.Port())
		}
	})
	slices.Sort(ports)
	return ports
}

// move does what a holder does in a transfer. meanwhile runs between the two lists.
func (w *world) move(t *testing.T, from, to *node, meanwhile func()) {
	t.Helper()
	from.Prepare(t.Context(), to.id)
	meanwhile()
	w.do(func() { w.holder = to })
	if !from.Begin(t.Context()) {
		t.Fatal("no drain begins")
	}
	go func() {
		from.Serve(t.Context(), func(until time.Time) { w.do(func() { from.allowed = until }) })
		from.Finish(false)
	}()
}

// draining runs a test in which node a has one connection, and drains behind b.
func draining(t *testing.T, test func(t *testing.T, w *world, a, b, c *node)) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a, b, c := w.nodes[0], w.nodes[1], w.nodes[2]
		a.accept(client(1, 80))
		w.move(t, a, b, func() {})
		time.Sleep(time.Second)
		synctest.Wait() // a renewal is due at this instant, too
		test(t, w, a, b, c)
	})
}

func (n *node) wasReset(t *testing.T) {
	t.Helper()
	synctest.Wait()
	if s, mode := n.Status(), locked(n.w, func() proxy.Mode { return n.mode }); s.Draining || s.Cut != 1 || mode != proxy.Standby {
		t.Errorf("status %+v in mode %d, want one connection cut and a standby", s, mode)
	}
}

func TestConnectionThatOpensDuringTheMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a, b := w.nodes[0], w.nodes[1]
		settling := func() string { synctest.Wait(); return locked(w, func() string { return b.settling }) }
		a.accept(client(1, 80))
		w.move(t, a, b, func() {
			a.accept(client(2, 80))
			if got := b.forwardsTo(a); !slices.Equal(got, []uint16{1}) || settling() != a.id.String() {
				t.Errorf("before the move %v is forwarded, settling for %q", got, settling())
			}
		})
		if got := b.forwardsTo(a); !slices.Equal(got, []uint16{1, 2}) || settling() != "" {
			t.Errorf("after the move %v is forwarded, settling for %q", got, settling())
		}
	})
}

func TestMoveThatTheSuccessorPassesOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a, b, c := w.nodes[0], w.nodes[1], w.nodes[2]
		settling := func() string { synctest.Wait(); return locked(w, func() string { return c.settling }) }
		a.accept(client(1, 80))
		a.Prepare(t.Context(), b.id)
		b.Prepare(t.Context(), c.id)
		if got := c.forwardsTo(a); !slices.Equal(got, []uint16{1}) || settling() != a.id.String() {
			t.Errorf("before the move %v is forwarded, settling for %q", got, settling())
		}
		a.accept(client(2, 80))
		w.do(func() { w.holder = c })
		if !a.Begin(t.Context()) {
			t.Fatal("no drain begins")
		}
		if got := c.forwardsTo(a); !slices.Equal(got, []uint16{1, 2}) || settling() != "" {
			t.Errorf("after the move %v is forwarded, settling for %q", got, settling())
		}
	})
}

func TestTermThatBeginsWhileTheMoveIsPassedOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a, b, c := w.nodes[0], w.nodes[1], w.nodes[2]
		a.accept(client(1, 80))
		b.accept(client(2, 80))
		if err := a.Prepare(t.Context(), b.id); err != nil {
			t.Fatal(err)
		}
		w.do(func() { w.delay = beat / 3 })
		time.AfterFunc(beat/2, func() {
			w.do(func() { w.holder = b })
			a.Begin(t.Context())
		})
		if err := b.Prepare(t.Context(), c.id); err != nil {
			t.Fatal(err)
		}
		if got := slices.Concat(c.forwardsTo(a), c.forwardsTo(b)); !slices.Equal(got, []uint16{1, 2}) {
			t.Errorf("%v is forwarded, want the connections of both nodes", got)
		}
	})
}

func TestForwardingFollowsTheDrainingNodesMAC(t *testing.T) {
	draining(t, func(t *testing.T, w *world, a, b, _ *node) {
		want := net.HardwareAddr{2, 0, 0, 0, 0, 7}
		for _, step := range []struct {
			name string
			mac  net.HardwareAddr
			err  error
		}{
			{"the MAC changes", want, nil},
			{"the endpoints cannot be read", nil, errors.New("no virtual address has an interface")},
		} {
			w.do(func() {
				a.mac = step.mac
				a.noMAC = step.err
			})
			time.Sleep(2 * refreshEvery)
			ports := b.forwardsTo(a)
			got := locked(w, func() net.HardwareAddr { return b.nextHops[a.id.String()] })
			if !slices.Equal(got, want) || len(ports) != 1 {
				t.Errorf("%s: %d connections are forwarded to %q, want 1 to %q", step.name, len(ports), got, want)
			}
		}
	})
}

func TestDrainEndsWithTheLastConnection(t *testing.T) {
	draining(t, func(t *testing.T, w *world, a, b, _ *node) {
		w.do(func() { a.sockets = a.sockets[:1] })
		time.Sleep(refreshEvery + sweepEvery)
		if s := a.Status(); s.Draining || s.Kept != 1 || s.Cut != 0 || b.forwardsTo(a) != nil {
			t.Errorf("status %+v, and %v is forwarded", s, b.forwardsTo(a))
		}
	})
}

func TestLongFinalListIsWaitedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const connections = 5000
		w := newWorld(t)
		a, b := w.nodes[0], w.nodes[1]
		for port := range uint16(connections) {
			a.accept(client(1+port, 80))
		}
		w.move(t, a, b, func() { w.do(func() { a.listTime = a.cfg.patience() + 3*sweepEvery }) })
		w.do(func() { a.listTime = 0 })
		if got := len(b.forwardsTo(a)); got != connections {
			t.Errorf("%d connections are forwarded, want %d", got, connections)
		}
		a.End()
		a.Wait(t.Context())
	})
}

func (n *node) ListeningPorts() (all []inet.Flow) {
	for i := range 1 + n.w.furtherPorts {
		all = append(all, listener(80+i).Flow)
	}
	return all
}

func TestManyListenersGetTimeForTheirFilters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a, b := w.nodes[0], w.nodes[1]
		w.furtherPorts = 2000
		a.accept(client(1, 80))
		w.move(t, a, b, func() { w.do(func() { a.listTime = 2 * a.cfg.patience() }) })
		w.do(func() { a.listTime = 0 })
		if !a.Status().Draining || len(b.forwardsTo(a)) == 0 {
			t.Errorf("the connection was not kept: %+v", a.Status())
		}
		a.End()
		a.Wait(t.Context())
	})
}

func TestSlowListingDoesNotDelayTheEnd(t *testing.T) {
	draining(t, func(t *testing.T, w *world, a, _, _ *node) {
		const slow = time.Second
		w.do(func() { a.listTime = slow })
		time.Sleep(refreshEvery + slow/2)
		w.do(func() { a.sockets, a.listTime = a.sockets[:1], 0 })
		time.Sleep(slow + refreshLatest)
		if s := a.Status(); s.Draining {
			t.Errorf("status %+v", s)
		}
	})
}

func TestGrantCountsFromTheRequest(t *testing.T) {
	draining(t, func(t *testing.T, w *world, a, _, _ *node) {
		const delay = beat / 4
		w.do(func() { w.delay = delay })
		time.Sleep(beat)
		var most time.Duration
		for range 1000 {
			time.Sleep(time.Millisecond)
			synctest.Wait()
			most = max(most, time.Until(locked(w, func() time.Time { return a.allowed })))
		}
		if want := beat/2 - delay; most != want {
			t.Errorf("the node may send for up to %v, want %v", most, want)
		}
	})
}

func TestDrainOutlastsAShortSilenceOnly(t *testing.T) {
	draining(t, func(t *testing.T, w *world, a, b, _ *node) {
		w.do(func() { a.cutOff = true })
		time.Sleep(beat / 2)
		if left := time.Until(locked(w, func() time.Time { return a.allowed })); left > 0 {
			t.Errorf("the node may send for another %v", left)
		}
		time.Sleep(2 * time.Second)
		b.Receiver().Ended(a.id, false)
		time.Sleep(2 * time.Second)
		w.do(func() { a.cutOff = false })
		time.Sleep(time.Second)
		b.Receiver().Replace(a.id, []records.Record{{Key: prefixFlow + client(1, 80).Key()}})
		time.Sleep(time.Minute)
		if !a.Status().Draining || len(b.forwardsTo(a)) != 1 {
			t.Fatal("a short silence has ended the drain")
		}
		w.do(func() { a.cutOff = true })
		time.Sleep(a.cfg.silenceLimit() + 2*beat)
		if got := b.forwardsTo(a); got != nil {
			t.Errorf("%v is still forwarded", got)
		}
		time.Sleep(cluster.MaxSuspension)
		a.wasReset(t)
	})
}

func TestStalledDrainAppliesBansBeforeItContinues(t *testing.T) {
	for name, reached := range map[string]uint64{"it catches up": 7, "its disk has stalled": 0} {
		draining(t, func(t *testing.T, w *world, a, b, _ *node) {
			sends := func() bool { return locked(w, func() bool { return a.allowed.After(time.Now()) }) }
			w.do(func() { a.cutOff, b.applied = true, 7 })
			time.Sleep(time.Second)
			w.do(func() { a.cutOff = false })
			if time.Sleep(2 * beat); sends() {
				t.Errorf("%s: it sends before it has the holder's state", name)
			}
			w.do(func() { a.applied = reached })
			time.Sleep(2 * time.Second)
			if got := locked(w, func() uint64 { return a.bansAsOf }); !sends() || got != reached {
				t.Errorf("%s: sends: %t, with the bans of index %d; want true and %d", name, sends(), got, reached)
			}
		})
	}
}

func TestDrainOutlastsASuspensionOfTheHolder(t *testing.T) {
	draining(t, func(t *testing.T, w *world, a, b, _ *node) {
		w.do(func() { b.cutOff, b.suspended = true, true })
		b.Receiver().Ended(a.id, false)
		time.Sleep(time.Minute)
		w.do(func() { b.cutOff, b.suspended = false, false })
		time.Sleep(2 * a.cfg.silenceLimit())
		if !a.Status().Draining || len(b.forwardsTo(a)) != 1 {
			t.Errorf("status %+v, and the holder forwards %v", a.Status(), b.forwardsTo(a))
		}
	})
}

func TestStoppingNodeEndsADrainThatNobodyForwards(t *testing.T) {
	for name, c := range map[string]struct{ silentBefore, left time.Duration }{
		"the holder fails during the stop": {0, 5 * time.Second},
		"it has failed before":             {10 * time.Second, 0},
	} {
		t.Run(name, func(t *testing.T) {
			draining(t, func(t *testing.T, w *world, a, b, _ *node) {
				w.do(func() { b.cutOff = true })
				time.Sleep(c.silentBefore)
				began := time.Now()
				a.Shorten(30 * time.Second)
				a.Wait(t.Context())
				if got := time.Since(began); (got - c.left).Abs() > 2*beat {
					t.Errorf("the drain ends after %v, want about %v", got, c.left)
				}
				a.wasReset(t)
			})
		})
	}
}

func TestStoppingNodeDrainsThroughAShortSilence(t *testing.T) {
	draining(t, func(t *testing.T, w *world, a, b, _ *node) {
		a.Shorten(30 * time.Second)
		for range 3 {
			w.do(func() { b.cutOff = true })
			time.Sleep(4 * time.Second)
			w.do(func() { b.cutOff = false })
			time.Sleep(2 * time.Second)
		}
		if !a.Status().Draining || len(b.forwardsTo(a)) != 1 {
			t.Errorf("status %+v, and the holder forwards %v", a.Status(), b.forwardsTo(a))
		}
	})
}

func TestForwardingEndsAtOnceWithTheProcess(t *testing.T) {
	draining(t, func(t *testing.T, w *world, a, b, _ *node) {
		w.do(func() { a.cutOff, a.exited = true, true })
		b.Receiver().Ended(a.id, false)
		if got := b.forwardsTo(a); got != nil {
			t.Errorf("%v is still forwarded", got)
		}
	})
}

func TestDrainBeginsAfterAShortSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a, b := w.nodes[0], w.nodes[1]
		a.accept(client(1, 80))
		w.move(t, a, b, func() {
			w.do(func() { b.cutOff = true })
			time.AfterFunc(2*beat, func() { w.do(func() { b.cutOff = false }) })
		})
	})
}

func TestSecondMoveKeepsTheDrain(t *testing.T) {
	draining(t, func(t *testing.T, w *world, a, b, c *node) {
		b.accept(client(2, 80))
		w.move(t, b, c, func() {})
		time.Sleep(time.Minute)
		if !a.Status().Draining || !slices.Equal(c.forwardsTo(a), []uint16{1}) || !slices.Equal(c.forwardsTo(b), []uint16{2}) {
			t.Errorf("the third node forwards %v and %v", c.forwardsTo(a), c.forwardsTo(b))
		}
		if got := b.forwardsTo(a); got != nil {
			t.Errorf("the former holder still forwards %v", got)
		}
	})
}

func TestSecondMoveToANodeThatHasJustStarted(t *testing.T) {
	draining(t, func(t *testing.T, w *world, a, b, c *node) {
		c.Receiver().Ended(a.id, false)
		time.Sleep(sweepEvery)
		time.AfterFunc(answerTimeout/2, func() {
			c.Receiver().Replace(a.id, []records.Record{{Key: prefixFlow + client(1, 80).Key()}})
		})
		b.accept(client(2, 80))
		w.move(t, b, c, func() {})
		time.Sleep(time.Minute)
		if !a.Status().Draining || !slices.Equal(c.forwardsTo(a), []uint16{1}) {
			t.Errorf("status %+v, and the third node forwards %v", a.Status(), c.forwardsTo(a))
		}
	})
}

// A node that stops without a drain of its own still passes on those of others.
func TestMoveWithoutADrainKeepsAnEarlierOne(t *testing.T) {
	draining(t, func(t *testing.T, w *world, a, b, c *node) {
		b.accept(client(2, 80))
		b.Shorten(0)
		b.Prepare(t.Context(), c.id)
		w.do(func() { w.holder = c })
		if b.Begin(t.Context()) {
			t.Error("a drain begins without time for it")
		}
		time.Sleep(time.Minute)
		if !a.Status().Draining || len(c.forwardsTo(a)) != 1 || c.forwardsTo(b) != nil {
			t.Errorf("the third node forwards %v and %v", c.forwardsTo(a), c.forwardsTo(b))
		}
	})
}

func TestDrainEndsAfterAFailover(t *testing.T) {
	draining(t, func(t *testing.T, w *world, a, b, c *node) {
		w.do(func() { b.cutOff, w.holder = true, c })
		time.Sleep(beat / 4)
		a.wasReset(t)
		if !time.Now().Before(locked(w, func() time.Time { return a.allowed })) {
			t.Error("the resets were sent without a grant")
		}
	})
}

func TestRequestToTheDeadHolderDelaysTheEndByOneTimeout(t *testing.T) {
	draining(t, func(t *testing.T, w *world, a, b, c *node) {
		w.do(func() { b.cutOff = true })
		time.Sleep(beat / 4)
		w.do(func() { w.holder = c })
		time.Sleep(beat)
		a.wasReset(t)
	})
}

func TestDrainEndsInTime(t *testing.T) {
	for name, c := range map[string]struct {
		event func(*node)
		left  time.Duration
	}{
		"limit":   {func(*node) {}, 2*time.Minute - time.Second},
		"stop":    {func(n *node) { n.Shorten(30 * time.Second) }, 30 * time.Second},
		"command": {(*node).End, 0},
		"fault":   {func(n *node) { n.Abort(errors.New("a check fails")) }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			draining(t, func(t *testing.T, _ *world, a, _, _ *node) {
				began := time.Now()
				c.event(a)
				a.Wait(t.Context())
				if got := time.Since(began); got != c.left {
					t.Errorf("the drain ends after %v, want %v", got, c.left)
				}
				a.wasReset(t)
			})
		})
	}
}

func TestMoveThatDoesNotHappen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a, b := w.nodes[0], w.nodes[1]
		a.accept(client(1, 80))
		a.Prepare(t.Context(), b.id)
		time.Sleep(w.nodes[0].cfg.moveTimeout() + sweepEvery)
		if got := b.forwardsTo(a); got != nil || a.Begin(t.Context()) {
			t.Errorf("the preparation stands, and %v is forwarded", got)
		}
	})
}

func TestManyConnectionsGetMoreTimeForTheirList(t *testing.T) {
	const installing = 1400 * time.Millisecond
	for _, c := range []struct {
		conns          int
		deadline, took time.Duration
		kept           bool
	}{
		{1, time.Minute, time.Second + flowTime, false},
		{100_000, time.Minute, installing, true},
		{100_000, 1800 * time.Millisecond, 1300 * time.Millisecond, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			a, b := w.nodes[0], w.nodes[1]
			a.accept(client(1, 80))
			w.do(func() { a.conns, w.delay = c.conns, installing })
			ctx, cancel := context.WithTimeout(t.Context(), c.deadline)
			defer cancel()
			began := time.Now()
			if err := a.Prepare(ctx, b.id); (err == nil) != c.kept {
				t.Errorf("%+v: got the error %v", c, err)
			}
			if took, kept := time.Since(began), a.successor == b.id; took != c.took || kept != c.kept {
				t.Errorf("%+v: took %v, kept %t", c, took, kept)
			}
		})
	}
}

func TestSlowerTimingGivesAMoveMoreTime(t *testing.T) {
	for heartbeat, want := range map[time.Duration]bool{beat: false, 500 * time.Millisecond: true, time.Second: true} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorldWith(t, heartbeat)
			a, b := w.nodes[0], w.nodes[1]
			a.accept(client(1, 80))
			w.do(func() { w.delay = 1800 * time.Millisecond })
			ctx, cancel := context.WithTimeout(t.Context(), cluster.TransferTimeout(heartbeat))
			defer cancel()
			if err := a.Prepare(ctx, b.id); (err == nil) != want {
				t.Errorf("heartbeat timeout %v: got the error %v, want success: %t", heartbeat, err, want)
			}
		})
	}
}

func TestSlowSuccessorIsNoErrorWithoutConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.do(func() { w.delay = 2 * time.Second })
		if err := w.nodes[0].Prepare(t.Context(), w.nodes[1].id); err != nil {
			t.Error(err)
		}
	})
}

func TestWhatKeepsADrainGoing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newWorld(t).nodes[0]
		a.sockets = []vip.Socket{
			listener(80), listener(22), listener(9100),
			{Flow: client(1, 80)},                   // the proxy's client
			{Flow: client(2, 22)},                   // another program's
			{Flow: client(80, 40001), Unsent: true}, // closed towards a server, with data on the way
			{Flow: client(80, 40000)},               // the server side of the first
			{Flow: client(3, 9100)},                 // a client of the metrics
		}
		a.list.open()
		if left, err := a.list.refresh(); left != 3 || err != nil || len(a.list.published) != 5 {
			t.Errorf("%d connections count and %d are listed (%v), want 3 and 5", left, len(a.list.published), err)
		}
	})
}

func FuzzPeerInput(f *testing.F) {
	f.Add([]byte(`{"expect":{"from":"01000000000000000000000000000000","others":["03000000000000000000000000000000"]}}`), prefixFlow+client(1, 80).Key(), []byte{})
	f.Add([]byte(`{"check":[{}]}`), keyEndpoints, []byte(`[{}]`))
	f.Fuzz(func(t *testing.T, request []byte, key string, value []byte) {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			a, b := w.nodes[0], w.nodes[1]
			a.Open()
			b.Answer(a.id, request)
			a.Put(key, value)
			b.Answer(a.id, request)
			a.Close()
			time.Sleep(sweepEvery)
			if b.forwardsTo(a) != nil || b.Status().Forwarded != 0 {
				t.Errorf("after the list has ended, %v is forwarded, %d by the status", b.forwardsTo(a), b.Status().Forwarded)
			}
		})
	})
}
