package daemon

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"pen/cluster"
	"pen/internal/config"
)

// Changed virtual addresses take effect only when the files of all possible holders agree: an
// address that only some nodes know would vanish at the next failover. Each node queries the others
// after a reload and then once a second, and switches when all agree. Nodes that are down do not
// count: they read their file when they start, and are only partly eligible if it lacks an address.

// vipQuery is how a node asks another for the addresses of its file.
const vipQuery = "vip"

// Interval and timeout of the queries while the files differ.
const (
	vipQueryInterval = time.Second
	vipQueryTimeout  = time.Second
)

// readVIPs records the addresses in the reloaded file and tries to switch to them. The note says
// why they are not in force yet; restart means that they need a restart.
func (m *member) readVIPs(file *config.Local) (note string, restart bool) {
	now := m.local.Load().VIPs
	switch {
	case m.self.Witness:
		m.setLocal(func(l *config.Local) { l.VIPs = file.VIPs })
		return "", false
	case len(now) == 0 || len(file.VIPs) == 0:
		return "", vipsText(now) != vipsText(file.VIPs)
	case file.Announce.Method() != m.local.Load().Announce.Method():
		return "", true // the addresses were checked for a way of announcing that is not in force
	}
	if vipsText(now) != vipsText(file.VIPs) {
		if err := m.host.checkAddresses(vipConfig(file, m.log)); err != nil {
			return err.Error(), true
		}
	}
	m.owner.ExpectAddresses(vipConfig(file, m.log).Addresses)
	m.fileVIPs.Store(&file.VIPs)
	ctx, cancel := context.WithTimeout(m.holds, vipQueryTimeout)
	defer cancel()
	missing, err := m.switchToFileVIPs(ctx)
	switch {
	case err != nil:
		return err.Error(), true
	case len(missing) > 0:
		m.vipsRead.Send()
		return "vip: in force when all nodes have read the same; not yet: " + strings.Join(missing, ", "), false
	}
	return "", false
}

// followVIPs changes to the addresses of this node's file once all nodes have them.
func (m *member) followVIPs(ctx context.Context) {
	var again <-chan time.Time // nil: the addresses of the file are in force
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.vipsRead:
		case <-again:
		}
		again = nil
		missing, err := m.switchToFileVIPs(ctx)
		if err != nil {
			m.log.Error("virtual addresses stay as they are", "err", err)
		}
		if len(missing) > 0 {
			again = time.After(vipQueryInterval)
		}
	}
}

// switchToFileVIPs switches to the addresses of this node's file, or returns the nodes whose files
// do not have them yet.
func (m *member) switchToFileVIPs(ctx context.Context) (missing []string, err error) {
	m.vipChange.Lock()
	defer m.vipChange.Unlock()
	want, now := *m.fileVIPs.Load(), m.local.Load().VIPs
	if slices.Equal(want, now) {
		return nil, nil
	}
	if missing = m.nodesWithoutVIPs(ctx, vipsText(want)); len(missing) > 0 {
		return missing, nil
	}
	m.useVIPs(want) // first: a new address needs its listeners, and an old one must still send resets
	if err := m.owner.SetAddresses(vipConfig(m.local.Load(), m.log).Addresses); err != nil {
		m.useVIPs(now)
		return nil, err
	}
	return nil, nil
}

// useVIPs makes services with a bare port listen on vips.
func (m *member) useVIPs(vips []config.VIP) {
	m.setLocal(func(l *config.Local) { l.VIPs = vips })
	m.configure()
}

// nodesWithoutVIPs names the other nodes whose files have other addresses.
func (m *member) nodesWithoutVIPs(ctx context.Context, want string) (missing []string) {
	ctx, cancel := context.WithTimeout(ctx, vipQueryTimeout)
	defer cancel()
	var asking sync.WaitGroup
	var mu sync.Mutex
	for _, other := range m.node.Status().Members {
		if other.Self || !other.Alive || other.Role == cluster.RoleWitness {
			continue
		}
		asking.Go(func() {
			has, err := m.node.Query(ctx, other.ID.String(), vipQuery)
			if err == nil && string(has) == want {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			missing = append(missing, other.Name)
		})
	}
	asking.Wait()
	slices.Sort(missing)
	return missing
}

// vipsText returns a canonical form of the addresses. It omits the interfaces, which differ between
// nodes.
func vipsText(vips []config.VIP) string {
	var all []string
	for _, v := range vips {
		all = append(all, v.Prefix.String())
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}
