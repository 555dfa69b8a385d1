//go:build linux

package cluster

import (
	"io"
	"net"
	"os/exec"
	"slices"
	"syscall"
	"testing"
	"time"

	"pen/test/lib/lab"
)

// BenchmarkHealing measures how long nobody answers for the address after the only two nodes
// that are left hear each other again. The cuts end in every phase of TCP's and raft's timers.
func BenchmarkHealing(b *testing.B) {
	s := begin(b)
	w, err := s.Watch(clients)
	must(b, err)
	defer w.Stop()
	s.Nodes[2].Signal(syscall.SIGKILL)
	var gaps []time.Duration
	for b.Loop() {
		for lasts := 350 * time.Millisecond; lasts < 2500*time.Millisecond; lasts += 70 * time.Millisecond {
			s.holder(b)
			must(b, s.CutFrom(lab.Side{Nodes: s.Nodes[:1]}, lab.Side{Nodes: s.Nodes[1:2]}))
			time.Sleep(lasts)
			must(b, s.Heal())
			healed := time.Now()
			time.Sleep(1500 * time.Millisecond)
			var gap time.Duration
			for _, a := range w.Sight(healed, time.Now()).Answers {
				if len(a.Nodes) == 0 {
					gap = max(gap, a.To.Sub(healed))
				}
			}
			gaps = append(gaps, gap)
		}
	}
	slices.Sort(gaps)
	b.ReportMetric(float64(gaps[len(gaps)/2].Milliseconds()), "median-ms")
	b.ReportMetric(float64(slices.Max(gaps).Milliseconds()), "longest-ms")
}

// BenchmarkIdle measures the percent of a core that nodes take without any client.
func BenchmarkIdle(b *testing.B) {
	b.Run("bare", bareHeartbeats)
	for _, timing := range []string{"lan", "vm", "wan"} {
		b.Run(timing, func(b *testing.B) {
			s := begin(b, "timing "+timing)
			holder := s.holder(b)
			standby := s.Nodes[(slices.Index(s.Nodes, holder)+1)%len(s.Nodes)]
			cpu := func(n *lab.Node) float64 {
				used, err := s.Pen(n).CPU()
				must(b, err)
				return used.Seconds()
			}
			time.Sleep(6 * time.Second) // the announcements of a new holder
			holderBefore, standbyBefore := cpu(holder), cpu(standby)
			for b.Loop() {
				time.Sleep(20 * time.Second)
			}
			b.ReportMetric(100*(cpu(holder)-holderBefore)/b.Elapsed().Seconds(), "holder-%")
			b.ReportMetric(100*(cpu(standby)-standbyBefore)/b.Elapsed().Seconds(), "standby-%")
		})
	}
}

// bareHeartbeats is the floor for a holder with `timing lan`: a Go program that does nothing but
// one round trip to another process every 40 ms, without TLS, raft or a fence.
func bareHeartbeats(b *testing.B) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	must(b, err)
	defer ln.Close()
	conn, err := net.Dial("tcp", ln.Addr().String())
	must(b, err)
	defer conn.Close()
	accepted, err := ln.Accept()
	must(b, err)
	defer accepted.Close()
	far, err := accepted.(*net.TCPConn).File()
	must(b, err)
	defer far.Close()
	must(b, syscall.SetNonblock(int(far.Fd()), false))
	echo := exec.CommandContext(b.Context(), "cat")
	echo.Stdin, echo.Stdout = far, far
	must(b, echo.Start())
	b.Cleanup(func() { echo.Wait() })

	cpu := func() time.Duration {
		var used syscall.Rusage
		must(b, syscall.Getrusage(syscall.RUSAGE_SELF, &used))
		return time.Duration(used.Utime.Nano() + used.Stime.Nano())
	}
	tick := time.NewTicker(40 * time.Millisecond)
	defer tick.Stop()
	message, before := make([]byte, 100), cpu()
	for b.Loop() {
		for range 500 {
			<-tick.C
			_, err := conn.Write(message)
			must(b, err)
			_, err = io.ReadFull(conn, message)
			must(b, err)
		}
	}
	b.ReportMetric(100*(cpu()-before).Seconds()/b.Elapsed().Seconds(), "holder-%")
}
