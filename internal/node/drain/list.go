package drain

import (
	"encoding/json"
	"fmt"

	"pen/internal/base/inet"
	"pen/vip"
)

// A list keeps this node's table equal to its connections. TCP connections are taken from the
// kernel, not from the proxy: that includes clients in a backlog, closed sockets with unsent data,
// and the connections of other programs on the addresses.
type list struct {
	*Config
	// published tells for each flow in the table whether the last listing had it; nil: the table is
	// closed.
	published map[inet.Flow]bool
	listening []vip.Port // as of the last listing
	late      bool       // the drain has begun with Rejoin
}

// open starts the table, unless it is open.
func (l *list) open() error {
	endpoints, err := l.encodedEndpoints()
	if err != nil {
		return err
	}
	if l.published == nil {
		l.published = map[inet.Flow]bool{}
		l.Table.Open()
		l.Traffic.BeginMove()
	}
	l.Table.Put(keyEndpoints, endpoints)
	return nil
}

// encodedEndpoints returns the current value for keyEndpoints.
func (l *list) encodedEndpoints() ([]byte, error) {
	endpoints, err := l.Kernel.Endpoints()
	if err != nil {
		return nil, err
	}
	return json.Marshal(endpoints)
}

// close withdraws the table, if it is open.
func (l *list) close() {
	l.late = false
	if l.published != nil {
		l.published = nil
		l.Table.Close()
		l.Traffic.EndMove()
	}
}

// refresh publishes what has changed, and returns the number of connections.
func (l *list) refresh() (left int, err error) {
	sockets, err := l.Kernel.Sockets()
	if err != nil {
		return 0, fmt.Errorf("list the connections: %w", err)
	}
	if l.late {
		sockets = l.ofProxy(sockets)
	}
	flows := make(map[inet.Flow]bool, len(sockets))
	l.listening = nil
	for _, s := range sockets {
		if s.Remote.IsValid() {
			flows[s.Flow] = true
		} else {
			l.listening = append(l.listening, vip.Port{Addr: s.Local.Addr(), Port: s.Local.Port()})
		}
	}
	for _, f := range l.Traffic.Flows() {
		flows[f] = true
	}
	// An interface's MAC can change during a drain. An error leaves the last endpoints in the table,
	// since they may well still work.
	if endpoints, err := l.encodedEndpoints(); err == nil {
		l.Table.Put(keyEndpoints, endpoints)
	}
	full := !l.Table.Put(keyUsage, l.Traffic.Usage())
	for f := range flows {
		if _, known := l.published[f]; !known {
			full = !l.Table.Put(prefixFlow+f.Key(), nil) || full
		}
	}
	// A listing can skip a socket while others close, so a flow must be missing twice.
	for f, listed := range l.published {
		switch {
		case flows[f]:
		case listed:
			flows[f] = false
		default:
			l.Table.Delete(prefixFlow + f.Key())
		}
	}
	l.published = flows
	if full {
		return 0, fmt.Errorf("%d connections are more than the list holds", len(flows))
	}
	return l.count(sockets), nil
}

// count returns how many clients this node has. The proxy knows UDP flows and clients of other
// addresses, and the kernel knows clients that the proxy has not accepted yet or has closed.
func (l *list) count(sockets []vip.Socket) int {
	var ofProxy, ofOthers, ignored int
	counter := map[uint16]*int{}
	for _, p := range l.listening {
		counter[p.Port] = &ofOthers
	}
	for _, port := range l.ManagementPorts() {
		counter[port] = &ignored
	}
	for _, f := range l.Traffic.ListeningPorts() {
		counter[f.Local.Port()] = &ofProxy
	}
	for _, s := range sockets {
		switch n := counter[s.Local.Port()]; {
		case !s.Remote.IsValid():
		case n != nil:
			*n++
		case s.Unsent: // towards a server
			ofOthers++
		}
	}
	return max(l.Traffic.ConnsLeft(), ofProxy) + ofOthers
}
