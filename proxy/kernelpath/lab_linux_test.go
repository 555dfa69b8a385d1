package kernelpath

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"pen/test/lib/poll"
	"pen/test/lib/tier"
)

// longWait bounds every wait. It is never reached in a test that passes.
const longWait = 60 * time.Second

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("%+v", err)
	}
}

func eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	poll.Until(t, longWait, ok, what, poll.Every(5*time.Millisecond))
}

// A machine is a network namespace, and a thread in it.
type machine struct {
	t     testing.TB
	tid   int
	calls chan func()
}

func newMachine(t testing.TB) *machine {
	t.Helper()
	m, started := &machine{t: t, calls: make(chan func())}, make(chan error)
	go func() {
		runtime.LockOSThread() // for good: the thread ends with this goroutine
		m.tid = unix.Gettid()
		started <- unix.Unshare(unix.CLONE_NEWNET)
		for f := range m.calls {
			f()
		}
	}()
	t.Cleanup(func() { close(m.calls) })
	tier.Need(t, <-started == nil, "root, for network namespaces")
	return m
}

func (m *machine) do(f func() error) {
	m.t.Helper()
	done := make(chan error)
	m.calls <- func() { done <- f() }
	must(m.t, <-done)
}

// run runs a command; for ip and tc, each further argument is a line of a batch.
func (m *machine) run(command string, batch ...string) {
	m.t.Helper()
	words := strings.Fields(command)
	_, err := exec.LookPath(words[0])
	tier.Need(m.t, err == nil, words[0])
	if len(batch) > 0 {
		words = append(words, "-batch", "-")
	}
	m.do(func() error {
		cmd := exec.Command(words[0], words[1:]...)
		cmd.Stdin = strings.NewReader(strings.Join(batch, "\n") + "\n")
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%s %q: %w: %s", command, batch, err, out)
		}
		return nil
	})
}

func (m *machine) sysctl(name, value string) {
	m.t.Helper()
	m.do(func() error { return os.WriteFile("/proc/sys/net/"+name, []byte(value), 0) })
}

// drop gives the machine a firewall against the arriving TCP segments that match.
func (m *machine) drop(match string) {
	m.t.Helper()
	m.run("nft add table inet fw; add chain inet fw in { type filter hook input priority 0; meta l4proto tcp " + match + " drop; }")
}

func (m *machine) ifindex(name string) (index int) {
	m.do(func() error {
		link, err := net.InterfaceByName(name)
		if err == nil {
			index = link.Index
		}
		return err
	})
	return index
}

const ingressHook, egressHook = 0xfffffff2, 0xfffffff3

// attach makes a program a clsact filter of an interface, in place of any other with that priority.
func (m *machine) attach(ifindex int, parent, priority uint32, program int) {
	const bpfFD, bpfFlags, directAction = 6, 8, 1 // linux/pkt_cls.h
	ne := binary.NativeEndian
	words := func(v ...uint32) []byte { b, _ := binary.Append(nil, ne, v); return b }
	attribute := func(kind uint16, value []byte) []byte {
		return append(ne.AppendUint16(ne.AppendUint16(nil, uint16(4+len(value))), kind), value...)
	}
	body := slices.Concat(words(0, uint32(ifindex), 1, parent, priority<<16|uint32(ne.Uint16([]byte{0, unix.ETH_P_ALL}))),
		attribute(unix.TCA_KIND, []byte("bpf\x00")),
		attribute(unix.TCA_OPTIONS, append(attribute(bpfFD, words(uint32(program))), attribute(bpfFlags, words(directAction))...)))
	request, _ := binary.Append(nil, ne, unix.NlMsghdr{
		Len: uint32(unix.NLMSG_HDRLEN + len(body)), Type: unix.RTM_NEWTFILTER,
		Flags: unix.NLM_F_REQUEST | unix.NLM_F_ACK | unix.NLM_F_CREATE | unix.NLM_F_REPLACE,
	})
	m.do(func() error {
		fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_ROUTE)
		if err != nil {
			return err
		}
		defer unix.Close(fd)
		if _, err := unix.Write(fd, append(request, body...)); err != nil {
			return err
		}
		reply := make([]byte, 1024)
		if _, err := unix.Read(fd, reply); err != nil {
			return err
		}
		if code := int32(ne.Uint32(reply[unix.NLMSG_HDRLEN:])); code != 0 {
			return fmt.Errorf("attach a filter: %w", syscall.Errno(-code))
		}
		return nil
	})
}

// A lab is a node between a distant client and a server:
//
//	client ── 10.8.0.0/24 ── router ── 10.9.0.0/24 ── front:node:back ── 10.7.0.0/24 ── server
//
// IPv6 has fd00:8::/64 and so on. The node does not forward IP packets.
type lab struct {
	t                            *testing.T
	client, router, node, server *machine
	path                         *Path
	ipv6                         [2]bool
	dialer                       net.Dialer // the client's
	skipSegmentSize              bool
	listeners                    [2]*net.TCPListener // for the client, and of the server
}

func newLab(t *testing.T, ipv6 bool) *lab {
	t.Parallel()
	l := &lab{t: t, client: newMachine(t), router: newMachine(t), node: newMachine(t), server: newMachine(t), ipv6: [2]bool{ipv6, ipv6}}
	for _, m := range []*machine{l.client, l.router, l.node, l.server} {
		m.sysctl("ipv6/conf/default/accept_dad", "0")
	}
	l.router.sysctl("ipv4/ip_forward", "1")
	l.router.sysctl("ipv6/conf/all/forwarding", "1")
	veth := func(name, peer string, m *machine) []string {
		return []string{fmt.Sprintf("link add %s type veth peer name %s netns %d", name, peer, m.tid)}
	}
	address := func(link string, network, host int) []string {
		return []string{
			fmt.Sprintf("address add 10.%d.0.%d/24 dev %s", network, host, link),
			fmt.Sprintf("address add fd00:%d::%d/64 dev %s nodad", network, host, link), "link set " + link + " up",
		}
	}
	via := func(network int) []string {
		return []string{fmt.Sprintf("route add default via 10.%d.0.1", network), fmt.Sprintf("route add default via fd00:%d::1", network)}
	}
	// The front is a VLAN if the kernel has them.
	front, routerFront := veth("front", "front", l.router), []string(nil)
	if _, err := os.Stat("/proc/net/vlan"); err == nil {
		routerFront = []string{"link set trunk up", "link add front link trunk type vlan id 7"}
		front = append(veth("trunk", "trunk", l.router), routerFront...)
	}
	l.node.run("ip", slices.Concat(front, veth("back", "eth0", l.server), []string{"link set lo up"},
		address("front", 9, 11), address("front", 9, 100), address("back", 7, 11), address("back", 7, 100), via(9))...)
	l.router.run("ip", slices.Concat(routerFront, veth("far", "eth0", l.client), address("front", 9, 1), address("far", 8, 1))...)
	l.client.run("ip", append(address("eth0", 8, 2), via(8)...)...)
	l.server.run("ip", address("eth0", 7, 21)...)
	l.node.run("tc", "qdisc add dev front clsact", "qdisc add dev back clsact")
	l.takeOver()
	return l
}

// load returns a Path with a lease, whose virtual addresses are on two interfaces.
func load(m *machine, capacity, front, back int) (p *Path) {
	m.t.Helper()
	m.do(func() (err error) { p, err = Load(capacity); return err })
	m.t.Cleanup(func() { p.Close() })
	p.SetInterfaces(map[netip.Addr]int{
		virtual(false, Client): front, virtual(true, Client): front, virtual(false, Server): back, virtual(true, Server): back,
	})
	renew(p)
	return p
}

func renew(p *Path) { p.SetDeadline(p.now() + p.clockOffset + time.Hour) }

// takeOver replaces the node's programs by new ones, which know only the records of the connections.
func (l *lab) takeOver(connections ...*Joined) {
	links := []int{l.node.ifindex("front"), l.node.ifindex("back")}
	l.path = load(l.node, 8, links[0], links[1])
	for _, j := range connections {
		record, _, err := ParseJoined(j.Append(nil))
		must(l.t, errors.Join(err, l.path.Install(&record)))
	}
	ingress, egress := l.path.Programs()
	for _, link := range links {
		l.node.attach(link, egressHook, 1, egress)
		l.node.attach(link, ingressHook, 1, ingress)
	}
}

// A relayed connection has the sockets of both peers, and the two of the node between them.
type relayed struct {
	*lab
	peers    [2]*net.TCPConn
	fds      [2]int
	buffered [2][]byte
	read     [2]uint64 // from each side
}

func (l *lab) listen(s Side) *net.TCPListener {
	if l.listeners[s] == nil {
		m, addr := l.node, virtual(l.ipv6[s], s)
		if s == Server {
			m, addr = l.server, netip.MustParseAddr(map[bool]string{false: "10.7.0.21", true: "fd00:7::21"}[l.ipv6[s]])
		}
		m.do(func() error {
			var config net.ListenConfig
			config.SetMultipathTCP(false)
			ln, err := config.Listen(l.t.Context(), "tcp", netip.AddrPortFrom(addr, 80).String())
			l.listeners[s], _ = ln.(*net.TCPListener)
			return err
		})
		l.t.Cleanup(func() { l.listeners[s].Close() })
	}
	return l.listeners[s]
}

// dial connects from m to the listener for s, and returns both ends.
func (l *lab) dial(m *machine, d net.Dialer, s Side) (dialed, accepted *net.TCPConn) {
	l.t.Helper()
	ln := l.listen(s)
	d.Timeout, d.KeepAlive = longWait, -1
	m.do(func() error {
		c, err := d.Dial("tcp", ln.Addr().String())
		dialed, _ = c.(*net.TCPConn)
		return err
	})
	accepted, err := ln.AcceptTCP()
	must(l.t, err)
	for _, c := range []*net.TCPConn{dialed, accepted} {
		c.SetDeadline(time.Now().Add(longWait))
		l.t.Cleanup(func() { c.Close() })
	}
	return dialed, accepted
}

func socketOption(level, option, value int) func(string, string, syscall.RawConn) error {
	return func(_, _ string, c syscall.RawConn) (err error) {
		c.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), level, option, value) })
		return err
	}
}

func duplicate(t testing.TB, c *net.TCPConn) (fd int) {
	raw, err := c.SyscallConn()
	must(t, err)
	raw.Control(func(old uintptr) { fd, err = unix.FcntlInt(old, unix.F_DUPFD_CLOEXEC, 0) })
	must(t, err)
	return fd
}

// detach takes the descriptor out of c.
func detach(t testing.TB, c *net.TCPConn) int {
	defer c.Close()
	return duplicate(t, c)
}

func (l *lab) connect() *relayed {
	l.t.Helper()
	c := &relayed{lab: l}
	client, accepted := l.dial(l.client, l.dialer, Client)
	c.fds[Client] = detach(l.t, accepted)
	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: virtual(l.ipv6[Server], Server).AsSlice()}}
	if !l.skipSegmentSize {
		d.Control = socketOption(unix.IPPROTO_TCP, unix.TCP_MAXSEG, SegmentSize(c.fds[Client]))
	}
	dialed, server := l.dial(l.node, d, Server)
	c.fds[Server], c.peers = detach(l.t, dialed), [2]*net.TCPConn{client, server}
	l.t.Cleanup(c.closeSockets)
	return c
}

func (c *relayed) closeSockets() {
	for s, fd := range c.fds {
		unix.Close(fd)
		c.fds[s] = -1
	}
}

// relay moves bytes as an event loop does, until done returns true.
func (c *relayed) relay(done func() bool) {
	c.t.Helper()
	for end := time.Now().Add(longWait); !done(); {
		if time.Now().After(end) {
			c.t.Fatalf("still relaying, after %d bytes", c.read)
		}
		events := []unix.PollFd{{Fd: int32(c.fds[Client])}, {Fd: int32(c.fds[Server])}}
		for _, s := range sides {
			if len(c.buffered[s]) == 0 {
				b := make([]byte, 16<<10)
				n, _ := unix.Read(c.fds[s], b)
				c.buffered[s], c.read[s] = b[:max(n, 0)], c.read[s]+uint64(max(n, 0))
			}
			if len(c.buffered[s]) > 0 {
				n, _ := unix.Write(c.fds[s.other()], c.buffered[s])
				c.buffered[s] = c.buffered[s][max(n, 0):]
			}
			if len(c.buffered[s]) > 0 {
				events[s.other()].Events |= unix.POLLOUT
			} else {
				events[s].Events |= unix.POLLIN
			}
		}
		unix.Poll(events, 1)
	}
}

func (c *relayed) promotion() *Promotion { return c.path.Promote(c.fds[Client], c.fds[Server]) }

func (c *relayed) step(m *Promotion, now time.Time) Outcome {
	return m.Step(now, [2]int{len(c.buffered[Client]), len(c.buffered[Server])})
}

// finish relays until the promotion is over. It skips the waits between attempts.
func (c *relayed) finish(m *Promotion) (out Outcome) {
	c.t.Helper()
	var skipped time.Duration
	c.relay(func() bool {
		if out = c.step(m, time.Now().Add(skipped)); out.Retry > maxPoll {
			skipped += out.Retry
		}
		return out.Retry == 0
	})
	return out
}

func (c *relayed) promote() *Joined {
	c.t.Helper()
	out := c.finish(c.promotion())
	if out.Joined == nil {
		c.t.Fatalf("not promoted: %s", out.Reason)
	}
	c.closeSockets()
	return out.Joined
}

// stream returns n bytes in which no part repeats.
func stream(s Side, n int64) io.Reader { return io.LimitReader(rand.NewChaCha8([32]byte{byte(s)}), n) }

// send lets s send n bytes in the background, and the other side compare them.
func (c *relayed) send(s Side, n int64) <-chan error {
	done := make(chan error, 1)
	go io.Copy(c.peers[s], stream(s, n))
	go func() { done <- c.receive(s, n) }()
	return done
}

func (c *relayed) receive(from Side, n int64) error {
	want, got := make([]byte, n), make([]byte, n)
	io.ReadFull(stream(from, n), want)
	if read, err := io.ReadFull(c.peers[from.other()], got); err != nil {
		return fmt.Errorf("after %d of %d bytes from side %d: %w", read, n, from, err)
	}
	if !bytes.Equal(got, want) {
		return fmt.Errorf("the bytes from side %d were corrupted", from)
	}
	return nil
}

// exchange sends n bytes in both directions of a connection that is promoted.
func (c *relayed) exchange(n int64) {
	c.t.Helper()
	up, down := c.send(Client, n), c.send(Server, n)
	must(c.t, errors.Join(<-up, <-down))
}

// exchangeRelayed is exchange for a connection that has its sockets.
func (c *relayed) exchangeRelayed(n int64) {
	c.t.Helper()
	up, down := c.send(Client, n), c.send(Server, n)
	c.relay(func() bool { return len(up)+len(down) == 2 })
	must(c.t, errors.Join(<-up, <-down))
}

// vanish makes a peer forget the connection without a word, as a reboot does.
func (c *relayed) vanish(s Side) {
	fd := detach(c.t, c.peers[s])
	defer unix.Close(fd)
	disconnectSilently(c.t, fd)
}

// disconnectSilently ends a socket's connection and sends nothing. Closing is not enough:
// a command that another test starts may hold the socket, and its port, for a moment.
func disconnectSilently(t testing.TB, fd int) {
	t.Helper()
	must(t, unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_REPAIR, 1))
	nowhere := unix.RawSockaddr{Family: unix.AF_UNSPEC}
	if _, _, errno := unix.Syscall(unix.SYS_CONNECT, uintptr(fd), uintptr(unsafe.Pointer(&nowhere)), unsafe.Sizeof(nowhere)); errno != 0 {
		t.Fatalf("disconnect: %v", errno)
	}
}

// await checks the connection until its status is as wanted.
func (l *lab) await(j *Joined, what string, ok func(Status) bool) (status Status) {
	l.t.Helper()
	eventually(l.t, what, func() bool {
		var err error
		status, err = l.path.Check(j)
		must(l.t, err)
		return ok(status)
	})
	return status
}

func (l *lab) awaitEnd(j *Joined, want End) Status {
	l.t.Helper()
	status := l.await(j, "the end", func(s Status) bool { return s.End != Open })
	if status.End != want {
		l.t.Fatalf("got %+v, want the end %d", status, want)
	}
	return status
}

func (c *relayed) awaitReset(s Side) {
	c.t.Helper()
	if _, err := io.Copy(io.Discard, c.peers[s]); !errors.Is(err, unix.ECONNRESET) {
		c.t.Fatalf("side %d read until %v, want a reset", s, err)
	}
}

func eachFamily(t *testing.T, f func(t *testing.T, l *lab)) {
	t.Parallel()
	t.Run("IPv4", func(t *testing.T) { f(t, newLab(t, false)) })
	t.Run("IPv6", func(t *testing.T) { f(t, newLab(t, true)) })
}
