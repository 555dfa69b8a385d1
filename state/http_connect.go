package state

// Connect says whether the servers of an HTTP service are forward proxies, which get CONNECT requests.
type Connect uint8

// The values of http_connect.
const (
	ConnectUnset Connect = iota // no line has decided
	ConnectOn
	ConnectOff
	// ConnectKept is what the migration gives a bare service whose tunnels no line has asked for. It acts like
	// ConnectUnset, but the previous release passes CONNECT on, so a site that goes back to it keeps working.
	ConnectKept
)

// IsDecided reports whether a line or a command has chosen the value.
func (c Connect) IsDecided() bool { return c == ConnectOn || c == ConnectOff }

// IsBareHTTP reports whether the service listens for HTTP, and nothing shows that it is a web site: it has
// no certificate, route or divert, and not port 80.
func (s *Service) IsBareHTTP() bool {
	if s.Listen.Text == "" || !s.HTTP.Heads {
		return false
	}
	isSite := s.TLS.Enabled() || len(s.Routes) > 0 || len(s.Diverts) > 0 || s.HasPort(80)
	return !isSite
}

// TunnelsUnasked reports whether the service passes on the CONNECT requests of its own listener without
// http_connect, in a state of that level. It may be a classic -H, which gets the setting from the migration,
// and the survivor of a pair cannot commit that.
func (s *Service) TunnelsUnasked(l Level) bool {
	return l < BaseLevel && s.Name == DefaultService && s.IsBareHTTP() && !s.HTTP.Connect.IsDecided()
}
