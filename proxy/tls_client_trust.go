package proxy

import (
	"context"
	"time"

	"pen/internal/base/wait"
)

// trustCheckEvery is how often the files that decide about client certificates are checked for changes.
// Handshakes check the CA files too, but a service whose clients keep their connections may see no
// handshake for a long time.
const trustCheckEvery = time.Second

// watchClientTrust rereads f's files of client CAs and revocation lists when they change, until ctx
// ends. It sleeps while f asks for no client certificates.
func (p *Proxy) watchClientTrust(ctx context.Context, f *frontend) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-f.verifiesClients:
		}
		for f.trust.Load().VerifiesClients() && wait.Sleep(ctx, trustCheckEvery) {
			f.trust.Load().RefreshTrust() // without the proxy's lock, since this may wait for the disk
			p.mu.Lock()
			p.applyClientTrust(f)
			p.mu.Unlock()
		}
	}
}

// applyClientTrust makes f's HTTP clients reconnect if f's client CAs have changed, and enforces new
// revocation lists. The caller holds mu.
func (p *Proxy) applyClientTrust(f *frontend) {
	if lists := f.revocations(); lists != f.enforced {
		f.enforced = lists
		p.closeRevoked()
	}
	if t, cas := *f.terms.Load(), f.tls.Load().ClientCAs(); t.auth.cas != cas {
		t.auth.cas = cas
		f.terms.Store(&t)
		p.engine.termsChanged.Send()
	}
}
