package proxy

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"io"
	"maps"
	"math"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink" //nolint:depguard // attaches the programs in place of vip, which proxy does not know
	"golang.org/x/sys/unix"

	"pen/internal/base/inet"
	"pen/proxy/internal/certs/certtest"
	"pen/proxy/kernelpath"
	"pen/state"
)

// survivalLab has clients and servers on another machine, and the nodes of a cluster on this one.
// The nodes share the virtual address and its interface, but only the holder's programs are
// attached. Each listens on a port of its own.
type survivalLab struct {
	t      *testing.T
	far    *machine
	server string
}

var survivalVIP = netip.MustParseAddr("10.99.0.100")

// inSurvivalLab runs a test in a network of its own.
func inSurvivalLab(t *testing.T, serve func(duplex), test func(*survivalLab)) {
	needNativeSockets(t)
	if !inOwnNetwork(t) {
		return
	}
	checkLeaks(t)
	lab := &survivalLab{t: t, far: newMachine(t)}
	ip(t, "addr add "+survivalVIP.String()+"/32 dev cable")
	lab.far.in(func() {
		ip(t, "link set lo up")
		lab.server = startServer(t, machineAddress+":0", func(c duplex) { serve(withoutKeepalive(c)) })
	})
	test(lab)
}

// survivor is a node of a survivalLab.
type survivor struct {
	*testProxy
	lab  *survivalLab
	path *kernelpath.Path

	tableMu   sync.Mutex // guards the rest
	table     map[string][]byte
	forgotten []inet.Flow
	logged    []AccessRecord
}

// node starts a standby.
func (lab *survivalLab) node() *survivor {
	t := lab.t
	path, err := kernelpath.Load(1024)
	if err != nil && os.Getenv("PEN_CI") != "1" {
		t.Skip("needs the kernel path: ", err)
	}
	must(t, err)
	t.Cleanup(func() { path.Close() })
	n := &survivor{lab: lab, path: path, table: map[string][]byte{}}
	n.testProxy = newUnstartedProxy(t, Options{Loops: 2, Standby: true, silence: time.Second, Virtual: []netip.Addr{survivalVIP}, Survival: &Survival{
		Publish:     func(key string, value []byte) { n.locked(func() { n.table[key] = value }) },
		Withdraw:    func(key string) { n.locked(func() { delete(n.table, key) }) },
		ForgetFlows: func(flows []inet.Flow) { n.locked(func() { n.forgotten = append(n.forgotten, flows...) }) },
		AdmitFlows:  func(_, _ []inet.Flow) {},
	}}, 0, lab.server)
	n.SetKernelPath(path)
	n.SetHooks(Hooks{OnClose: func(r *AccessRecord) { n.locked(func() { n.logged = append(n.logged, *r) }) }})
	n.listen(survivalVIP.String() + ":0")
	n.apply(state.SetLevel{Level: state.NewestLevel}, state.Set{Option: state.OptSurvive, Value: state.Bool(true)})
	n.start()
	<-n.Serving()
	return n
}

func (lab *survivalLab) holder() *survivor {
	n := lab.node()
	n.hold()
	return n
}

func (n *survivor) locked(f func()) {
	n.tableMu.Lock()
	defer n.tableMu.Unlock()
	f()
}

// hold makes n the holder.
func (n *survivor) hold() {
	link, err := netlink.LinkByName("cable")
	must(n.t, err)
	index := link.Attrs().Index
	must(n.t, netlink.QdiscReplace(&netlink.GenericQdisc{
		LinkIndex: index, Handle: netlink.MakeHandle(0xffff, 0), Parent: netlink.HANDLE_CLSACT, QdiscType: "clsact",
	}))
	n.path.SetInterfaces(map[netip.Addr]int{survivalVIP: index})
	ingress, egress := n.path.Programs()
	for parent, fd := range map[uint32]int{netlink.HANDLE_MIN_INGRESS: ingress, netlink.HANDLE_MIN_EGRESS: egress} {
		must(n.t, netlink.FilterReplace(&netlink.BpfFilter{
			LinkIndex: index, Parent: parent, Handle: 1, Priority: 1, Protocol: unix.ETH_P_ALL,
			Fd: fd, Name: "pen", DirectAction: true,
		}))
	}
	n.Inherit()
	n.path.SetDeadline(math.MaxInt64)
	n.SetMode(Serving)
}

// records returns what n has published of a kind.
func (n *survivor) records(kinds ...recordKind) (all []SurvivalRecord) {
	n.locked(func() {
		for key, value := range n.table {
			if slices.Contains(kinds, kindOf(key)) {
				all = append(all, SurvivalRecord{key, value})
			}
		}
	})
	return all
}

// handTo makes next the holder, with n's table.
func (n *survivor) handTo(next *survivor) *survivor {
	must(n.t, next.MirrorAll(n.records(kindPromoted, kindUnprotected)))
	n.path.SetDeadline(0)
	n.SetMode(Standby)
	n.listen(loopback) // a standby's listener would drop what the holder's kernel resets
	n.locked(func() { clear(n.table) })
	next.hold()
	return next
}

// client connects from the other machine.
func (n *survivor) client() (c duplex) {
	n.lab.far.in(func() { c = dial(n.t, n.Address("")) })
	return withoutKeepalive(c)
}

// withoutKeepalive keeps a peer's own probes from making up for the node's.
func withoutKeepalive(c duplex) duplex {
	c.(*net.TCPConn).SetKeepAlive(false)
	return c
}

// promoted returns a new connection to an echo server, which has been promoted for its size.
func (n *survivor) promoted() duplex {
	n.t.Helper()
	before := n.SurvivalStats("").Promoted
	c := n.client()
	echoBytes(n.t, c, promoteBytes/2)
	eventually(n.t, "a promotion", func() bool { return n.SurvivalStats("").Promoted > before })
	return c
}

// ended waits for the only record of the access log, and for the connection's resources.
func (n *survivor) ended(want Cause) (r AccessRecord) {
	n.t.Helper()
	var all []AccessRecord
	eventually(n.t, "a record in the access log", func() bool {
		n.locked(func() { all = n.logged })
		return len(all) > 0 && n.Stats("").Used == 0
	})
	if len(all) != 1 || all[0].Cause != want {
		n.t.Fatalf("access log = %+v, want one record with cause %v", all, want)
	}
	if conns, files, records := n.Servers("")[0].Conns, n.engine.conns.Load(), n.records(kindPromoted); conns != 0 || files != 0 || len(records) > 0 {
		n.t.Errorf("left: %d at the server, %d in the engine, %d records", conns, files, len(records))
	}
	return all[0]
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func echoBytes(t testing.TB, c net.Conn, n int) {
	t.Helper()
	sent, got := make([]byte, n), make([]byte, n)
	rand.Read(sent)
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { c.Write(sent) })
	if _, err := io.ReadFull(c, got); err != nil || !bytes.Equal(got, sent) {
		t.Fatalf("echo of %d bytes: %v, equal: %v", n, err, bytes.Equal(got, sent))
	}
}

func awaitReset(t testing.TB, c net.Conn) {
	t.Helper()
	if _, err := c.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
		t.Fatalf("read: %v, want a reset", err)
	}
}

// echoAndReport is an echo server that reports how each connection has ended.
func echoAndReport(ends chan<- error) func(duplex) {
	return func(c duplex) {
		n, err := io.Copy(struct{ io.Writer }{c}, struct{ io.Reader }{c})
		if n > 0 { // not a health check
			ends <- err
		}
	}
}

// onBothNodes runs a test of a promoted connection on the node that promoted it, and on one that
// has inherited it and has seen none of its packets.
func onBothNodes(t *testing.T, serve func(duplex), test func(t *testing.T, n *survivor, c duplex)) {
	for _, name := range []string{"promoter", "heir"} {
		t.Run(name, func(t *testing.T) {
			inSurvivalLab(t, serve, func(lab *survivalLab) {
				n := lab.holder()
				c := n.promoted()
				time.Sleep(10 * time.Millisecond) // so that the timestamps in the record are out of date too
				echoBytes(t, c, 1000)
				if name == "heir" {
					n = n.handTo(lab.node())
				}
				test(t, n, c)
			})
		})
	}
}

func TestPromotedConnectionIsListedCountedAndLogged(t *testing.T) {
	t.Parallel()
	onBothNodes(t, echo, func(t *testing.T, n *survivor, c duplex) {
		counted := uint64(500) // one segment, as an heir would count the retransmissions of a burst
		if n.SurvivalStats("").Promoted > 0 {
			counted += promoteBytes/2 + 1000
		}
		echoBytes(t, c, 500)
		if conns := n.Connections(""); len(conns) != 1 || !conns[0].Promoted || conns[0].State != StateConnected || conns[0].Server != 0 ||
			conns[0].ClientAddr().String() != machineAddress || conns[0].DownFD != -1 {
			t.Errorf("connections = %+v, want a promoted one", conns)
		}
		eventually(t, "the server's counters have what passed this node", func() bool {
			v := n.Servers("")[0]
			return v.Conns == 1 && v.Sent == counted && v.Received == counted
		})
		if st := n.SurvivalStats(""); st.Protected != 1 || len(st.Unprotected) > 0 || st.Promoted+st.Inherited != 1 || n.ConnsLeft() != 0 {
			t.Errorf("statistics = %+v, %d left", st, n.ConnsLeft())
		}
		echoBytes(t, c, 1<<20)
		c.CloseWrite()
		if rest := all(t, c); rest != "" {
			t.Errorf("got %q after the end", rest)
		}
		const want = promoteBytes/2 + 1000 + 500 + 1<<20
		if r := n.ended(ClientClosed); r.Received != want || r.Sent != want || r.Client.String() != c.LocalAddr().String() ||
			r.Backend.String() != n.lab.server || r.Connect == 0 || r.First == 0 {
			t.Errorf("record = %+v, want %d bytes each way", r, want)
		}
		eventually(t, "the kernel's entry and the source port are free", func() bool { return n.path.Len() == 0 && !n.engine.sharedPorts.InUse() })
	})
}

func TestPromotedConnectionIsEndedForBothPeers(t *testing.T) {
	t.Parallel()
	for why, end := range map[Cause]func(*survivor){
		ClosedByOperator: func(n *survivor) { n.CloseServer("", 0) },
		Banned:           func(n *survivor) { n.apply(banOps("0.0.0.0/0", state.Forever)...) },
		Idle:             func(n *survivor) { n.set(state.OptIdle, state.Int(1)) },
		ShutDown:         (*survivor).ResetPromoted,
		ServerDown: func(n *survivor) {
			n.set(state.OptOnDown, state.Int(int(state.OnDownReset)))
			n.server(1, startServer(n.t, survivalVIP.String()+":9", echo), nil) // only this one has the checked port
			n.checked("tcp", state.Set{Option: state.OptHealthPort, Value: state.Int(9)})
		},
	} {
		t.Run(why.String(), func(t *testing.T) {
			t.Parallel()
			ends := make(chan error, 1)
			onBothNodes(t, echoAndReport(ends), func(t *testing.T, n *survivor, c duplex) {
				end(n)
				awaitReset(t, c)
				if err := <-ends; !errors.Is(err, syscall.ECONNRESET) {
					t.Errorf("the server got %v, want a reset", err)
				}
				n.ended(why)
				if got := n.Stats("").IdledOut; (got == 1) != (why == Idle) {
					t.Errorf("got %d connections counted as cut off by idle_timeout", got)
				}
			})
		})
	}
}

func TestPromotedConnectionIsEndedByAPeer(t *testing.T) {
	t.Parallel()
	// The server ends the connection when it gets a single byte.
	serve := func(c duplex) {
		for buf := make([]byte, 1<<16); ; {
			n, err := c.Read(buf)
			if err != nil || n == 1 && buf[0] == 'c' {
				return
			}
			if n == 1 && buf[0] == 'r' {
				c.(*net.TCPConn).SetLinger(0)
				return
			}
			c.Write(buf[:n])
		}
	}
	for why, end := range map[Cause]func(duplex){
		ServerClosed: func(c duplex) { io.WriteString(c, "c"); io.ReadAll(c) },
		ServerReset:  func(c duplex) { io.WriteString(c, "r"); io.ReadAll(c) },
		ClientReset:  func(c duplex) { c.(*net.TCPConn).SetLinger(0) },
	} {
		t.Run(why.String(), func(t *testing.T) {
			t.Parallel()
			onBothNodes(t, serve, func(t *testing.T, n *survivor, c duplex) {
				exchange(t, c, "hello")
				end(c)
				c.Close()
				n.ended(why)
			})
		})
	}
}

func TestPromotedConnectionCountsTowardsLimits(t *testing.T) {
	t.Parallel()
	onBothNodes(t, echo, func(t *testing.T, n *survivor, c duplex) {
		refusedFor := func(want Cause) {
			t.Helper()
			var second net.Conn
			n.lab.far.in(func() { second, _ = net.Dial("tcp", n.Address("")) }) // a reset may come first
			if second != nil {
				defer second.Close()
			}
			var got []AccessRecord
			eventually(t, "a refusal", func() bool {
				n.locked(func() { got, n.logged = n.logged, nil })
				return len(got) > 0
			})
			if got[0].Cause != want {
				t.Errorf("refused for %v, want %v", got[0].Cause, want)
			}
		}
		n.server(0, n.lab.server, func(op *state.SetServer) {
			op.Fields |= state.FieldSoft | state.FieldHard
			op.Server.Soft, op.Server.Hard = 1, 1
		})
		refusedFor(ServersFull)
		n.set(state.OptClientConnMax, state.Int(1))
		refusedFor(ClientConnMax)
		c.Close()
		n.ended(ClientClosed)
		exchange(t, n.client(), "now there is room")
	})
}

func TestTrafficKeepsAPromotedConnectionFromIdling(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for seconds")
	}
	t.Parallel()
	onBothNodes(t, echo, func(t *testing.T, n *survivor, c duplex) {
		n.set(state.OptIdle, state.Int(2))
		for until := time.Now().Add(2500 * time.Millisecond); time.Now().Before(until); time.Sleep(20 * time.Millisecond) {
			exchange(t, c, "busy")
		}
	})
}

// The client vanishes, and so does the server: they are on one machine.
func TestPeersAreProbedUntilTheyAreGone(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for probes")
	}
	t.Parallel()
	for _, why := range []Cause{ClientReset, ServerUnreachable} {
		for _, node := range []string{"promoter", "heir"} {
			t.Run(why.String()+"_"+node, func(t *testing.T) {
				inSurvivalLab(t, echo, func(lab *survivalLab) {
					if why == ClientReset {
						defaultKeepalive = net.KeepAliveConfig{Idle: time.Second, Interval: time.Second, Count: 3}
					}
					n := lab.holder()
					c := n.promoted()
					time.Sleep(10 * time.Millisecond)
					echoBytes(t, c, 1000)
					if node == "heir" {
						n = n.handTo(lab.node())
					}
					if why == ServerUnreachable {
						var control string
						lab.far.in(func() {
							ip(t, "addr add 10.99.0.3/25 dev far") // in its own subnet, to outlast the first address
							control = startServer(t, "10.99.0.3:0", echo)
						})
						n.server(1, control, nil)
						n.checked("tcp", state.Set{Option: state.OptHealthTimeout, Value: state.Int(200)})
					} else {
						time.Sleep(6 * time.Second)
						exchange(t, c, "probes that are answered do no harm")
					}
					lab.far.in(func() { ip(t, "addr del "+machineAddress+"/24 dev far") })
					n.ended(why)
				})
			})
		}
	}
}

func TestKeepaliveOfAPromotedConnectionFollowsTheSystem(t *testing.T) {
	t.Parallel()
	onBothNodes(t, echo, func(t *testing.T, n *survivor, _ duplex) {
		for _, name := range []string{"time", "intvl", "probes"} {
			must(t, os.WriteFile("/proc/sys/net/ipv4/tcp_keepalive_"+name, []byte("1"), 0))
		}
		n.set(state.OptKeepalive, state.Bool(true))
		n.lab.far.in(func() { ip(t, "addr flush dev far") })
		n.ended(ServerReset)
	})
}

// No socket has that port, so the kernel would hand it out.
func TestSourcePortOfAPromotedConnectionIsNotUsedAgain(t *testing.T) {
	t.Parallel()
	ports := make(chan int, 8)
	serve := func(c duplex) {
		if from := c.RemoteAddr().(*net.TCPAddr); from.IP.Equal(survivalVIP.AsSlice()) {
			ports <- from.Port
		}
		echo(c)
	}
	onBothNodes(t, serve, func(t *testing.T, n *survivor, c duplex) {
		held := <-ports
		fewPorts(t, strconv.Itoa(held)+" "+strconv.Itoa(held+1))
		n.engine.localPorts.Current(time.Now().Add(time.Hour)) // reads the range again
		for range 4 {                                          // each choice between the two is a new one
			other := n.client()
			exchange(t, other, "from the other port")
			if got := <-ports; got != held+1 {
				t.Fatalf("source port %d, want %d", got, held+1)
			}
			other.(*net.TCPConn).SetLinger(0)
			other.Close()
			n.holds("", 1)
		}
		exchange(t, c, "undisturbed")
	})
}

func TestHeirFindsAConnectionThatEndedDuringTheTakeover(t *testing.T) {
	inSurvivalLab(t, echo, func(lab *survivalLab) {
		first, heir := lab.holder(), lab.node()
		c := first.promoted()
		must(t, heir.MirrorAll(first.records(kindPromoted)))
		c.(*net.TCPConn).SetLinger(0)
		c.Close()
		first.ended(ClientReset)
		heir.hold()
		eventually(t, "the slot is free", func() bool { return heir.SurvivalStats("").Inherited == 1 && heir.Stats("").Used == 0 })
	})
}

func TestConnectionReturnsToItsFirstNode(t *testing.T) {
	inSurvivalLab(t, echo, func(lab *survivalLab) {
		first, second := lab.holder(), lab.node()
		c := first.promoted()
		echoBytes(t, c, 1000)
		first.SetMode(Draining)
		if first.Mirrored() != 1 || first.Stats("").Used != 0 || len(first.records(kindPromoted)) != 1 || len(first.forgotten) != 2 {
			t.Errorf("while draining: %d mirrored, %+v, conntrack entries %v", first.Mirrored(), first.Stats(""), first.forgotten)
		}
		first.handTo(second)
		echoBytes(t, c, 8<<20)
		second.handTo(first)
		echoBytes(t, c, 500)
		c.Close()
		if r, want := first.ended(ClientClosed), uint64(promoteBytes/2+1000+8<<20+500); r.Sent != want || len(second.logged) > 0 {
			t.Errorf("record = %+v, want %d bytes; the second node has logged %v", r, want, second.logged)
		}
		if got, want := first.Servers("")[0].Sent, uint64(promoteBytes/2+1000+500); got != want {
			t.Errorf("the first node has counted %d bytes, want %d", got, want)
		}
		must(t, second.MirrorAll(nil))
		if second.Mirrored() != 0 || second.path.Len() != 0 || second.engine.sharedPorts.InUse() {
			t.Errorf("the second node still has %d records, %d in the kernel", second.Mirrored(), second.path.Len())
		}
	})
}

func TestInheritingBeyondTheConfiguration(t *testing.T) {
	inSurvivalLab(t, echo, func(lab *survivalLab) {
		first, heir := lab.holder(), lab.node()
		conns := []duplex{first.promoted(), first.promoted(), first.promoted()}
		heir.leave(2)
		heir.server(0, machineAddress+":9", nil)
		first.handTo(heir)
		for _, c := range conns {
			exchange(t, c, "its server was replaced, and conn_max is too low")
		}
		if st := heir.Stats(""); st.Used != 3 || !st.Full || heir.Servers("")[0].Conns != 0 {
			t.Errorf("got %+v, and %+v", st, heir.Servers(""))
		}
	})
}

func TestHeirResetsTheConnectionsOfARemovedService(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for seconds")
	}
	inSurvivalLab(t, echo, func(lab *survivalLab) {
		first, heir := lab.holder(), lab.node()
		c := first.promoted()
		must(t, heir.Configure(&state.View{}))
		first.handTo(heir)
		awaitReset(t, c)
		eventually(t, "it has left the kernel", func() bool { return heir.path.Len() == 0 })
	})
}

func TestMirrorRefusesMalformedRecordsAndKeepsTheRest(t *testing.T) {
	inSurvivalLab(t, echo, func(lab *survivalLab) {
		n, record := lab.node(), samplePromotedRecord(t, 0)
		good := SurvivalRecord{record.key(), record.encode()}
		for _, bad := range []SurvivalRecord{{good.Key + "x", good.Value}, {good.Key + "x", good.Value[:9]}} {
			if err := n.MirrorAll([]SurvivalRecord{bad, good, {Key: "\xffa later kind"}}); err == nil || n.Mirrored() != 1 || n.path.Len() != 1 {
				t.Errorf("got %v, %d mirrored, %d in the kernel; want an error and one record", err, n.Mirrored(), n.path.Len())
			}
		}
		if err := n.Mirror(nil, []string{good.Key}); err != nil || n.Mirrored() != 0 || n.path.Len() != 0 {
			t.Errorf("after the deletion: %v, %d mirrored, %d in the kernel", err, n.Mirrored(), n.path.Len())
		}
	})
}

func TestEvictionOfPromotedConnections(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for probes")
	}
	inSurvivalLab(t, echo, func(lab *survivalLab) {
		n := lab.holder()
		const vanishing = "10.99.0.3"
		var gone net.Conn
		lab.far.in(func() {
			ip(t, "addr add "+vanishing+"/24 dev far")
			var err error
			if gone, err = (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(vanishing)}}).Dial("tcp", n.Address("")); err != nil {
				t.Error(err)
			}
		})
		defer gone.Close()
		echoBytes(t, gone, promoteBytes)
		eventually(t, "a promotion", func() bool { return n.SurvivalStats("").Protected == 1 })
		alive := n.promoted()
		n.leave(2)
		n.set(state.OptRoundRobin, state.Bool(true))
		lab.far.in(func() { ip(t, "addr del "+vanishing+"/24 dev far") })
		exchange(t, n.client(), "waits for a slot")
		exchange(t, alive, "idle, but there")
		n.locked(func() {
			if len(n.logged) != 1 || n.logged[0].Cause != Evicted || n.logged[0].Client.Addr().String() != vanishing {
				t.Errorf("access log = %+v, want the eviction of %s", n.logged, vanishing)
			}
		})
	})
}

func TestClientWithSmallSegmentsIsPromoted(t *testing.T) {
	inSurvivalLab(t, echo, func(lab *survivalLab) {
		n := lab.holder()
		var c net.Conn
		lab.far.in(func() {
			var err error
			c, err = (&net.Dialer{Control: func(_, _ string, raw syscall.RawConn) error {
				return raw.Control(func(fd uintptr) { unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_MAXSEG, 1200) })
			}}).Dial("tcp", n.Address(""))
			if err != nil {
				t.Error(err)
			}
		})
		defer c.Close()
		echoBytes(t, c, promoteBytes)
		eventually(t, "a promotion", func() bool { return n.SurvivalStats("").Protected == 1 })
		echoBytes(t, c, 1<<20)
	})
}

func TestWhatIsPromotedAndWhatIsNot(t *testing.T) {
	t.Parallel()
	waits := func(c duplex) { io.Copy(struct{ io.Writer }{c}, c); time.Sleep(2 * promoteAge) }
	for reason, prepare := range map[string]func(*survivor) duplex{
		"": (*survivor).client,
		reasonMoving: func(n *survivor) duplex {
			n.PausePromotion(true)
			return n.client()
		},
		reasonObserved: func(n *survivor) duplex {
			n.SetHooks(Hooks{OnRequest: func(*Request) {}})
			return n.client()
		},
		kernelpath.HalfClosed.String(): func(n *survivor) duplex {
			c := n.client()
			c.CloseWrite()
			return nil
		},
		kernelpath.NotVirtual.String(): func(n *survivor) duplex {
			n.server(0, startServer(n.t, n.t.TempDir()+"/socket", echo), nil)
			return n.client()
		},
	} {
		t.Run("reason_"+reason, func(t *testing.T) {
			inSurvivalLab(t, waits, func(lab *survivalLab) {
				n := lab.holder()
				c := prepare(n)
				eventually(t, "the verdict", func() bool {
					st := n.SurvivalStats("")
					return reason == "" && st.Protected == 1 || maps.Equal(st.Unprotected, map[string]int{reason: 1}) || st.Refused[reason] == 1
				})
				if c != nil {
					echoBytes(t, c, 1<<20)
				}
				if reason == reasonMoving || reason == reasonObserved {
					n.PausePromotion(false)
					n.SetHooks(Hooks{})
					eventually(t, "a later promotion", func() bool { return n.SurvivalStats("").Protected == 1 })
					exchange(t, c, "still there")
				}
			})
		})
	}
}

func TestPromotionWithAProxyHeaderAndASlowReader(t *testing.T) {
	download := make([]byte, 6<<20)
	rand.Read(download)
	header := make(chan string, 1)
	inSurvivalLab(t, func(c duplex) {
		buf := make([]byte, 200)
		n, _ := c.Read(buf)
		header <- string(buf[:n])
		c.Write(download)
		c.Read(buf)
	}, func(lab *survivalLab) {
		n := lab.holder()
		n.set(state.OptProxyOut, state.Int(1))
		c := n.client()
		got := make([]byte, len(download))
		for at := 0; at < len(got); at += 32 << 10 {
			if n.SurvivalStats("").Protected == 0 {
				time.Sleep(2 * time.Millisecond)
			}
			_, err := io.ReadFull(c, got[at:][:32<<10])
			must(t, err)
		}
		port := strconv.Itoa(c.LocalAddr().(*net.TCPAddr).Port)
		if line := <-header; !bytes.Equal(got, download) || !strings.HasPrefix(line, "PROXY TCP4 "+machineAddress+" 10.99.0.100 "+port) {
			t.Errorf("header %q, intact: %v", line, bytes.Equal(got, download))
		}
		eventually(t, "a promotion", func() bool { return n.SurvivalStats("").Protected == 1 })
		c.Close()
		if r := n.ended(ClientClosed); r.Sent != uint64(len(download)) || r.Received != 0 {
			t.Errorf("record = %+v", r)
		}
	})
}

func TestIdlePeersOfALostConnectionAreReset(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for two sweeps")
	}
	ends := make(chan error, 1)
	inSurvivalLab(t, echoAndReport(ends), func(lab *survivalLab) {
		first, heir := lab.holder(), lab.node()
		first.SetHooks(Hooks{OnRequest: func(*Request) {}}) // keeps it from being promoted
		c := first.client()
		exchange(t, c, "hello")
		eventually(t, "both sockets are published", func() bool { return len(first.records(kindUnprotected)) == 2 })
		first.engine.onAllLoops(func(l *loop) { // the power fails: closing sends nothing
			l.conns.all(func(c *conn) {
				for _, h := range c.half {
					unix.SetsockoptInt(int(h.fd), unix.IPPROTO_TCP, unix.TCP_REPAIR, 1)
				}
			})
		})
		brief := lab.node() // it inherits, and fails before it can send
		must(t, brief.MirrorAll(first.records(kindUnprotected)))
		first.SetMode(Standby)
		first.listen(loopback)
		brief.Inherit()
		brief.handTo(heir)
		awaitReset(t, c)
		if err := <-ends; !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("the server got %v, want a reset", err)
		}
		eventually(t, "the sockets are withdrawn", func() bool { return len(heir.records(kindUnprotected)) == 0 })
	})
}

func TestPromotionBehindAProxyAndARoute(t *testing.T) {
	root := certtest.NewAuthority(t, "root", nil)
	cfg := &tls.Config{Certificates: []tls.Certificate{root.Issue("a.test").Pair()}}
	inSurvivalLab(t, func(c duplex) { echoTLS(tls.Server(c, cfg)) }, func(lab *survivalLab) {
		first, heir := lab.node(), lab.node()
		for _, n := range []*survivor{first, heir} {
			n.route("a.test", "a", lab.server)
			n.apply(append(trust(machineAddress), state.Set{Service: "a", Option: state.OptSurvive, Value: state.Bool(true)})...)
		}
		first.hold()
		raw := first.client()
		io.WriteString(raw, "PROXY TCP4 192.0.2.7 192.0.2.1 4711 443\r\n")
		c := tls.Client(raw, &tls.Config{RootCAs: root.Pool(), ServerName: "a.test"})
		echoBytes(t, c, promoteBytes)
		eventually(t, "a promotion", func() bool { return first.SurvivalStats("a").Protected == 1 })
		first.handTo(heir).holds("a", 1)
		echoBytes(t, c, promoteBytes)
		raw.Close()
		heir.holds("a", 0)
		if r := heir.ended(ClientClosed); r.Service != "a" || r.Client.String() != "192.0.2.7:4711" {
			t.Errorf("record = %+v, want the service of the route and the client of the header", r)
		}
	})
}

func TestPromotedConnectionWaitsForTheServersFirstByte(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for seconds")
	}
	speak := make(chan struct{})
	inSurvivalLab(t, func(c duplex) { <-speak; echo(c) }, func(lab *survivalLab) {
		n := lab.holder()
		c := n.client()
		eventually(t, "promoted, and unanswered", func() bool { return n.SurvivalStats("").Protected == 1 && n.Stats("").Unanswered == 1 })
		close(speak)
		exchange(t, c, "hello")
		eventually(t, "answered", func() bool { return n.Stats("").Unanswered == 0 })
	})
}

func TestSurviveIsTurnedOnForOpenConnections(t *testing.T) {
	inSurvivalLab(t, echo, func(lab *survivalLab) {
		n := lab.holder()
		n.set(state.OptSurvive, state.Bool(false))
		c := n.client()
		exchange(t, c, "from the node's own address")
		n.set(state.OptSurvive, state.Bool(true))
		echoBytes(t, c, promoteBytes)
		eventually(t, "a refusal", func() bool { return n.SurvivalStats("").Refused["not_virtual"] == 1 })
		if got := n.SurvivalStats("").Unprotected; !maps.Equal(got, map[string]int{"not_virtual": 1}) {
			t.Errorf("unprotected = %v", got)
		}
	})
}

// BenchmarkInherit measures what a takeover of 100,000 connections does before it serves.
func BenchmarkInherit(b *testing.B) {
	const conns = 100_000
	path, err := kernelpath.Load(conns) // never attached
	if err != nil {
		b.Skip("needs the kernel path: ", err)
	}
	b.Cleanup(func() { path.Close() })
	s := newTestProxy(b, Options{Loops: 2, Standby: true, Survival: &Survival{
		Publish: func(string, []byte) {}, Withdraw: func(string) {}, ForgetFlows: func([]inet.Flow) {},
		AdmitFlows: func(_, _ []inet.Flow) {},
	}}, "[2001:db8::9]:5432")
	s.SetKernelPath(path)
	<-s.Serving()
	records := make([]SurvivalRecord, conns)
	for i := range records {
		r := samplePromotedRecord(b, i)
		r.service, r.server = state.DefaultService, 0
		records[i] = SurvivalRecord{r.key(), r.encode()}
	}
	began := time.Now()
	must(b, s.MirrorAll(records))
	mirror := time.Since(began)
	for b.Loop() {
		s.Inherit()
		b.StopTimer()
		s.holds("", conns)
		began = time.Now()
		s.SetMode(Standby)
		b.ReportMetric(float64(time.Since(began).Milliseconds()), "ms/leave")
		b.StartTimer()
	}
	b.ReportMetric(float64(mirror.Milliseconds()), "ms/mirror")
}

func TestNothingIsPromotedThatAnotherNodeCouldNotInherit(t *testing.T) {
	inSurvivalLab(t, echo, func(lab *survivalLab) {
		n := lab.holder()
		refused := func(reason string) {
			echoBytes(t, n.client(), promoteBytes)
			eventually(t, reason, func() bool { return n.SurvivalStats("").Unprotected[reason] == 1 })
		}
		n.WithholdPromotion(true)
		refused(reasonNoKernelPath)
		n.WithholdPromotion(false)
		eventually(t, "the promotion", func() bool { return n.SurvivalStats("").Protected == 1 })

		n.set(state.OptSource, state.Text(survivalVIP.String()))
		n.SetOnNodes(map[netip.Addr]bool{netip.MustParseAddr(machineAddress): true})
		refused(reasonOnNode)
	})
}
