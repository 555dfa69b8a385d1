package daemon

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"pen/internal/config"
	"pen/vip"
)

// Other virtual addresses in the file of one node count when the files of all nodes that may hold them have
// the same: one that only some could hold would be gone with the next holder. Each node asks the others,
// when it has read its file and then once a second, and changes when all agree. Who is away does not
// count: it reads its file when it starts.

// vipQuery is how a node asks another for the addresses of its file.
const vipQuery = "vip"

// How often nodes are asked while their files differ, and how long they may take.
const (
	vipQueryInterval = time.Second
	vipQueryTimeout  = time.Second
)

// readVIPs takes note of the addresses that this node's file has now. The note tells what keeps them from being in
// force; restart says that only a start helps.
func (m *member) readVIPs(file *config.Local) (note string, restart bool) {
	now := m.local.Load().VIPs
	switch {
	case m.self.Witness:
		m.setLocal(func(l *config.Local) { l.VIPs = file.VIPs })
		return "", false
	case m.vip == nil || len(file.VIPs) == 0:
		return "", vipsText(now) != vipsText(file.VIPs)
	}
	if vipsText(now) != vipsText(file.VIPs) {
		if err := vip.Check(vipConfig(file, m.log)); err != nil {
			return err.Error(), true
		}
	}
	m.fileVIPs.Store(&file.VIPs)
	ctx, cancel := context.WithTimeout(m.holds, vipQueryTimeout)
	defer cancel()
	missing, err := m.switchToFileVIPs(ctx)
	switch {
	case err != nil:
		return err.Error(), true
	case len(missing) > 0:
		select {
		case m.vipsRead <- struct{}{}:
		default:
		}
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

// switchToFileVIPs changes to the addresses of this node's file, or returns the nodes that do not have them.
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
	m.useVIPs(want) // listeners first: the kernel refuses clients where there is none
	if err := m.vip.SetAddresses(vipConfig(m.local.Load(), m.log).Addresses); err != nil {
		m.useVIPs(now)
		return nil, err
	}
	return nil, nil
}

// useVIPs has services that listen on a port alone listen there.
func (m *member) useVIPs(vips []config.VIP) {
	m.setLocal(func(l *config.Local) { l.VIPs = vips })
	m.proxy.SetVirtual(virtual(m.local.Load()))
	m.configure()
}

// nodesWithoutVIPs names the other nodes whose files have other addresses.
func (m *member) nodesWithoutVIPs(ctx context.Context, want string) (missing []string) {
	ctx, cancel := context.WithTimeout(ctx, vipQueryTimeout)
	defer cancel()
	var asking sync.WaitGroup
	var mu sync.Mutex
	for _, other := range m.node.Status().Members {
		if other.Self || !other.Alive || other.Role == "witness" {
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

// vipsText is the same for the same addresses. The interfaces are each node's own.
func vipsText(vips []config.VIP) string {
	var all []string
	for _, v := range vips {
		all = append(all, v.Prefix.String())
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}
