package proxy

import (
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"pen/internal/base/inet"
	"pen/state"
)

// flowNode is a node with a UDP service that has `survive`, in a network of the test's own.
type flowNode struct {
	*testProxy

	tableMu sync.Mutex // guards the rest
	table   map[string][]byte
	logged  int
	admit   func() // called for each batch of inherited flows; set before Inherit
}

// newFlowNode starts a standby that listens on port 53 of vip.
func newFlowNode(t *testing.T, vip netip.Addr, loops int, server string, ops ...state.Op) *flowNode {
	n := &flowNode{table: map[string][]byte{}, admit: func() {}}
	n.testProxy = newUnstartedProxy(t, Options{Loops: loops, Standby: true, Virtual: []netip.Addr{vip}, Survival: &Survival{
		Publish:     func(key string, value []byte) { n.locked(func() { n.table[key] = value }) },
		Withdraw:    func(key string) { n.locked(func() { delete(n.table, key) }) },
		ForgetFlows: func([]inet.Flow) {},
		AdmitFlows:  func(_, _ []inet.Flow) { n.admit() },
	}}, 0, server)
	n.SetHooks(Hooks{OnClose: func(*AccessRecord) { n.locked(func() { n.logged++ }) }})
	n.apply(state.SetLevel{Level: state.NewestLevel}, state.Set{Option: state.OptProtocol, Value: state.Int(int(state.UDP))},
		state.Set{Option: state.OptSurvive, Value: state.Bool(true)}, n.bare("", "53"))
	n.apply(ops...)
	n.start()
	<-n.Serving()
	return n
}

func (n *flowNode) locked(f func()) {
	n.tableMu.Lock()
	defer n.tableMu.Unlock()
	f()
}

func (n *flowNode) records() (all []SurvivalRecord, logged int) {
	n.locked(func() {
		for _, key := range slices.Sorted(maps.Keys(n.table)) {
			all = append(all, SurvivalRecord{key, n.table[key]})
		}
		logged = n.logged
	})
	return all, logged
}

// await waits until n has so many flows, all of them published, and has logged so many.
func (n *flowNode) await(flows, logged int) {
	n.t.Helper()
	eventually(n.t, fmt.Sprint(flows, " published flows and ", logged, " in the log"), func() bool {
		records, lines := n.records()
		return len(records) == flows && lines == logged && n.SurvivalStats("").Protected == flows &&
			n.Stats("").Used == flows && n.Servers("")[0].Conns == flows
	})
}

// flowServer answers each datagram with its sender's address and its text.
type flowServer struct{ *net.UDPConn }

func newFlowServer(t *testing.T, at string) flowServer {
	c, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.MustParseAddrPort(at)))
	must(t, err)
	var serving sync.WaitGroup
	serving.Go(func() {
		for buf := make([]byte, 512); ; {
			n, from, err := c.ReadFromUDPAddrPort(buf)
			if err != nil {
				return
			}
			c.WriteToUDPAddrPort(fmt.Appendf(nil, "%v %s", from, buf[:n]), from)
		}
	})
	t.Cleanup(func() { c.Close(); serving.Wait() })
	return flowServer{c}
}

func TestFlowsSurviveTheirNode(t *testing.T) {
	needNativeSockets(t)
	for _, tt := range []struct {
		name, vip, server, bits, flags string
		ops                            []state.Op
	}{
		{name: "IPv4", vip: "10.99.0.100", server: "10.99.0.2:53", bits: "/32"},
		{name: "IPv6", vip: "fd00:99::100", server: "[fd00:99::2]:53", bits: "/128", flags: " nodad preferred_lft 0"},
		{
			name: "PROXY", vip: "10.99.0.100", server: "10.99.0.2:53", bits: "/32",
			ops: []state.Op{state.Set{Option: state.OptProxyOut, Value: state.Int(int(state.ProxyV2))}},
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if !inOwnNetwork(t) {
				return
			}
			const clients = 24
			far, vip := newMachine(t), netip.MustParseAddr(tt.vip)
			ip(t, "addr add fd00:99::1/64 dev cable nodad")
			ip(t, "addr add "+tt.vip+tt.bits+" dev cable"+tt.flags)
			var server flowServer
			var callers []caller
			far.in(func() {
				ip(t, "addr add fd00:99::2/64 dev far nodad")
				server = newFlowServer(t, tt.server)
				for range clients {
					callers = append(callers, newCaller(t, on(vip, "53")))
				}
			})
			server.awaitRouteTo(t, vip)
			node := newFlowNode(t, vip, 2, tt.server, tt.ops...)
			node.SetMode(Serving)
			var replies []string
			for _, c := range callers {
				c.say("hello")
				replies = append(replies, c.hear(hangs))
			}
			node.await(clients, 0)
			node.BeginMove()
			for _, f := range node.Flows() {
				if f.Remote.IsValid() || slices.ContainsFunc(replies, func(r string) bool { return strings.HasPrefix(r, f.Local.String()+" ") }) {
					t.Errorf("%v would be forwarded to the former holder", f)
				}
			}

			for _, loops := range []int{3, 2} {
				node.SetMode(Draining)
				records, logged := node.records()
				if got := fmt.Sprint(len(records), node.Mirrored(), node.ConnsLeft(), logged); got != fmt.Sprint(clients, clients, 0, 0) {
					t.Fatalf("published, mirrored, left and logged after the move = %s", got)
				}
				node.stop()
				ip(t, "addr del "+tt.vip+tt.bits+" dev cable")
				node = newFlowNode(t, vip, loops, tt.server, tt.ops...)
				must(t, node.MirrorAll(records))
				node.Inherit()
				node.Inherit()
				node.SetMode(Serving)
				ip(t, "addr add "+tt.vip+tt.bits+" dev cable"+tt.flags)
				server.awaitRouteTo(t, vip)
				for i, c := range callers {
					source, _, _ := strings.Cut(replies[i], " ")
					if from := netip.MustParseAddrPort(source); i%2 == 0 && from.Addr() == vip {
						server.WriteToUDPAddrPort([]byte("unasked"), from)
						if got := c.hear(hangs); got != "unasked" {
							t.Errorf("got %q, want what the server has sent first", got)
						}
					}
					c.ask("hello", replies[i])
					c.ask("hello", replies[i])
				}
				node.await(clients, 0)
				if st := node.SurvivalStats(""); st.Inherited != clients || node.Stats("").Accepted != 0 {
					t.Errorf("%d flows inherited and %d new, want %d and none", st.Inherited, node.Stats("").Accepted, clients)
				}
			}

			node.set(state.OptIdle, state.Int(1))
			node.await(0, clients)
			node.spotless()
			if node.engine.sharedPorts.InUse() || node.engine.flowOffers.count.Load() != 0 {
				t.Error("ports or offers are left")
			}
		})
	}
}

func TestFlowsThatCannotSurviveAreCounted(t *testing.T) {
	if !inOwnNetwork(t) {
		return
	}
	newFlowServer(t, "127.0.0.1:5300") // on this machine, so it sees no virtual address
	node := newFlowNode(t, local4, 1, "127.0.0.1:5300")
	node.SetMode(Serving)
	c := newCaller(t, on(local4, "53"))
	c.say("hello")
	c.hear(hangs)
	eventually(t, "the reason", func() bool { return node.SurvivalStats("").Unprotected["not_virtual"] == 1 })
	if records, _ := node.records(); len(records) != 0 || len(node.Flows()) != 1 {
		t.Errorf("published %v and listed %v, want the flow drained instead", records, node.Flows())
	}
}

// A flow keeps its PROXY header, and its place behind another proxy, when a new process takes over.
func TestAdoptedFlowsKeepTheirPROXYHeader(t *testing.T) {
	needNativeSockets(t)
	var mu sync.Mutex
	var got []string
	s := newUDP(t, Options{}, 0, datagrams(t, loopback, func(text string) []string {
		mu.Lock()
		defer mu.Unlock()
		got = append(got, text)
		return []string{"ok"}
	}))
	s.apply(trust("127.0.0.1")...)
	s.set(state.OptProxyOut, state.Int(int(state.ProxyV2)))
	const header = "\r\n\r\n\x00\r\nQUIT\n\x21\x12\x00\x0c\xc0\x00\x02\x07\xc0\x00\x02\x01\x30\x39\x00\x35"
	c := s.call()
	c.ask(header+"hello", "ok")
	flows, sockets, err := s.Pause()
	if err != nil {
		t.Fatal(err)
	}
	dup, err := unix.Dup(sockets[0])
	must(t, err)
	s.CloseConnection("", 0)
	must(t, s.AdoptFlows(flows, []int{dup}))
	s.Resume()
	c.ask(header+"hello", "ok")
	mu.Lock()
	defer mu.Unlock()
	if accepted := s.Stats("").Accepted; got[1] != header+"hello" || accepted != 1 {
		t.Errorf("the server got %q on flow %d, want the header on the first", got[1], accepted)
	}
}

func FuzzParseSurvivingFlow(f *testing.F) {
	flow := inet.Flow{Local: netip.MustParseAddrPort("10.0.0.1:40000"), Remote: netip.MustParseAddrPort("10.0.0.2:53"), UDP: true}
	value, _ := json.Marshal(survivingFlow{Listener: "udp 10.0.0.1:53", Sender: []byte{2, 0}})
	f.Add(flow.Key(), value)
	f.Add("", []byte("null"))
	f.Fuzz(func(t *testing.T, key string, value []byte) {
		key = recordKey(kindFlow, inet.Flow{})[:1] + key
		if server, _, ok := parseSurvivingFlow(SurvivalRecord{key, value}); ok && (recordKey(kindFlow, server) != key || !server.UDP) {
			t.Errorf("%q is read as %v", key, server)
		}
	})
}

// awaitRouteTo waits until the server's datagrams reach a new address of this machine. The kernel
// sets an IPv6 address up in the background, even without duplicate address detection.
func (s flowServer) awaitRouteTo(t *testing.T, addr netip.Addr) {
	t.Helper()
	c, err := net.ListenUDP("udp", nil)
	must(t, err)
	defer c.Close()
	to := netip.AddrPortFrom(addr, c.LocalAddr().(*net.UDPAddr).AddrPort().Port())
	eventually(t, "a datagram at "+addr.String(), func() bool {
		s.WriteToUDPAddrPort([]byte("?"), to)
		c.SetReadDeadline(time.Now().Add(50 * time.Millisecond))
		_, err := c.Read(make([]byte, 1))
		return err == nil
	})
}

func TestFlowOfAClientOnANodeIsNotPublished(t *testing.T) {
	needNativeSockets(t)
	if !inOwnNetwork(t) {
		return
	}
	newFlowServer(t, "127.0.0.3:9000")
	n := newFlowNode(t, local4, 1, "127.0.0.3:9000", state.Set{Option: state.OptSource, Value: state.Text(local4.String())})
	n.SetMode(Serving)
	c, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(local4, 53)))
	must(t, err)
	defer c.Close()
	n.SetOnNodes(map[netip.Addr]bool{c.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap(): true})
	c.Write([]byte("hello"))
	eventually(t, reasonOnNode, func() bool { return n.SurvivalStats("").Unprotected[reasonOnNode] == 1 })
}
