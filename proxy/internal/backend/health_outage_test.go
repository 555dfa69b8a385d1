package backend

import (
	"context"
	"net/netip"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"pen/state"
)

// absence is the seconds in which a machine does not answer.
type absence struct{ from, to float64 }

// absentMachines is a Prober whose probes get answer, except during a server's absence.
type absentMachines struct {
	Prober
	began  time.Time
	away   [2]absence
	answer error
}

func (m absentMachines) Probe(ctx context.Context, v *Server, _ string) error {
	if at := time.Since(m.began).Seconds(); at >= m.away[v.index].from && at < m.away[v.index].to {
		<-ctx.Done()
		return ctx.Err()
	}
	return m.answer
}

func (absentMachines) OwnNetworks() []netip.Prefix {
	return []netip.Prefix{netip.MustParsePrefix("10.0.1.1/24")}
}

func TestALocalControlWaitsForASwitchToRestart(t *testing.T) {
	const remote, never = "10.0.1.2", 0
	dead := absence{0, 999}
	for _, tt := range []struct {
		suspect, other string
		after          int
		away           absence
		noGateway      absence
		want           int // seconds until the suspect is gone
	}{
		{remote, "10.0.1.3", 4, dead, dead, 4},
		{remote, "10.0.1.1", 4, dead, dead, 30},
		{remote, "127.0.0.2", 4, dead, dead, 30},
		{remote, "::1", 10, dead, dead, 30},
		{remote, "/run/sorry", 60, dead, dead, 60},
		{"127.0.0.1", "127.0.0.2", 4, dead, dead, 4},
		{"127.0.0.1", "10.0.1.3", 4, dead, dead, 4},
		{remote, "10.0.1.1", 4, absence{0, 28}, dead, never},
		{remote, "10.0.1.1", 4, dead, absence{-99, -60}, 4},
		{remote, "10.0.1.1", 10, dead, absence{-99, -60}, 10},
		{remote, "10.0.1.1", 4, dead, absence{-2, -1}, 30},
		{remote, "10.0.1.1", 4, dead, absence{1.2, 1.8}, 32},
		{remote, "10.0.1.1", 4, absence{0, 28}, absence{1, 28}, never},
		{remote, "10.0.1.1", 60, dead, absence{10, 20}, 60},
	} {
		synctest.Test(t, func(t *testing.T) {
			w, began := newWorld(t, 0), time.Now()
			w.set(state.OptOnDownAfter, state.Int(tt.after))
			w.prober = absentMachines{began: began, away: [2]absence{tt.away}}
			w.gatewaySince = func() time.Time {
				switch at := time.Since(began).Seconds(); {
				case at < tt.noGateway.from:
					return began.Add(-time.Hour)
				case at < tt.noGateway.to || tt.noGateway == dead:
					return time.Time{}
				}
				return began.Add(time.Duration(tt.noGateway.to * float64(time.Second)))
			}
			for i, host := range []string{tt.suspect, tt.other} {
				ip, _ := netip.ParseAddr(host) // a path has none
				w.server(i, func(srv *state.Server) { srv.Address = state.Address{Host: host, IP: ip} }, 0)
			}
			if got := w.secondsUntilGone(t.Context(), w.Server(0), tt.after); got != tt.want {
				t.Errorf("%+v: gone after %d s", tt, got)
			}
		})
	}
}

// secondsUntilGone watches v, whose connects fail, as `on_down close` does. It returns 0 if v is not
// found gone.
func (w *world) secondsUntilGone(ctx context.Context, v *Server, after int) int {
	const probing = 4 * time.Second
	ctx, cancel := context.WithTimeout(ctx, 100*time.Second)
	defer cancel()
	began := time.Now()
	v.reserve(1)
	v.failedTries.Store(int32(w.Spec().Health.Fall))
	for {
		w.ApplyVerdicts()
		o := w.AwaitOutage(ctx)
		if o == nil {
			return 0
		}
		if o.Lasts(ctx, time.Duration(after)*time.Second-probing) && len(o.Gone(ctx, probing)) > 0 {
			return int(time.Since(began).Seconds())
		}
	}
}

func TestAServerIsGoneOnlyWhileAnotherMachineAnswers(t *testing.T) {
	dead := absence{0, 99}
	for _, tt := range []struct {
		name           string
		suspect, other absence
		answer         error
		otherState     state.ServerState
		bothSuspect    bool
		gone           bool
	}{
		{name: "one machine", suspect: dead, gone: true},
		{name: "the other refuses", suspect: dead, answer: syscall.ECONNREFUSED, gone: true},
		{name: "the other stops gracefully", suspect: dead, answer: syscall.ECONNREFUSED, bothSuspect: true, gone: true},
		{name: "both machines", suspect: dead, other: dead},
		{name: "both machines with connections", suspect: dead, other: dead, bothSuspect: true},
		{name: "the other returns first", suspect: dead, other: absence{0, 28}},
		{name: "the other follows", suspect: dead, other: absence{29.5, 99}},
		{name: "the other has a gap", suspect: dead, other: absence{10, 12}},
		{name: "the other is taken out", suspect: dead, otherState: state.Maint},
		{name: "back before its next check", suspect: absence{0, 28}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 1)
				v := w.holds("10.0.0.1", "A")
				w.server(1, func(srv *state.Server) { srv.State = tt.otherState }, state.FieldState)
				w.prober = absentMachines{began: time.Now(), away: [2]absence{tt.suspect, tt.other}, answer: tt.answer}
				for range w.Spec().Health.Fall {
					w.recordConnectResult(v, syscall.ETIMEDOUT)
				}
				if tt.bothSuspect {
					w.Server(1).reserve(1)
					w.recordConnectResult(w.Server(1), syscall.ECONNREFUSED)
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				o := w.AwaitOutage(ctx)
				if gone := o != nil && slices.Contains(o.Gone(ctx, 30*time.Second), v); gone != tt.gone {
					t.Errorf("gone: got %v, want %v", gone, tt.gone)
				}
			})
		})
	}
}

func TestAnOutageEndsWhenItsControlIsTakenOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.recordConnectResult(w.holds("10.0.0.1", "A"), syscall.ETIMEDOUT)
		w.special(1)
		w.prober = absentMachines{began: time.Now(), away: [2]absence{{0, 99}}}
		o := w.AwaitOutage(t.Context())
		before := o.Lasts(t.Context(), time.Second)
		w.server(1, func(srv *state.Server) { srv.State = state.Maint }, state.FieldState)
		if after := o.Lasts(t.Context(), time.Second); !before || after {
			t.Errorf("lasts: got %v before and %v after", before, after)
		}
	})
}
