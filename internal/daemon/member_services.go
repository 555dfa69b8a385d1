package daemon

import (
	"context"
	"time"

	"pen/internal/base/ticks"
	"pen/internal/base/wait"
	"pen/internal/node/holder"
)

// configured records which settings the data plane has not taken.
func (m *member) configured(err error) {
	m.configureSurvival(m.node.View()) // first, or this node is eligible without the table
	if m.savedClientsDue() {
		m.adoptSavedClients() // a node without virtual addresses begins no term, and may serve at once
	}
	m.owner.Configured(err)
	m.isConfigured.Store(true)
	// Without a recheck, a leader that is ready would be replaced as ineligible.
	m.owner.Recheck()
}

// notOpenErr returns an error until the data plane has been given the settings.
func (m *member) notOpenErr() error {
	if !m.isConfigured.Load() {
		return holder.ErrNotOpen
	}
	return nil
}

const serviceCheckInterval = 2 * time.Second

// watchCertificates notices a replaced certificate, until ctx ends.
func (m *member) watchCertificates(ctx context.Context) {
	for wait.Sleep(ctx, ticks.Until(serviceCheckInterval)) {
		m.proxy.RefreshCertificates()
	}
}
