//go:build linux

package cluster

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"pen/deploy/routing"
	"pen/test/lib/lab"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
	"pen/test/lib/signals"
)

// routedAddrs are served in every routed lab.
var routedAddrs = []netip.Addr{lab.VIP, lab.VIP6}

// A speaker is a routing daemon on the nodes, with the shipped file.
type speaker struct {
	name, program string
	table         func() string
	start         func(*lab.Node) error
}

var (
	bird = speaker{"BIRD", lab.BIRD, func() string { return "112" }, (*lab.Node).StartBIRD}
	frr  = speaker{"FRR", lab.FRR, func() string { _, table := lab.FRRSample(); return table }, (*lab.Node).StartFRR}
)

// routedSuite is a cluster on three subnets behind a BGP router.
type routedSuite struct {
	*suite
	speaker speaker
}

// beginRouted starts router, routing daemons and pen. keyword is vip or anycast.
func beginRouted(t *testing.T, by speaker, bfd time.Duration, keyword string, more ...string) routedSuite {
	t.Helper()
	return beginRoutedOf(t, 3, by, bfd, keyword, more...)
}

func beginRoutedOf(t *testing.T, nodes int, by speaker, bfd time.Duration, keyword string, more ...string) routedSuite {
	t.Helper()
	for _, program := range []string{lab.BIRD, by.program} {
		_, err := os.Stat(program)
		rig.Need(t, err == nil, program)
	}
	rig.Slow(t)
	more = append(more, "announce route "+by.table())
	for _, a := range routedAddrs {
		more = append(more, fmt.Sprintf("%s %s/%d", keyword, a, a.BitLen()))
	}
	s := routedSuite{prepareOf(t, lab.Config{Nodes: nodes, Routed: true}, more...), by}
	must(t, s.StartRouter(bfd))
	for _, n := range s.Nodes {
		must(t, by.start(n))
	}
	must(t, s.Start(s.Nodes...))
	must(t, s.AwaitSessions(t.Context()))
	return s
}

// routesTo waits until the router sends both addresses to exactly these nodes.
func (s routedSuite) routesTo(t *testing.T, want ...*lab.Node) {
	t.Helper()
	for _, a := range routedAddrs {
		var got []*lab.Node
		poll.Until(t, 30*time.Second, func() bool {
			var err error
			got, err = s.NextHops(a)
			return err == nil && slices.Equal(got, want)
		}, func() string {
			return fmt.Sprintf("the router sends %v to %v, want %v", a, nodeNames(got), nodeNames(want))
		})
	}
}

func nodeNames(nodes []*lab.Node) (all []string) {
	for _, n := range nodes {
		all = append(all, n.Name)
	}
	return all
}

// servedBesides waits until one node, which is not old, gets and serves both addresses.
func (s routedSuite) servedBesides(t *testing.T, old *lab.Node) (holder *lab.Node) {
	t.Helper()
	poll.Until(t, 30*time.Second, func() bool {
		_, holder, _ = s.FetchAt(lab.VIP, 0)
		_, six, _ := s.FetchAt(lab.VIP6, 0)
		return holder != nil && holder != old && holder == six
	}, "no other node serves both addresses")
	s.routesTo(t, holder)
	return holder
}

// routesOn returns pen's routes on a node.
func (s routedSuite) routesOn(t *testing.T, n *lab.Node) (all []string) {
	t.Helper()
	for _, family := range []string{"-4", "-6"} {
		text, err := n.Run(t.Context(), "ip", family, "route", "show", "table", "all", "proto", "112")
		must(t, err)
		all = slices.AppendSeq(all, strings.Lines(text))
	}
	return all
}

func (s routedSuite) withdrawn(t *testing.T, n *lab.Node) {
	t.Helper()
	poll.Until(t, 30*time.Second, func() bool { return len(s.routesOn(t, n)) == 0 }, func() string {
		return fmt.Sprintf("%s keeps its routes: %q", n.Name, s.routesOn(t, n))
	})
}

// shows waits until the reply to a command contains want.
func (s routedSuite) shows(t *testing.T, n *lab.Node, want string, words ...string) {
	t.Helper()
	var reply string
	poll.Until(t, 30*time.Second, func() bool {
		reply, _ = s.Ask(t.Context(), n, words...) // doctor fails if it finds something
		return strings.Contains(reply, want)
	}, func() string { return fmt.Sprintf("%s on %s lacks %q:\n%s", words, n.Name, want, reply) })
}

// killWithGuard leaves nobody to clean up.
func (s routedSuite) killWithGuard(t *testing.T, n *lab.Node) {
	t.Helper()
	guard := s.Pen(n).Guard()
	if guard == 0 {
		t.Fatalf("%s has no guard", n.Name)
	}
	must(t, signals.Send(syscall.SIGSTOP, guard))
	s.Pen(n).Signal(syscall.SIGKILL)
	must(t, syscall.Kill(guard, syscall.SIGKILL))
	s.Pen(n).Wait(time.Minute)
}

// The router has no BFD, so only the metric can move the traffic away from a dead holder.
func TestARoutedAddressFollowsItsHolder(t *testing.T) {
	t.Parallel()
	for _, by := range []speaker{bird, frr} {
		t.Run(by.name, func(t *testing.T) {
			s := beginRouted(t, by, 0, "vip", "no hash")
			s.well(t)
			holder := s.servedBesides(t, nil)

			t.Log("planned move")
			s.ask(t, holder, "cluster", "transfer")
			next := s.servedBesides(t, holder)
			s.withdrawn(t, holder)

			t.Log("kill: the guard withdraws")
			holder = next
			s.Pen(holder).Signal(syscall.SIGKILL)
			s.servedBesides(t, holder)
			s.withdrawn(t, holder)
			s.restart(t)
			s.well(t)

			t.Log("partition: the old holder keeps its BGP sessions, and withdraws when its lease ends")
			holder = s.servedBesides(t, nil)
			must(t, holder.Isolate())
			s.servedBesides(t, holder)
			s.withdrawn(t, holder)
			must(t, holder.Rejoin())
			s.well(t)

			t.Log("kill with the guard: the routes stay, and lose, until --release")
			holder = s.servedBesides(t, nil)
			s.killWithGuard(t, holder)
			s.servedBesides(t, holder)
			if left := s.routesOn(t, holder); len(left) != len(routedAddrs) {
				t.Fatalf("left on %s: %q, want one route for each address", holder.Name, left)
			}
			_, err := holder.Run(t.Context(), filepath.Join(rig.Bin(t), "pen"), "--release", "-F", "pen.cfg")
			must(t, err)
			if left := s.routesOn(t, holder); len(left) > 0 {
				t.Fatalf("left after --release: %q", left)
			}
			s.restart(t)
			s.well(t)

			t.Log("power cut")
			holder = s.servedBesides(t, nil)
			must(t, holder.PowerOff())
			s.servedBesides(t, holder)
			must(t, s.AwaitSessions(t.Context())) // the router still believes in the dead node
		})
	}
}

func TestTheSessionScriptFollowsTheDaemon(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		by                               speaker
		options, four, six, shutDownFour string
	}{
		{bird, "bird -s bird.ctl ", "uplink4", "uplink6", "birdc -s bird.ctl disable uplink4"},
		{frr, "frr -s frr ", "10.1.1.1", "2001:db8:1::1", "vtysh --vty_socket frr -c configure -c 'router bgp' -c 'neighbor 10.1.1.1 shutdown'"},
	} {
		t.Run(c.by.name, func(t *testing.T) {
			s := beginRoutedOf(t, 1, c.by, 0, "vip")
			n := s.servedBesides(t, nil)
			s.shows(t, n, "no `track exec` for the BGP session", "doctor")
			must(t, os.WriteFile(filepath.Join(n.Dir, "bgp-session"), []byte(routing.BGPSession), 0o644))
			prints := func(command, want string) {
				t.Helper()
				var got string
				poll.Until(t, 30*time.Second, func() bool {
					got, _ = n.Run(t.Context(), "sh", "-c", "PATH=$0:$PATH; "+command+"; echo status $?", lab.RoutingPath())
					return strings.Contains(got, want)
				}, func() string { return fmt.Sprintf("%s: got %q, want %q", command, got, want) })
			}
			script := "sh bgp-session " + c.options
			prints(script+c.four, "status 0")
			prints(script+"10.9.9.9", "status 1")

			t.Log("a stop withdraws the last routes")
			s.Pen(n).Signal(syscall.SIGTERM)
			s.routesTo(t)

			prints(c.shutDownFour, "status 0")
			prints(script+c.four, "no BGP session: "+c.four+" is ")
			prints(script+c.four, "status 1")
			prints(script+c.four+" "+c.six, "status 0")
		})
	}
}

// neverSplit sends several requests of each client in both families, and compares their servers
// with those in known, to which it adds. The requests must pass through all of nodes and no other.
func (s routedSuite) neverSplit(t *testing.T, known map[string]string, clients int, nodes ...*lab.Node) {
	t.Helper()
	const requests = 6
	for _, a := range routedAddrs {
		through, spread := map[*lab.Node]bool{}, 0
		for client := range clients {
			own := map[*lab.Node]bool{}
			for range requests {
				server, n, err := s.FetchAt(a, client)
				must(t, err)
				who := fmt.Sprintf("client %d of %v", client, a)
				if before := known[who]; before != "" && before != server {
					t.Fatalf("%s gets %s through %s, and had %s", who, server, n.Name, before)
				}
				known[who], through[n], own[n] = server, true, true
			}
			if len(own) > 1 {
				spread++
			}
		}
		if len(through) != len(nodes) || slices.ContainsFunc(nodes, func(n *lab.Node) bool { return !through[n] }) || spread < clients/2 {
			t.Fatalf("%v: %d nodes served, want %v; %d of %d clients met several", a, len(through), nodeNames(nodes), spread, clients)
		}
	}
}

func TestAnycastNeverSplitsAClient(t *testing.T) {
	t.Parallel()
	for _, by := range []speaker{bird, frr} {
		t.Run(by.name, func(t *testing.T) {
			const clients = 30
			s := beginRouted(t, by, time.Second, "anycast")
			known := map[string]string{}
			servedBy := func(nodes ...*lab.Node) {
				t.Helper()
				s.routesTo(t, nodes...)
				s.neverSplit(t, known, clients, nodes...)
			}
			servedBy(s.Nodes...)
			first, second, third := s.Nodes[0], s.Nodes[1], s.Nodes[2]
			if diff := s.same(t, "diff"); diff != "no difference" || strings.Contains(s.Pen(first).Log(), `change="hash machine`) {
				t.Errorf("diff says %q; want the final hash from the first command on", diff)
			}

			t.Log("drain")
			if reply := s.ask(t, second, "cluster", "drain", first.Addr.String()); reply != "" {
				t.Errorf("drain: %s", reply)
			}
			servedBy(second, third)
			s.shows(t, first, "anycast from 2 of 3 nodes", "cluster")
			s.ask(t, second, "cluster", "undrain", first.Addr.String())
			s.routesTo(t, s.Nodes...)

			t.Log("freeze and kill: the guard withdraws")
			s.Pen(second).Signal(syscall.SIGSTOP)
			servedBy(first, third)
			s.Pen(second).Signal(syscall.SIGCONT)
			time.Sleep(500 * time.Millisecond) // a SYN can be lost while the node restores its addresses
			servedBy(s.Nodes...)
			s.Pen(third).Signal(syscall.SIGKILL)
			servedBy(first, second)
			s.restart(t)
			servedBy(s.Nodes...)

			t.Log("a node without a quorum serves on")
			must(t, first.Isolate())
			servedBy(s.Nodes...)
			must(t, first.Rejoin())

			t.Log("power cut: BFD")
			must(t, second.PowerOff())
			servedBy(first, third)
		})
	}
}

// Without the hash, only the replicated table can make the nodes agree.
func TestAnycastNodesShareTheirClients(t *testing.T) {
	const clients = 30
	s := beginRouted(t, bird, 0, "anycast", "no hash")
	s.routesTo(t, s.Nodes...)
	known := map[string]string{}
	for _, a := range routedAddrs {
		for client := range clients {
			server, _, err := s.FetchAt(a, client)
			must(t, err)
			known[fmt.Sprintf("client %d of %v", client, a)] = server
		}
	}
	for _, n := range s.Nodes {
		s.shows(t, n, fmt.Sprintf(`"clients": %d,`, len(known)), "cluster", "json")
	}
	s.neverSplit(t, known, clients, s.Nodes...)
}

func TestAnAnycastNodeWithdrawsBeforeItStops(t *testing.T) {
	s := beginRouted(t, bird, 0, "anycast")
	s.routesTo(t, s.Nodes...)
	n := s.Nodes[0]
	events, err := n.Start("ip", "monitor", "route", "address")
	must(t, err)
	// a renewal
	poll.Until(t, 30*time.Second, func() bool { return strings.Contains(events.Log(), lab.VIP.String()) }, "ip monitor reports nothing")
	s.Pen(n).Signal(syscall.SIGTERM)
	if status, ended := s.Pen(n).Wait(30 * time.Second); !ended || status != 0 {
		t.Fatalf("status %d, ended %v", status, ended)
	}
	s.routesTo(t, s.others(n)...)
	// The last route goes before the first address.
	var lines []string
	deleted := func(what string) func(string) bool {
		return func(line string) bool { return strings.HasPrefix(line, "Deleted") && strings.Contains(line, what) }
	}
	poll.Until(t, 30*time.Second, func() bool {
		lines = strings.Split(events.Log(), "\n")
		return slices.ContainsFunc(lines, deleted(" inet6 "))
	}, func() string { return "no IPv6 address is deleted:\n" + events.Log() })
	before := lines[:max(slices.IndexFunc(lines, deleted(" inet")), 0)]
	for _, a := range routedAddrs {
		if !slices.ContainsFunc(before, deleted("blackhole "+a.String()+" ")) {
			t.Errorf("the route to %v outlasts an address:\n%s", a, events.Log())
		}
	}
}

func TestAnAnycastNodeFollowsItsTrackedCheck(t *testing.T) {
	s := beginRouted(t, bird, 0, "anycast", "track link eth1", "track_interval 0.2")
	s.routesTo(t, s.Nodes...)
	n := s.Nodes[0]
	setLink := func(state string) {
		_, err := n.Run(t.Context(), "ip", "link", "set", "eth1", state)
		must(t, err)
	}
	setLink("down")
	s.routesTo(t, s.others(n)...)
	s.shows(t, s.Nodes[1], "does not announce the anycast address: track link eth1", "doctor")
	setLink("up")
	s.routesTo(t, s.Nodes...)
}

// A node without a default route withdraws, and does not relieve the last node that has one.
func TestTheLastAnycastNodeServesAlthoughDrained(t *testing.T) {
	s := beginRouted(t, bird, 0, "anycast")
	s.routesTo(t, s.Nodes...)
	last, routeless, spare := s.Nodes[0], s.Nodes[1], s.Nodes[2]
	on(t, routeless, "ip -6 route replace unreachable default")
	s.ask(t, last, "cluster", "drain", spare.Name)
	s.routesTo(t, last)
	s.shows(t, last, "no: no IPv6 default route", "cluster")
	matches(t, "drain", s.ask(t, last, "cluster", "drain", last.Name), "serves until one does")
	s.shows(t, last, "cannot be switched off", "cluster", "drain", last.Name, "check")
	s.routesTo(t, last)
	s.ask(t, last, "cluster", "undrain", spare.Name)
	s.routesTo(t, spare)
	s.shows(t, last, "can be switched off", "cluster", "drain", last.Name, "check")
}

// Two instances share a table. Neither the guard nor --release of one touches the other's routes,
// even if its file has the other's address.
func TestInstancesKeepTheirOwnRoutes(t *testing.T) {
	s := beginRouted(t, bird, 0, "anycast")
	s.routesTo(t, s.Nodes...)
	n, pen := s.Nodes[0], filepath.Join(rig.Bin(t), "pen")
	first := s.routesOn(t, n)
	events, err := n.Start("ip", "monitor", "route")
	must(t, err)
	writeFile := func(more string) {
		text := fmt.Sprintf("cluster other\ncluster_key cluster.key\npeers %s:7951\nannounce route 112\nvip 192.0.2.99/32\nvip 2001:db8:ffff::99/128\n%s", n.Addr, more)
		must(t, os.WriteFile(filepath.Join(n.Dir, "other.cfg"), []byte(text), 0o644))
	}
	writeFile("")
	other, err := n.Start(pen, "-f", "-u", "root", "-F", "other.cfg", "--data-dir", filepath.Join(n.Dir, "other"))
	must(t, err)
	poll.Until(t, 30*time.Second, func() bool { return len(s.routesOn(t, n)) == 2*len(first) }, func() string {
		return fmt.Sprintf("routes: %q; the second instance said:\n%s", s.routesOn(t, n), other.Log())
	})
	other.Signal(syscall.SIGKILL)
	poll.Until(t, 30*time.Second, func() bool { return slices.Equal(s.routesOn(t, n), first) }, func() string {
		return fmt.Sprintf("routes: %q, want %q", s.routesOn(t, n), first)
	})
	other.Wait(time.Minute)
	writeFile(fmt.Sprintf("vip %s/32\nvip %s/128\n", lab.VIP, lab.VIP6))
	_, err = n.Run(t.Context(), pen, "--release", "-F", "other.cfg")
	must(t, err)
	for _, a := range routedAddrs {
		if strings.Contains(events.Log(), "Deleted blackhole "+a.String()+" ") {
			t.Errorf("the route to %v was deleted:\n%s", a, events.Log())
		}
	}
}

// Without ARP the survivor of a pair has no evidence, and needs the operator's word.
func TestARoutedPairWaitsForTakeover(t *testing.T) {
	s := beginRoutedOf(t, 2, bird, time.Second, "vip", "quorum_loss hold")
	s.well(t)
	holder := s.servedBesides(t, nil)
	survivor := s.others(holder)[0]
	must(t, holder.PowerOff())
	s.routesTo(t)
	s.shows(t, survivor, "no quorum", "cluster")
	s.ask(t, survivor, "cluster", "takeover")
	s.servedBesides(t, holder)
}

// The new file's address is in a subnet, which announce route refuses.
func TestAReloadKeepsTheAddressesWhenAnnounceChanges(t *testing.T) {
	s := beginRouted(t, bird, 0, "vip")
	s.well(t)
	byARP := slices.DeleteFunc(strings.Split(s.Config, "\n"), func(line string) bool {
		return strings.HasPrefix(line, "announce ") || strings.HasPrefix(line, "vip ")
	})
	s.file(t, strings.Join(byARP, "\n")+"\nvip 198.51.100.20/24 dev eth0\n", s.Nodes...)
	for _, n := range s.Nodes {
		if got, want := s.ask(t, n, "reload"), "vip, announce: as before"; !strings.HasPrefix(got, want) {
			t.Errorf("reload on %s says %q, want %q", n.Name, got, want)
		}
	}
	s.servedBesides(t, nil)
}
