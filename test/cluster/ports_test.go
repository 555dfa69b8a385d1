//go:build linux

package cluster

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"pen/test/lib/lab"
	"pen/test/lib/rig"
)

// nodePorts gives a service Kubernetes' 2,768 ports, the first of which is the lab's.
const nodePorts, lastNodePort = "listen 80 30001-32767", 32767

// echoes expects a connection to send a word back.
func echoes(t *testing.T, c net.Conn, when string) {
	t.Helper()
	c.SetDeadline(time.Now().Add(rig.Patience))
	io.WriteString(c, "word")
	if _, err := io.ReadFull(c, make([]byte, 4)); err != nil {
		t.Fatalf("%s: %v", when, err)
	}
}

func TestEveryPortMovesWithTheAddress(t *testing.T) {
	s := begin(t, "transfer_drain 60", "service range", "listen 30000-32767", "server a 10.0.1.1", "service default")
	must(t, s.OnServers(func() error {
		ln, err := net.Listen("tcp4", ":32767")
		if err != nil {
			return err
		}
		t.Cleanup(func() { ln.Close() })
		go func() {
			for c, err := ln.Accept(); err == nil; c, err = ln.Accept() {
				go func() { io.Copy(c, c); c.Close() }()
			}
		}()
		return nil
	}))
	dial := func() net.Conn {
		c, err := s.Dial(t.Context(), "tcp", netip.AddrPortFrom(lab.VIP, lastNodePort).String())
		must(t, err)
		t.Cleanup(func() { c.Close() })
		echoes(t, c, "a new connection")
		return c
	}
	kept, next := dial(), s.others(s.holder(t))[0]
	s.moveTo(next)
	echoes(t, kept, "after a planned move")
	dial()

	must(t, next.Host().Feed("table inet fw { chain in { type filter hook input priority 0; tcp dport 32000-32100 drop; }; }", "nft", "-f", "-"))
	if out, err := s.Ask(t.Context(), next, "doctor"); !strings.Contains(fmt.Sprint(out, err), "tcp ports 32000-32100 of "+lab.VIP.String()) {
		t.Errorf("doctor says %s, %v", out, err)
	}
	next.Signal(syscall.SIGKILL)
	s.holder(t)
	dial()
}

// BenchmarkPorts compares a service on 2,768 ports with one on a single port: the holder's share of a
// core without clients, the median pause for clients when it is killed or loses power, and a reload
// that opens the ports, or moves the one.
func BenchmarkPorts(b *testing.B) {
	for _, c := range []struct{ name, first, then string }{{"1", "listen 81", "listen 80"}, {"2768", "listen 81", nodePorts}} {
		b.Run(c.name, func(b *testing.B) {
			s := begin(b)
			rewrite := func(line string) time.Duration {
				for _, n := range s.Nodes {
					text := strings.Replace(s.Config, "listen 80", line, 1)
					must(b, os.WriteFile(filepath.Join(n.Dir, "pen.cfg"), []byte(text), 0o644))
				}
				began := time.Now()
				s.ask(b, s.Nodes[0], "reload")
				return time.Since(began)
			}
			rewrite(c.first)
			opening := rewrite(c.then)
			s.well(b)

			time.Sleep(6 * time.Second) // the announcements of a new holder
			holder := s.Pen(s.holder(b))
			before, err := holder.CPU()
			must(b, err)
			for b.Loop() {
				time.Sleep(30 * time.Second) // a whole period of the slowest checks
			}
			after, err := holder.CPU()
			must(b, err)
			b.ReportMetric(100*(after-before).Seconds()/b.Elapsed().Seconds(), "idle-%")
			b.ReportMetric(float64(opening.Milliseconds()), "apply-ms")
			b.ReportMetric(s.medianGap(b, func(n *lab.Node) { s.Pen(n).Signal(syscall.SIGKILL) }), "crash-ms")
			b.ReportMetric(s.medianGap(b, func(n *lab.Node) {
				must(b, n.PowerOff())
				s.holder(b)
				must(b, n.PowerOn())
			}), "power-ms")
		})
	}
}

// medianGap returns for how many milliseconds a fault of the holder leaves clients without an answer.
func (s *suite) medianGap(b *testing.B, fault func(*lab.Node)) float64 {
	var gaps []time.Duration
	for range 5 {
		holder := s.holder(b)
		ctx, stop := context.WithCancel(b.Context())
		pulse := s.Feel(ctx, lab.VIP)
		time.Sleep(400 * time.Millisecond)
		from := time.Now()
		fault(holder)
		time.Sleep(time.Second)
		gap, _ := pulse.Gap(from, time.Now())
		stop()
		pulse.Wait()
		gaps = append(gaps, gap)
		s.restart(b)
		s.well(b)
	}
	slices.Sort(gaps)
	return float64(gaps[len(gaps)/2].Milliseconds())
}
