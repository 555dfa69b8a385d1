package checks

import (
	"slices"
	"strings"

	"pen/internal/base/ciphers"
	"pen/internal/config"
	"pen/state"
)

// tlsKeyword returns the keyword that has turned on TLS in a service.
func tlsKeyword(s *state.Service) string {
	if s.TLS.Certificate == "" {
		return state.OptACME.String()
	}
	return state.OptTLSCertificate.String()
}

// tls reports TLS settings that conflict.
func (c *checkRun) tls(s *state.Service) {
	t := s.TLS
	if !t.Enabled() {
		return
	}
	c.acme(s)
	at := position{s.Name, tlsKeyword(s), 0}
	if s.Protocol == state.UDP {
		c.errorf(at, "TLS is for TCP: protocol udp and %s cannot be combined", at.word)
	}
	if t.Client != state.ClientCertificateOff && t.CAFile+t.CAPath+t.SNIPath == "" && s.Listen.Text != "" && !c.broken {
		what := "ssl_client_certificate needs the clients' CAs, since the system's admit nobody: name them with ssl_ca_file, or -G"
		c.findings = append(c.findings, c.fault(c.positions[position{s.Name, "ssl_client_certificate", 0}], config.InService(s.Name, what)))
	}
	if _, err := ciphers.Parse(t.Ciphers); err != nil {
		at := c.positions[position{s.Name, "ssl_ciphers", 0}]
		c.findings = append(c.findings, c.fault(at, config.InService(s.Name, "ssl_ciphers: "+err.Error())))
	}
	for protocol := range strings.SplitSeq(s.ALPN, ",") {
		if s.HTTP.Heads && !slices.Contains([]string{"", "h2", "http/1.1", "http/1.0"}, protocol) {
			c.errorf(position{s.Name, "ssl_alpn", 0}, "ssl_alpn %s: a service with http speaks h2 and http/1.1", protocol)
		}
	}
}

// acme reports what keeps a service's certificates from being ordered or kept.
func (c *checkRun) acme(s *state.Service) {
	at := position{s.Name, "acme", 0}
	switch n := len(c.View.ACMENames()); {
	case s.TLS.ACME == "" || s.Listen.Text == "":
	case c.View.Global.ACME.Account == "":
		c.errorf(at, "acme needs acme_account EMAIL, which accepts the terms of the CA")
	case c.View.Global.ACME.DNS == state.DNSProvider{} && slices.ContainsFunc(s.ACMENames(), state.IsWildcard):
		c.errorf(at, "acme: a wildcard needs a DNS challenge: add acme_dns")
	case n > state.MaxACMENames:
		c.errorf(at, "acme: the services have %d names, and the limit is %d", n, state.MaxACMENames)
	case c.Local.DataDir == "" && !c.Local.Clustered():
		c.warnf(at, "acme without data_dir orders new certificates at each start, and Let's Encrypt issues five a week for a name: add data_dir")
	}
}

// acmeDNS reports the settings of dns-01 that do not fit together.
func (c *checkRun) acmeDNS() {
	if a := c.View.Global.ACME; a.DNS.Host != "" && a.DNSKeyFile == "" {
		c.errorf(position{word: "acme_dns"}, "acme_dns rfc2136 needs acme_dns_key_file FILE")
	}
}

// serverTLS reports ssl_servers in a service that cannot use it.
func (c *checkRun) serverTLS(s *state.Service) {
	if s.ServerTLS.Mode != state.ServerTLSOff && !state.OptServerTLS.HonouredBy(s.Engine()) {
		c.errorf(position{s.Name, "ssl_servers", 0}, "ssl_servers is for connections that pen makes: not with protocol udp or dsr_if")
	}
}

// A route's target may ask for client certificates itself. The handshake finds that target by the server
// name, so every other way to it needs a listener that asks all its clients.

// certifiedWay reports a route or `divert` line whose clients could not show the certificate that its
// target asks for. name is the name of the route's pattern, and empty for `divert`.
func (c *checkRun) certifiedWay(at position, name string, from, to *state.Service) {
	switch {
	case !to.TLS.AsksClients() || to.Name == from.Name:
	case !from.TLS.Enabled():
		c.plainWay(at, from, to)
	case to.Listen.Text != "" && to.TLS.SNIPath != "" && !sharesCAs(&to.TLS, &from.TLS):
		c.refusef(at, "%s would bypass the CAs in ssl_sni_path of service %s: only the service that listens uses that directory, so name the same files in both",
			at.word, to.Name)
	case from.TLS.AsksFor(&to.TLS):
	case !to.TLS.NamesCAs():
		c.refusef(at, "%s: ssl_client_certificate of service %s needs the clients' CAs: name them there with ssl_ca_file", at.word, to.Name)
	case name == "" || !c.asksByName(from, name, to):
		c.refusef(at, "%s: the handshake cannot know that a client wants service %s, and so would not ask for its certificate: "+
			"route a whole name there, or give this service ssl_client_certificate and the same CAs", at.word, to.Name)
	}
}

func sharesCAs(to, from *state.TLS) bool {
	return from.AsksClients() && to.CAFile == from.CAFile && to.CAPath == from.CAPath && to.SNIPath == from.SNIPath
}

// asksByName reports whether the handshakes for a pattern's name ask for a certificate from the CAs of to.
func (c *checkRun) asksByName(from *state.Service, name string, to *state.Service) bool {
	whole := c.wholeNameRoute(from, name)
	named := c.View.Service(whole.To)
	return whole.To != "" &&
		named != nil &&
		named.TLS.AsksClients() &&
		named.TLS.CAFile == to.TLS.CAFile &&
		named.TLS.CAPath == to.TLS.CAPath
}

// plainWay reports a way without TLS to a service that asks for certificates, unless it leads to a redirect.
func (c *checkRun) plainWay(at position, from, to *state.Service) {
	switch {
	case to.TLS.SparesClientsOf(&from.TLS, c.behindTLS[to.Name]):
	case !from.HTTP.Heads:
		c.refusef(at, "%s would bypass ssl_client_certificate of service %s: this port has no TLS, so add ssl_certificate or remove the line", at.word, to.Name)
	case to.TLS.Client == state.ClientCertificateRequired && !redirectsToHTTPS(from, to):
		c.refusef(at, "%s: service %s requires a client certificate, and this port has no TLS: add `redirect https` to one of the two, or remove the line",
			at.word, to.Name)
	}
}

// targetCertificates reports the client certificate settings of a target that cannot act as they stand.
func (c *checkRun) targetCertificates(s *state.Service) {
	if !s.TLS.AsksClients() || !c.behindTLS[s.Name] || c.broken {
		return
	}
	if s.Listen.Text != "" && !s.TLS.Enabled() {
		c.plainWay(position{s.Name, "listen", 0}, s, s)
	}
	own := setting{s, "ssl_crl_file", c}
	if s.Listen.Text == "" && s.TLS.CRLFile != "" && !s.TLS.NamesCAs() && !own.isSameIn(own.verifiers()) {
		c.refusef(position{s.Name, own.word, 0}, "ssl_crl_file needs the CAs that have signed it: name them here with ssl_ca_file")
	}
}

// unaskedCAs reports the CAs of a service that ends TLS, if no line says whether its clients need a
// certificate. Such CAs only complete the chain, and the service admits everybody. A command only gets a
// warning, since the CAs must come before ssl_client_certificate.
func (c *checkRun) unaskedCAs(s *state.Service) {
	decides := s.TLS.AsksClients() || c.mentions(position{s.Name, "ssl_client_certificate", 0})
	if !s.TLS.Enabled() || decides || c.broken {
		return
	}
	type source struct{ word, name string }
	sources := []source{{"ssl_ca_file", "ssl_ca_file"}, {"ssl_ca_path", "ssl_ca_path"}}
	if c.HasNamedCAs != nil && c.HasNamedCAs(s) {
		sources = append(sources, source{"ssl_sni_path", "a file NAME.ca in ssl_sni_path"})
	}
	for _, cas := range sources {
		at, own := position{s.Name, cas.word, 0}, setting{s, cas.word, c}
		line := c.writerOf(at)
		if line == nil || !own.isOn() || c.ineffective[at] {
			continue
		}
		what := cas.name + " alone admits every client: add `ssl_client_certificate require`, " +
			"or `ssl_client_certificate off` if these CAs only complete the chain"
		f := c.finding(line.Context != config.InControl, line.Pos, config.InService(s.Name, what))
		f.Idle = line.Context == config.InControl
		c.findings = append(c.findings, f)
	}
}

// verifiers returns the other services that end the TLS of clients for the setting's service.
func (s *setting) verifiers() (all []*state.Service) {
	for _, from := range s.entries() {
		if from.TLS.Enabled() && s.all.ways.usual[way{from.Name, s.Name}] {
			all = append(all, from)
		}
	}
	return all
}

// isCAKeyword reports whether a keyword names the CAs of clients.
func isCAKeyword(word string) bool { return strings.HasPrefix(word, "ssl_ca_") }

// requiresMore reports whether the service to requires a client certificate, and the other does not.
func requiresMore(to, other *state.Service) bool {
	return to.TLS.Client == state.ClientCertificateRequired && other.TLS.Client != state.ClientCertificateRequired
}
