package daemon

import (
	"fmt"
	"strconv"

	"pen/internal/admin/metrics"
	"pen/internal/config"
	"pen/internal/host/program"
	"pen/internal/node/notify"
	"pen/proxy"
	"pen/state"
)

// openServersNotifier sets up the `notify_servers` program, if there is one. A witness runs none,
// since it has no clients.
func (d *daemon) openServersNotifier(l *config.Local) {
	if l.NotifyServers != "" && !d.witness {
		d.serversNotifier = notify.NewServers(l.NotifyServers, d.log)
	}
}

// onServerTransition is called by the data plane when a server goes down or comes up.
func (d *daemon) onServerTransition(t proxy.ServerTransition) {
	d.commands.NoteTransition(&t)
	if d.serversNotifier == nil {
		return
	}
	server := strconv.Itoa(t.Server)
	switch t.Server {
	case state.Emergency:
		server = "emergency"
	case state.Abuse:
		server = "abuse"
	}
	d.serversNotifier.Enqueue(notify.ServerChange{
		Service: t.Service, Server: server, Name: t.Name, Address: t.Address, Down: t.Down, Reason: t.Reason,
	})
}

// checkServersNotifier returns an error if the process can not run the program after chroot and the
// change of user.
func (d *daemon) checkServersNotifier(l *config.Local) error {
	if d.serversNotifier == nil {
		return nil
	}
	if err := program.Check(l.NotifyServers); err != nil {
		return fmt.Errorf("notify_servers: %w", err)
	}
	return nil
}

func (d *daemon) serversNotifierMetrics(m metrics.Sink) {
	if d.serversNotifier == nil {
		return
	}
	f := d.serversNotifier.Figures()
	m.Gauge("notify_servers_waiting", f.Waiting, "Changes of servers that the program of notify_servers has yet to be told.")
	m.Counter("notify_servers_told", f.Delivered, "Changes of servers that the program of notify_servers was told.")
	m.Counter("notify_servers_failed", f.Failed, "Runs of the program of notify_servers that failed or took too long.")
	m.Counter("notify_servers_merged", f.Merged, "Changes of servers that were over before the program of notify_servers was told.")
	m.Counter("notify_servers_dropped", f.Dropped, "Changes of servers that the program of notify_servers was not told, because too many waited.")
}
