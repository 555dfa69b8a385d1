package daemon

import (
	"context"
	"net/netip"
	"os"
	"sync"

	"pen/cluster"
	"pen/internal/admin/commands"
	"pen/internal/admin/metrics"
	"pen/internal/base/inet"
	"pen/internal/base/notice"
	"pen/internal/config"
	"pen/internal/node/holder"
	"pen/internal/node/records"
	"pen/internal/node/survive"
	"pen/proxy"
	"pen/state"
)

// survivalOptions lets the data plane publish its records; nil on a node without addresses.
func (m *member) survivalOptions(announcer holder.Announcer) *proxy.Survival {
	if announcer == nil {
		return nil
	}
	table := m.records.Table(records.Surviving)
	return &proxy.Survival{
		Publish:     func(key string, value []byte) { table.Put(key, value) }, // the table counts what it drops
		Withdraw:    table.Delete,
		AdmitFlows:  func(accepted, dialed []inet.Flow) { m.kernelPath.Track(accepted, dialed) },
		ForgetFlows: func(flows []inet.Flow) { m.kernelPath.Untrack(flows) },
	}
}

// openSurvival connects the table of surviving connections to the data plane and the owner.
func (m *member) openSurvival() {
	fence := m.owner.Fence()
	if m.exec != nil {
		fence = m.exec.Fence
	}
	addresses, _ := fence.(survive.Addresses)
	m.kernelPath = &survive.KernelPath{
		Addresses: addresses,
		Virtual:   func() []netip.Addr { return virtualAddrs(m.local.Load()) },
		Use:       m.proxy.SetKernelPath,
		Log:       m.log,
	}
	m.survival = survive.New(survive.Config{
		Cluster: m.node, Table: m.records.Table(records.Surviving), Traffic: m.proxy, Kernel: m.kernelPath,
		StandBack: m.owner.StandBackFor("survive"), Impair: m.owner.Impairment(holder.SourceSurvive), Log: m.log,
	})
	m.records.Subscribe(records.Surviving, m.survival)
	locator, _ := fence.(survive.Locator)
	m.survey = survive.NewSurvey(survive.SurveyConfig{
		Cluster: m.node, Kernel: m.kernelPath, Locator: locator,
		SetOnNodes: m.proxy.SetOnNodes, ResetTowardsHolder: m.proxy.ResetTowardsHolder, Withhold: m.survival.Withhold,
		Call: func(ctx context.Context, peer cluster.ID, request []byte) ([]byte, error) {
			return m.records.Call(ctx, peer, records.Surviving, request)
		},
	})
	m.records.Handle(records.Surviving, m.survey.Answer)
}

// configureSurvival follows the settings.
func (m *member) configureSurvival(v *state.View) {
	needs := m.survivalNeeds(v)
	m.survival.SetNeeds(needs)
	if m.owner.HasAddresses() {
		m.survey.Configure(needs, proxy.ServersOfVirtualSources(v, virtualAddrs(m.local.Load())))
	}
}

// survivalNeeds returns what the services of v need on this node.
func (m *member) survivalNeeds(v *state.View) (n survive.Needs) {
	for _, s := range v.Services {
		if s.Survive && !config.Direct(s) && m.owner.HasAddresses() {
			n.Table, n.Kernel = true, n.Kernel || s.Protocol == state.TCP
		}
	}
	return n
}

// loadKernelPath loads the kernel path while the process still may, if the file or the stored
// settings need it, or a revision may.
func (m *member) loadKernelPath(file *state.View) {
	m.kernelPath.BeforeDrop(
		m.survivalNeeds(file).Kernel || m.survivalNeeds(m.node.View()).Kernel,
		os.Geteuid() == 0 && !m.local.Load().StoredConfig,
	)
}

// warnOfKernelPath tells whoever has reloaded the file if `survive` cannot work on this node.
func (m *member) warnOfKernelPath(ctx context.Context) {
	if !m.survivalNeeds(m.node.View()).Kernel {
		return
	}
	m.kernelPath.Start()
	if err := m.kernelPath.LoadErr(); err != nil {
		notice.Warn(ctx, "survive: %v", err)
	}
}

func (m *member) runSurvival(ctx context.Context) {
	var parts sync.WaitGroup
	parts.Go(func() { m.kernelPath.Run(ctx) })
	parts.Go(func() { m.survey.Run(ctx) })
	m.survival.Run(ctx)
	parts.Wait()
}

// survivalStatus returns what the commands show of the table.
func (m *member) survivalStatus() commands.SurvivalStatus {
	s := m.survival.Status()
	return commands.SurvivalStatus{Unavailable: s.Unavailable, Withheld: s.Withheld, Copies: s.Copies}
}

// survivalCounters reports on this node's table, if it is in use.
func (m *member) survivalCounters(t metrics.Sink) {
	if s := m.survival.Status(); s.Wanted || s.Records > 0 {
		t.Gauge("survive_records", s.Records, "Records in this node's table of connections: its own, or its copy of the holder's.")
		t.Gauge("survive_ready", s.Complete && s.Unavailable == "", "Whether this node has the whole table, and the kernel path if that is needed.")
		t.Counter("survive_records_dropped", s.Dropped, "Records that were not sent to the standbys because the table was full.")
	}
}
