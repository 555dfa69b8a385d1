package kernelpath

import (
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// A connection is promoted in the middle of transfers in both directions, inherited in the middle of
// others, and closed.
func TestUnlikePeers(t *testing.T) {
	off := func(option string, m *machine) { m.sysctl("ipv4/tcp_"+option, "0") }
	lossy := func(l *lab) {
		if _, err := os.Stat("/sys/module/sch_netem"); err == nil {
			l.router.run("tc", "qdisc add dev far root netem delay 2ms 1ms loss 1%", "qdisc add dev front root netem loss 1%")
			return
		}
		l.router.run("nft add table inet lossy; add chain inet lossy forward { type filter hook forward priority 0; numgen random mod 50 0 drop; }")
	}
	for name, prepare := range map[string]func(l *lab){
		"alike":                     func(*lab) {},
		"client without timestamps": func(l *lab) { off("timestamps", l.client) },
		"server without timestamps": func(l *lab) { off("timestamps", l.server) },
		"client without scaling":    func(l *lab) { off("window_scaling", l.client) },
		"server without scaling":    func(l *lab) { off("window_scaling", l.server) },
		"client with a tiny buffer": func(l *lab) { l.dialer.Control = socketOption(unix.SOL_SOCKET, unix.SO_RCVBUF, 4096) },
		"client with MTU 1280":      func(l *lab) { l.client.run("ip link set eth0 mtu 1280"); l.router.run("ip link set far mtu 1280") },
		"server with MTU 1400": func(l *lab) {
			l.server.run("ip link set eth0 mtu 1400")
			l.node.run("ip", "route change default via 10.9.0.1 advmss 1360", "route change default via fd00:9::1 advmss 1340")
		},
		"client with ECN": func(l *lab) { l.client.sysctl("ipv4/tcp_ecn", "1") },
		"server with a TTL of 1": func(l *lab) {
			l.server.sysctl("ipv4/ip_default_ttl", "1")
			l.server.sysctl("ipv6/conf/eth0/hop_limit", "1")
		},
		"loss":              lossy,
		"loss without SACK": func(l *lab) { lossy(l); off("sack", l.server) },
		"checksums in software": func(l *lab) {
			// The client computes its own. The server's are partial, and completed by the node.
			l.client.run("ethtool -K eth0 tx off rx off")
			l.node.run("ethtool -K front tx off")
			l.server.run("ethtool -K eth0 rx off")
		},
	} {
		t.Run(name, func(t *testing.T) {
			eachFamily(t, func(t *testing.T, l *lab) {
				const first, second = 1 << 20, 256 << 10
				prepare(l)
				c := l.connect()
				// Bytes that only one side has, like a PROXY header.
				_, err := unix.Write(c.fds[Server], []byte("header"))
				must(t, err)
				_, err = io.ReadFull(c.peers[Server], make([]byte, 6))
				must(t, err)

				up, down := c.send(Client, first), c.send(Server, first)
				c.relay(func() bool { return c.read[Client]+c.read[Server] > 64<<10 })
				j := c.promote()
				must(t, errors.Join(<-up, <-down))
				carried := [2]uint64{first - c.read[Client], first - c.read[Server]}
				l.await(j, "every byte is counted once", func(s Status) bool {
					if s.Idle > time.Second { // the last acknowledgement was overtaken by much
						must(t, errors.Join(l.path.Probe(j, Client), l.path.Probe(j, Server)))
					}
					return s.Bytes == carried
				})

				up, down = c.send(Client, second), c.send(Server, second)
				l.takeOver(j)
				must(t, errors.Join(<-up, <-down))

				must(t, c.peers[Server].CloseWrite())
				l.await(j, "half closed", func(s Status) bool { return s.Fin == [2]bool{Server: true} && s.End == Open })
				must(t, errors.Join(<-c.send(Client, 1), c.peers[Client].Close()))
				status := l.await(j, "the end", func(s Status) bool { return s.End != Open })
				if want := [2]uint64{carried[Client] + second + 1, carried[Server] + second}; status.End != Closed || status.FirstFin != Server || status.Total != want {
					t.Errorf("got %+v, want it closed by the server after %d bytes", status, want)
				}
			})
		})
	}
}

// The server never learns of a client's small path, so it need not hear ICMP, and its other
// connections stay as they are.
func TestPathShrinks(t *testing.T) {
	t.Parallel()
	for name, offload := range map[string]string{"merged packets": "tx on", "partial checksums": "tso off", "whole checksums": "tx off"} {
		t.Run(name, func(t *testing.T) {
			eachFamily(t, func(t *testing.T, l *lab) {
				l.server.run("ethtool -K eth0 " + offload)
				l.node.run("ethtool -K front tx off") // so that the client verifies the checksums
				l.client.run("ethtool -K eth0 rx off")
				early, late := l.connect(), l.connect()
				joined := []*Joined{late.promote()}
				l.router.run("ip link set far mtu 1300")
				done := early.send(Server, 5000)
				early.relay(func() bool { return len(done) > 0 })
				must(t, <-done)
				joined = append(joined, early.promote())
				for range 2 {
					must(t, errors.Join(<-early.send(Server, 256<<10+1), <-late.send(Server, 256<<10+1)))
					l.takeOver(joined...)
				}
				server := &socket{fd: duplicate(t, late.peers[Server])}
				defer unix.Close(server.fd)
				if got := server.info().Pmtu; got != 1500 {
					t.Errorf("the server has the path MTU %d, want 1500", got)
				}
			})
		})
	}
}

// A peer that drops segments without timestamps is found out, idle or busy.
func TestPeerThatInsistsOnTimestamps(t *testing.T) {
	t.Parallel()
	for name, s := range map[string]Side{"client": Client, "server": Server} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t, false)
			machines := [2]*machine{l.client, l.server}
			machines[s.other()].sysctl("ipv4/tcp_timestamps", "0")
			machines[s].drop("tcp option timestamp missing")
			for _, traffic := range []int64{0, 5000} {
				c, now := l.connect(), time.Now()
				m := c.promotion()
				for ; c.step(m, now).Retry > 0; now = now.Add(probeGap) {
					c.exchangeRelayed(traffic)
				}
				if out := c.step(m, now); out.Reason != NeedsTimestamps || l.path.Len() != 0 {
					t.Fatalf("with traffic of %d bytes: got %+v, and %d connections in the table", traffic, out, l.path.Len())
				}
				c.exchangeRelayed(1000)
			}
		})
	}
}

func TestTolerantPeerWithoutSACKIsPromoted(t *testing.T) {
	l := newLab(t, false)
	l.client.sysctl("ipv4/tcp_timestamps", "0")
	l.server.sysctl("ipv4/tcp_sack", "0")
	c := l.connect()
	c.promote()
	c.exchange(1000)
}

// detour makes m send to an address of the node through an interface without the programs.
func (l *lab) detour(m *machine, to string) {
	l.node.sysctl("ipv4/conf/all/rp_filter", "0")
	l.node.sysctl("ipv4/conf/default/rp_filter", "0")
	l.node.run("ip", fmt.Sprint("link add side type veth peer name side netns ", m.tid), "address add 10.6.0.11/24 dev side", "link set side up")
	m.sysctl("ipv4/conf/all/rp_filter", "2")
	m.run("ip", "address add 10.6.0.1/24 dev side", "link set side up", "route add "+to+" via 10.6.0.11")
}

func TestRefusedConnectionIsUnharmed(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		prepare func(l *lab)
		want    Reason
	}{
		"mixed families": {func(l *lab) { l.ipv6[Client] = true }, MixedFamilies},
		"own address": {func(l *lab) {
			l.path.SetInterfaces(map[netip.Addr]int{virtual(false, Client): l.node.ifindex("front")})
		}, NotVirtual},
		"no filter":    {func(l *lab) { l.node.run("tc qdisc del dev back clsact") }, OtherRoute},
		"local client": {func(l *lab) { l.client = l.node; l.skipSegmentSize = true; l.node.run("ip link set lo mtu 1500") }, OtherRoute},
		"other interface": {func(l *lab) {
			front := l.node.ifindex("front")
			l.path.SetInterfaces(map[netip.Addr]int{virtual(false, Client): front, virtual(false, Server): front})
		}, OtherRoute},
		"client that arrives on another interface": {func(l *lab) { l.detour(l.router, "10.9.0.100") }, OtherRoute},
		"server that arrives on another interface": {func(l *lab) { l.detour(l.server, "10.7.0.100") }, OtherRoute},
		"server with small segments":               {func(l *lab) { l.server.run("ip link set eth0 mtu 1400") }, SegmentTooLarge},
		"server that was not told":                 {func(l *lab) { l.client.run("ip link set eth0 mtu 1400"); l.skipSegmentSize = true }, SegmentTooLarge},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t, false)
			test.prepare(l)
			c := l.connect()
			if out := c.finish(c.promotion()); out != (Outcome{Reason: test.want}) || l.path.Len() != 0 {
				t.Fatalf("got %+v with %d connections in the table, want %s", out, l.path.Len(), test.want)
			}
			c.exchangeRelayed(128 << 10)
		})
	}
}

func TestHalfClosedConnectionIsRefused(t *testing.T) {
	c := newLab(t, false).connect()
	must(t, c.peers[Client].CloseWrite())
	eventually(t, "the FIN arrives", func() bool { return (&socket{fd: c.fds[Client]}).info().State != tcpEstablished })
	if out := c.finish(c.promotion()); out != (Outcome{Reason: HalfClosed}) {
		t.Fatalf("got %+v", out)
	}
}

func TestPromotionWaitsForLeaseAndRoom(t *testing.T) {
	l := newLab(t, false)
	var last *Joined
	for range l.path.capacity {
		last = l.connect().promote()
	}
	c, now := l.connect(), time.Now()
	m := c.promotion()
	expect := func(want Outcome) {
		t.Helper()
		if got := c.step(m, now); got != want {
			t.Fatalf("got %+v, want %+v", got, want)
		}
		now = now.Add(want.Retry)
	}
	expect(Outcome{Reason: TableFull, Retry: time.Second})
	l.path.Remove(last)
	l.path.SetDeadline(0)
	expect(Outcome{Reason: NoLease, Retry: 2 * time.Second})
	renew(l.path)
	if out := c.finish(m); out.Joined == nil {
		t.Fatalf("got %+v", out)
	}
}

// The client does not read, so the backlog stays, and the server is stopped in vain.
func TestAttemptIsUndone(t *testing.T) {
	t.Parallel()
	for name, undo := range map[string]func(*testing.T, *relayed, *Promotion){
		"by Abort": func(_ *testing.T, _ *relayed, m *Promotion) { m.Abort() },
		"without progress": func(t *testing.T, c *relayed, m *Promotion) {
			var out Outcome
			now := time.Now()
			c.relay(func() bool { now = now.Add(2 * patience); out = c.step(m, now); return out.Retry > maxPoll })
			if want := (Outcome{Reason: Backlog, Retry: minBackoff}); out != want {
				t.Fatalf("got %+v, want %+v", out, want)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t, false)
			l.dialer.Control = socketOption(unix.SOL_SOCKET, unix.SO_RCVBUF, 8192)
			c := l.connect()
			const size = 64 << 10
			go io.Copy(c.peers[Server], stream(Server, size))
			c.relay(func() bool { return c.read[Server] > size/2 })
			m := c.promotion()
			c.relay(func() bool { return c.step(m, time.Now()).Reason == Backlog })
			server := &socket{fd: duplicate(t, c.peers[Server])}
			defer unix.Close(server.fd)
			_, err := unix.Write(c.fds[Server], []byte{0}) // carries the window
			must(t, err)
			c.relay(func() bool { return server.info().Snd_wnd == 0 })

			undo(t, c, m)
			c.relay(func() bool { return server.info().Snd_wnd > 0 })
			if reuse := (&socket{fd: c.fds[Client]}).get(unix.SOL_SOCKET, unix.SO_REUSEADDR); l.path.Len() != 0 || reuse != 1 {
				t.Errorf("%d connections in the table, and SO_REUSEADDR is %d", l.path.Len(), reuse)
			}
			done := make(chan error, 1)
			go func() { done <- c.receive(Server, size) }()
			c.relay(func() bool { return len(done) > 0 })
			must(t, <-done)
			c.promote()
			must(t, <-c.send(Server, size))
		})
	}
}

// Packets that arrive during the switch are neither lost nor delivered twice.
func TestPromotionRacesWithSmallWrites(t *testing.T) {
	l := newLab(t, false)
	for range 20 {
		const size = 3000
		c := l.connect()
		done := make(chan error, 2)
		for _, s := range sides {
			go io.CopyBuffer(struct{ io.Writer }{c.peers[s]}, stream(s, size), make([]byte, 3))
			go func() { done <- c.receive(s, size) }()
		}
		c.relay(func() bool { return c.read[Client] > 0 })
		j := c.promote()
		must(t, errors.Join(<-done, <-done))
		l.path.Remove(j)
	}
}

func TestBytesBehindAnUrgentOneAreNotLost(t *testing.T) {
	c := newLab(t, false).connect()
	client := &socket{fd: duplicate(t, c.peers[Client])}
	defer unix.Close(client.fd)
	must(t, unix.Send(client.fd, []byte("!"), unix.MSG_OOB))
	_, err := io.Copy(c.peers[Client], stream(Client, 100))
	must(t, err)
	eventually(t, "all is acknowledged", func() bool { return client.queued(unix.SIOCOUTQ) == 0 })
	m := c.promotion()
	var out Outcome
	eventually(t, "the peers are heard", func() bool { out = c.step(m, time.Now()); return m.heard() })
	if out.Reason != Backlog {
		t.Fatalf("got %+v", out)
	}
	if out := c.finish(m); out.Joined == nil {
		t.Fatalf("got %+v", out)
	}
	c.closeSockets()
	must(t, c.receive(Client, 100))
}
