package proxy

import "pen/proxy/internal/backend"

// A DirectBalancer selects servers for direct server return, as a DirectTable.
type DirectBalancer = backend.DirectBalancer

// A DirectTable maps each client to a server.
type DirectTable = backend.DirectTable

// Denied stands for the server of a client that may not use the service.
const Denied = backend.Denied

// DirectBalancer returns one for the service as it is configured now, or nil if there is none.
func (p *Proxy) DirectBalancer(name string) *DirectBalancer {
	f := p.frontend(name)
	if f == nil {
		return nil
	}
	return f.backend.DirectBalancer()
}
