package kernelpath

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"pen/internal/base/inet"

	"golang.org/x/sys/unix"
)

// eachHolder runs f with an idle connection that has carried data: on the node that has promoted it,
// and on one that has never seen a packet of it.
func eachHolder(t *testing.T, f func(t *testing.T, c *relayed, j *Joined)) {
	t.Parallel()
	for _, holder := range []string{"promoted", "inherited"} {
		t.Run(holder, func(t *testing.T) {
			eachFamily(t, func(t *testing.T, l *lab) {
				const size = 300 << 10
				// Peers answer only two probes a second otherwise.
				l.client.sysctl("ipv4/tcp_invalid_ratelimit", "0")
				l.server.sysctl("ipv4/tcp_invalid_ratelimit", "0")
				c := l.connect()
				j := c.promote()
				c.exchange(size)
				l.await(j, "all is acknowledged", func(s Status) bool { return s.Bytes == [2]uint64{size, size} })
				if holder == "inherited" {
					// The timestamps of the record become outdated too.
					c.await(j, "the clocks have moved", func(s Status) bool { return s.Idle > 5*time.Millisecond })
					c.exchange(1)
					l.await(j, "all is acknowledged", func(s Status) bool { return s.Bytes == [2]uint64{size + 1, size + 1} })
					l.takeOver(j)
				}
				f(t, c, j)
			})
		})
	}
}

func TestResetReachesBothPeers(t *testing.T) {
	eachHolder(t, func(t *testing.T, c *relayed, j *Joined) {
		must(t, c.path.Reset(j))
		c.awaitReset(Client)
		c.awaitReset(Server)
		c.awaitEnd(j, Aborted)
	})
}

// The filter of a second instance comes first, and that instance has no lease.
func TestResetPassesAnotherInstance(t *testing.T) {
	l := newLab(t, false)
	c := l.connect()
	j := c.promote()
	front, back := l.node.ifindex("front"), l.node.ifindex("back")
	other := load(l.node, 8, front, back)
	other.SetDeadline(0)
	_, first := other.Programs()
	_, second := l.path.Programs()
	for _, link := range []int{front, back} {
		l.node.attach(link, egressHook, 1, first)
		l.node.attach(link, egressHook, 2, second)
	}
	must(t, l.path.Reset(j))
	c.awaitReset(Client)
	c.awaitReset(Server)
}

func TestResetDuringATransfer(t *testing.T) {
	eachHolder(t, func(t *testing.T, c *relayed, j *Joined) {
		sent := make(chan error)
		go func() { _, err := io.Copy(c.peers[Server], stream(Server, 1<<40)); sent <- err }()
		must(t, c.receive(Server, 100<<10))
		must(t, c.path.Reset(j))
		c.awaitReset(Client)
		if err := <-sent; !errors.Is(err, unix.ECONNRESET) {
			t.Errorf("the server wrote until %v", err)
		}
	})
}

func TestProbeIsAnswered(t *testing.T) {
	eachHolder(t, func(t *testing.T, c *relayed, j *Joined) {
		for _, s := range sides {
			before, err := c.path.Read(j)
			asked := c.path.now()
			must(t, errors.Join(err, c.path.Probe(j, s)))
			eventually(t, "an answer", func() bool { entries, _ := c.path.read(j); return entries[s].HeardAt > asked })
			after, _ := c.path.Read(j)
			if after.Idle < before.Idle || after.Bytes != before.Bytes || after.End != Open || after.Silent[s] > c.path.now()-asked {
				t.Errorf("a probe has changed %+v to %+v", before, after)
			}
		}
		c.exchange(1000)
	})
}

func TestProbeFindsAPeerThatHasVanished(t *testing.T) {
	t.Parallel()
	for name, s := range map[string]Side{"client": Client, "server": Server} {
		t.Run(name, func(t *testing.T) {
			eachHolder(t, func(t *testing.T, c *relayed, j *Joined) {
				c.vanish(s)
				must(t, c.path.Probe(j, s))
				c.awaitEnd(j, ResetByClient+End(s))
				c.awaitReset(s.other())
			})
		})
	}
}

func TestEndIsReported(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		end  func(c *relayed)
		want End
	}{
		"reset": {func(c *relayed) { c.peers[Client].SetLinger(0); c.peers[Client].Close() }, ResetByClient},
		"close": {func(c *relayed) { c.peers[Client].Close(); c.peers[Server].Close() }, Closed},
	} {
		t.Run(name, func(t *testing.T) {
			eachHolder(t, func(t *testing.T, c *relayed, j *Joined) {
				test.end(c)
				ctx, stop := context.WithTimeout(t.Context(), longWait)
				defer stop()
				var end End
				must(t, c.path.Ended(ctx, func(client inet.Flow) {
					if client != j.Flow(Client) {
						t.Errorf("got %v, want %v", client, j.Flow(Client))
					}
					if status, _ := c.path.Check(j); status.End != Open {
						end = status.End
						stop()
					}
				}))
				if end != test.want {
					t.Errorf("got the end %d, want %d", end, test.want)
				}
			})
		})
	}
}

func TestClientUsesItsPortAgain(t *testing.T) {
	eachHolder(t, func(t *testing.T, c *relayed, j *Joined) {
		c.vanish(Client)
		c.dialer.LocalAddr = net.TCPAddrFromAddrPort(j.Flow(Client).Remote)
		again := c.connect()
		c.awaitEnd(j, ResetByClient)
		c.awaitReset(Server)
		again.exchangeRelayed(1000)
		again.promote()
		if _, err := c.path.Read(j); !errors.Is(err, ErrUnknown) {
			t.Errorf("the old connection: got %v", err)
		}
		c.path.Remove(j)
		again.exchange(1000)
	})
}

func TestDeadlineStopsAConnectionWithoutHarm(t *testing.T) {
	eachHolder(t, func(t *testing.T, c *relayed, j *Joined) {
		c.path.SetDeadline(c.path.now() + c.path.clockOffset)
		if err := c.path.Probe(j, Server); !errors.Is(err, ErrNoLease) {
			t.Errorf("probe: got %v", err)
		}
		_, err := io.Copy(c.peers[Client], stream(Client, 100))
		must(t, err)
		c.peers[Server].SetReadDeadline(time.Now().Add(50 * time.Millisecond))
		if n, err := c.peers[Server].Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("the server has read %d bytes, %v", n, err)
		}
		c.peers[Server].SetReadDeadline(time.Now().Add(longWait))
		renew(c.path)
		must(t, c.receive(Client, 100))
	})
}

func TestMissingIngressFilterCausesNoReset(t *testing.T) {
	c := newLab(t, false).connect()
	j := c.promote()
	c.node.run("tc filter del dev front ingress")
	_, err := io.Copy(c.peers[Client], stream(Client, 100))
	must(t, err)
	c.takeOver(j)
	must(t, c.receive(Client, 100))
}

func TestChallengeResetsOnlyALostConnection(t *testing.T) {
	eachFamily(t, func(t *testing.T, l *lab) {
		l.client.drop("ct state invalid")
		l.server.drop("ct state invalid")
		lost, kept := l.connect(), l.connect()
		for _, s := range sides {
			flow := func(c *relayed) inet.Flow { return (&socket{fd: c.fds[s]}).flow() }
			flows := []inet.Flow{flow(lost), flow(kept)}
			disconnectSilently(t, lost.fds[s])
			lost.repeatUntilReset(s, func() error { return errors.Join(l.path.Challenge(flows[0], s), l.path.Challenge(flows[1], s)) })
		}
		kept.exchangeRelayed(1000)
	})
}

// repeatUntilReset repeats f as the holder does, since a peer need not answer every challenge.
func (c *relayed) repeatUntilReset(s Side, f func() error) {
	c.t.Helper()
	eventually(c.t, "the reset", func() bool {
		must(c.t, errors.Join(f(), c.peers[s].SetReadDeadline(time.Now().Add(probeGap))))
		_, err := c.peers[s].Read(make([]byte, 1))
		return errors.Is(err, unix.ECONNRESET)
	})
}

func TestHeirGetsThroughFirewallsWithOutdatedNumbers(t *testing.T) {
	eachFamily(t, func(t *testing.T, l *lab) {
		l.client.drop("ct state invalid")
		l.server.drop("ct state invalid")
		kept, reset := l.connect(), l.connect()
		joined := []*Joined{kept.promote(), reset.promote()}
		for _, j := range joined { // the record of a promotion 3 GiB ago
			j.peers[Server].seq -= 3 << 30
			j.peers[Client].ack -= 3 << 30
		}
		l.takeOver(joined...)
		eventually(t, "both peers answer", func() bool {
			entries, err := l.path.read(joined[0])
			must(t, errors.Join(err, l.path.Resync(joined[0])))
			return l.path.current(&entries[Client]) && l.path.current(&entries[Server])
		})
		kept.exchange(100 << 10)
		for _, s := range sides {
			reset.repeatUntilReset(s, func() error { return l.path.Reset(joined[1]) })
		}
	})
}

func TestCloseAcrossATakeover(t *testing.T) {
	c := newLab(t, false).connect()
	j := c.promote()
	must(t, c.peers[Server].CloseWrite())
	c.await(j, "half closed", func(s Status) bool { return s.Fin[Server] })
	c.takeOver(j)
	must(t, c.peers[Client].Close())
	eventually(t, "the FIN is acknowledged", func() bool { s, _ := c.path.Read(j); return s.Fin[Client] })
	if status := c.awaitEnd(j, Closed); status.FirstFin != Server || status.Total != [2]uint64{} {
		t.Errorf("got %+v", status)
	}
}
