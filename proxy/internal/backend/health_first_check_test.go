package backend

import (
	"testing"
	"time"

	"pen/internal/health"
	"pen/state"
)

func TestNoClientsBeforeTheFirstPass(t *testing.T) {
	for _, before := range []state.ServerState{state.Ready, state.Drain, state.Leave, state.Maint} {
		withMonitor(t, func(_ *testing.T, m *monitored) {
			m.set(state.OptHealth, state.Text("tcp"))
			m.set(state.OptHealthInterval, state.Int(60_000))
			m.set(state.OptRoundRobin, state.Bool(true))
			if before != state.Ready { // else the server is added
				m.putInto(1, before)
			}
			m.after(time.Second, "")
			m.putInto(1, state.Ready)
			m.visits("10.0.0.1", "A")
			m.visits("10.0.0.1", "A")
			m.after(time.Second, "") // far less than the interval
			m.visits("10.0.0.1", "B")
		})
	}
}

func TestAFailedFirstCheckAdmitsClientsOnlyToTheLastServer(t *testing.T) {
	withMonitor(t, func(_ *testing.T, m *monitored) {
		m.set(state.OptHealth, state.Text("tcp"))
		m.set(state.OptHealthFall, state.Int(1000))
		m.result.Store(&errRefused)
		m.putInto(1, state.Ready)
		m.after(5*time.Second, "")
		m.visits("10.0.0.1", "A")
		m.visits("10.0.0.2", "A")
		m.putInto(0, state.Drain)
		m.visits("10.0.0.3", "B")
	})
}

func TestADrainedServerKeepsItsClientsWhenItIsMadeReady(t *testing.T) {
	withMonitor(t, func(_ *testing.T, m *monitored) {
		m.visits("10.0.0.1", "A")
		m.putInto(1, state.Ready)
		m.set(state.OptHealth, state.Text("tcp"))
		m.putInto(0, state.Drain)
		m.putInto(0, state.Ready)
		m.visits("10.0.0.1", "A")
	})
}

func TestATakeoverDoesNotWaitForChecks(t *testing.T) {
	withMonitor(t, func(_ *testing.T, m *monitored) {
		m.serving.Store(false)
		m.set(state.OptHealth, state.Text("tcp"))
		m.putInto(1, state.Ready)
		m.after(time.Second, "")
		m.serving.Store(true)
		m.visits("10.0.0.1", "B")
	})
}

func TestClientsWaitUntilThePrimaryIsKnown(t *testing.T) {
	withMonitor(t, func(t *testing.T, m *monitored) {
		m.putInto(1, state.Ready)
		m.set(state.OptHealth, state.Text("redis primary"))
		m.visits("10.0.0.1", "-") // one that cannot wait
		m.special(state.Emergency)
		got := m.queued(clientN(2))
		m.noteFirstCheck(m.Server(0), health.Result{Began: time.Now().Add(-time.Second)})
		m.noteFirstCheck(m.Server(0), health.Result{Began: time.Now(), Err: errRefused})
		m.expireQueue(time.Now())
		m.noteFirstCheck(m.Server(1), health.Result{Began: time.Now()})
		if v := <-got; v != m.Server(1) {
			t.Errorf("got %v, want the primary", v)
		}
	})
}

func TestAFormerHolderForgetsVerdictsThatWereNotReplicated(t *testing.T) {
	withMonitor(t, func(t *testing.T, m *monitored) {
		m.monitor.opts.CheckOnStandby = true
		replica := state.Down{Since: 1, Reason: "a standby, not the primary"}
		m.set(state.OptHealth, state.Text("tcp"))
		m.server(0, func(s *state.Server) { s.Down = replica }, state.FieldDown)
		m.result.Store(&errRefused)
		m.after(time.Minute, "")
		m.serving.Store(false)
		m.after(time.Minute, "")
		if got := m.ServerStats()[0].Down; got != replica {
			t.Errorf("got %v, want %v", got, replica)
		}
	})
}

func TestAForgottenVerdictLeavesTheRoleUnknown(t *testing.T) {
	withMonitor(t, func(_ *testing.T, m *monitored) {
		m.monitor.opts.CheckOnStandby = true
		m.set(state.OptHealth, state.Text("redis primary"))
		m.result.Store(&errRefused)
		m.after(time.Minute, "down true")
		m.serving.Store(false)
		m.after(time.Minute, "down true")
		m.serving.Store(true)
		m.queued(clientN(1))
	})
}

func TestDiscoveredServersRelieveABackupAfterTheirFirstPass(t *testing.T) {
	withMonitor(t, func(_ *testing.T, m *monitored) {
		m.backup(0, state.BackupOn, 0)
		m.set(state.OptHealth, state.Text("tcp"))
		found := state.Target{Discovery: "a.test", Slot: 1, Host: "a.test", IP: clientN(9), Port: 80, Weight: 1, Since: m.now}
		m.apply(state.SetLevel{Level: 5}, state.SetDiscovery{Name: "a.test", Port: 80, First: 1, Last: 2}, state.SetTarget{Target: found})
		m.visits("10.0.0.1", "A")
		m.after(time.Second, "")
		m.visits("10.0.0.1", "B")
	})
}
