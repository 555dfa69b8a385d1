package backend

import (
	"bytes"
	"context"
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"pen/proxy/internal/acl"
	"pen/state"
)

func TestWhatAServiceLearnsIsInTheStateWhenItEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 2)
		w.down[1] = true
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() {
			defer close(done)
			w.Run(ctx)
		}()
		w.visits("10.0.0.1", "B A")
		cancel()
		<-done
		sv := w.machine.View().Service("")
		if e, ok := sv.Clients().Lookup(clientN(1)); !ok || e.Server != 0 {
			t.Errorf("client: got %+v %v, want server 0", e, ok)
		}
		if sv.Servers[1].FailedAt != w.now {
			t.Errorf("mark %d, want %d", sv.Servers[1].FailedAt, w.now)
		}
	})
}

func TestAServiceWithoutAStateRemembersByItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		view := w.machine.View()
		var none *acl.Lists
		w.Service = New(view.Service(""), Options{})
		w.Configure(view, view.Service(""), none.Compile(view, nil))
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() {
			defer close(done)
			w.Run(ctx)
		}()
		w.visits("10.0.0.1", "B")
		time.Sleep(time.Minute)
		w.visits("10.0.0.1", "B")
		cancel()
		<-done
	})
}

func TestWeightWithoutWeightsIsAWarningOnce(t *testing.T) {
	var log bytes.Buffer
	w := newWorld(t, 2)
	w.log = slog.New(slog.NewTextHandler(&log, nil))
	w.set(state.OptWeight, state.Bool(true))
	w.set(state.OptTimeout, state.Int(5))
	if n := strings.Count(log.String(), "no server has a weight"); n != 1 {
		t.Errorf("%d warnings, want 1:\n%s", n, log.String())
	}
	w.visits("10.0.0.1", "-")
	w.server(0, func(srv *state.Server) { srv.Weight = 1 }, state.FieldWeight)
	w.visits("10.0.0.1", "A")
}

func TestWhoHasTheEmergencyServerMayUseItsExtraPlaces(t *testing.T) {
	w := newWorld(t, 0)
	w.server(state.Emergency, func(srv *state.Server) { srv.Soft, srv.Hard = 1, 2 }, state.FieldSoft|state.FieldHard)
	w.holds("10.0.0.1", "emergency")
	w.visits("10.0.0.2", "-")
	w.holds("10.0.0.1", "emergency")
	w.visits("10.0.0.1", "-")
}

func TestABurstOfFailuresIsOneLineInTheLog(t *testing.T) {
	var log bytes.Buffer
	w := newWorld(t, 1)
	w.log = slog.New(slog.NewTextHandler(&log, nil))
	var held []*Server
	for i := range 10 {
		sel := w.Select(clientN(i), 1, w.now)
		tg, ok := w.NextNow(&sel, clientN(i), w.now)
		if !ok {
			t.Fatal("no server")
		}
		held = append(held, tg)
	}
	for _, v := range held {
		w.Failed(v, errRefused, w.now)
	}
	if n := strings.Count(log.String(), "blacklisting server"); n != 1 {
		t.Errorf("%d lines, want 1:\n%s", n, log.String())
	}
	if got := w.ServerStats()[0]; got.Failures != 10 || got.Conns != 0 {
		t.Errorf("got %+v, want 10 failures", got)
	}
}

// TestHashMachineMeansTheMachine: whatever port, name or form of address a server has.
func TestHashMachineMeansTheMachine(t *testing.T) {
	service := func(hash state.Hash, direct bool, servers ...state.Server) func(netip.Addr) int {
		w := newWorld(t, len(servers))
		for i, s := range servers {
			w.server(i, func(srv *state.Server) { *srv = s }, 0)
		}
		w.set(state.OptHash, state.Int(int(hash)))
		if direct {
			d, _ := w.spread(nil)
			return func(c netip.Addr) int { return d.Server(c, 0) }
		}
		return func(c netip.Addr) int {
			cfg := w.config.Load()
			return w.pickServer(cfg, cfg.pickParamsFor(c, 0), w.now, true)
		}
	}
	at := func(host, ip string, port uint16) state.Server {
		addr, _ := netip.ParseAddr(ip)
		return state.Server{Host: host, IP: addr, Port: port}
	}
	differ := func(a, b func(netip.Addr) int) (n int) {
		for i := range 1000 {
			if a(clientNumber(i)) != b(clientNumber(i)) {
				n++
			}
		}
		return n
	}
	web := []state.Server{at("10.0.1.1", "10.0.1.1", 80), at("127.0.0.1", "127.0.0.1", 80), at("fe80::1%eth0", "fe80::1%eth0", 80)}
	other := []state.Server{at("www1", "::ffff:10.0.1.1", 443), at("/run/app.sock", "", 0), at("fe80::1%eth1", "fe80::1%eth1", 443)}
	for _, direct := range []bool{false, true} {
		if direct { // a Unix socket gets no packets
			web, other = web[:1], other[:1]
			web, other = append(web, at("10.0.1.2", "10.0.1.2", 80)), append(other, at("10.0.1.2", "10.0.1.2", 443))
		}
		if n := differ(service(state.HashMachine, direct, web...), service(state.HashMachine, direct, other...)); n != 0 {
			t.Errorf("direct %v: %d of 1000 clients meet two machines", direct, n)
		}
		if n := differ(service(state.HashOn, direct, web...), service(state.HashOn, direct, other...)); n < 400 {
			t.Errorf("direct %v: with hash only %d of 1000 clients meet two machines", direct, n)
		}
	}
}
