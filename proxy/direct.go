package proxy

// DirectBalancer returns one for the service as it is configured now, or nil if there is none.
func (p *Proxy) DirectBalancer(name string) *DirectBalancer {
	f := p.frontend(name)
	if f == nil {
		return nil
	}
	return &DirectBalancer{service: f.service, config: f.config.Load(), clock: p.opts.Clock}
}
