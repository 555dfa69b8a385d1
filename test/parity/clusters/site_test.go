//go:build linux

package clusters

import (
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"pen/internal/base/wait"
	"pen/test/lib/lab"
	"pen/test/lib/poll"
)

const (
	patience = 30 * time.Second // bounds every wait
	gateway  = "10.0.0.1"
)

// site is a lab in which one contender plays a plan.
type site struct {
	*plan
	contender  contender
	t          *testing.T
	lab        *lab.Lab
	servers    []*server
	programs   map[*lab.Node][]*lab.Process
	background sync.WaitGroup

	mu        sync.Mutex // guards the rest
	record    record
	announcer *lab.Node // the last one
}

// building admits a few labs at a time, so that many starts do not stall the sites that are playing.
var building = make(chan struct{}, 2)

// play builds a site, and returns what happened there.
func play(t *testing.T, p *plan, c contender) *record {
	s := &site{plan: p, contender: c, t: t, programs: map[*lab.Node][]*lab.Process{}}
	s.build()
	s.await("a holder and its standbys", func() bool { return s.holder() != nil && c.ready(s) })
	if p.degraded {
		for _, program := range s.programs[s.node(standby)] {
			program.Signal(syscall.SIGTERM)
			s.await("the standby's exit", program.Ended)
		}
	}
	s.mu.Lock()
	s.record.began, s.record.moves = time.Now(), []move{{0, s.announcer.Name}}
	s.mu.Unlock()
	s.background.Go(s.watchStalls)
	var clients sync.WaitGroup
	defer clients.Wait()
	s.startUsers(&clients)
	for i, f := range p.faults {
		s.inflict(f, p.operated && i == len(p.faults)-1)
	}
	clients.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.record
	r.log = s.logs()
	return &r
}

func (s *site) build() {
	building <- struct{}{}
	defer func() { <-building }()
	nodes := 3
	if s.shape == pair {
		nodes = 2
	}
	var err error
	s.lab, err = lab.New(lab.Config{Nodes: nodes, Servers: 1})
	s.must(err)
	s.t.Cleanup(func() { s.background.Wait(); s.must(s.lab.Close()) })
	s.addHost(routerPort, gateway)
	for i := range serverCount {
		s.servers = append(s.servers, newServer(s, i))
	}
	s.watchAnnouncements()
	s.contender.install(s)
	for _, n := range s.lab.Nodes {
		// There is no name server, for which keepalived would wait at its start.
		s.must(n.Host().IP("rule add dport 53 prohibit"))
		s.boot(n)
	}
}

func (s *site) addHost(p port, addr string) lab.Host {
	h, err := s.lab.AddHost(p.name, s.lab.SwitchHost())
	s.must(err)
	s.must(h.IP("addr add " + addr + "/24 dev eth0"))
	s.connect(p)
	return h
}

func (s *site) boot(n *lab.Node) {
	s.must(n.Host().IP("route replace default via " + gateway))
	s.programs[n] = append(s.programs[n], s.contender.start(s, n)...)
}

// proxies returns the nodes that can hold the address.
func (s *site) proxies() []*lab.Node {
	if s.shape == witnessed {
		return s.lab.Nodes[:2]
	}
	return s.lab.Nodes
}

func (s *site) holder() *lab.Node {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.announcer
}

// watchAnnouncements learns the holder as a neighbour does, from ARP broadcasts.
func (s *site) watchAnnouncements() {
	var fd int
	s.must(s.lab.SwitchHost().Do(func() (err error) {
		arp := binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, unix.ETH_P_ARP))
		fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, int(arp))
		if err != nil {
			return err
		}
		bridge, err := net.InterfaceByName("front")
		if err != nil {
			return err
		}
		return unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: arp, Ifindex: bridge.Index})
	}))
	socket := os.NewFile(uintptr(fd), "arp")
	context.AfterFunc(s.t.Context(), func() { socket.Close() })
	s.background.Go(func() {
		var packet struct {
			_   [8]byte
			MAC [6]byte // in a lab, it ends like the machine's own address
			IP  [4]byte
		}
		for binary.Read(socket, binary.BigEndian, &packet) == nil {
			for _, n := range s.lab.Nodes {
				if netip.AddrFrom4(packet.IP) == lab.VIP && packet.MAC[5] == n.Addr.As4()[3] && n != s.holder() {
					s.mu.Lock()
					s.announcer = n
					s.record.moves = append(s.record.moves, move{s.now(), n.Name})
					s.mu.Unlock()
				}
			}
		}
	})
}

// watchStalls records when this machine stood still for half of pen's heartbeat timeout.
func (s *site) watchStalls() {
	const tick, stall = 25 * time.Millisecond, 100 * time.Millisecond
	for slept := (span{}); wait.Sleep(s.t.Context(), tick); {
		if slept = (span{slept.to, s.now()}); slept.length() > tick+stall {
			s.mu.Lock()
			s.record.stalls = append(s.record.stalls, slept)
			s.mu.Unlock()
		}
	}
}

func (s *site) now() time.Duration          { return time.Since(s.record.began) }
func (s *site) sleepUntil(at time.Duration) { time.Sleep(at - s.now()) }

func (s *site) await(what string, done func() bool) {
	s.t.Helper()
	poll.Until(s.t, patience, done, func() string { return what + "\n" + s.logs() }, poll.Every(250*time.Millisecond))
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) logs() string {
	var b strings.Builder
	for _, n := range s.lab.Nodes {
		for _, p := range s.programs[n] {
			fmt.Fprintf(&b, "%s:\n%s", n.Name, p.Log())
		}
	}
	return b.String()
}
