package state

// Connect says whether the servers of an HTTP service are forward proxies, which get CONNECT requests.
type Connect uint8

// The values of http_connect.
const (
	ConnectUnset Connect = iota // no line has decided
	ConnectOn
	ConnectOff
	// ConnectKept is what a bare service gets when the state rises to ConnectLevel. It tunnels until a
	// line decides.
	ConnectKept
)

// ConnectLevel is the state level that http_connect needs.
const ConnectLevel Level = 12

// IsBareHTTP reports whether the service listens for HTTP, and nothing shows that it is a web site: it has
// no certificate, route or divert, and not port 80.
func (s *Service) IsBareHTTP() bool {
	if s.Listen.Text == "" || !s.HTTP.Heads {
		return false
	}
	isSite := s.TLS.Enabled() || len(s.Routes) > 0 || len(s.Diverts) > 0 || s.HasPort(80)
	return !isSite
}

// TunnelsUnasked reports whether the service passes on the CONNECT requests of its own listener although
// no line says so, in a state of that level.
func (s *Service) TunnelsUnasked(l Level) bool {
	return s.IsBareHTTP() && (s.HTTP.Connect == ConnectKept || l < ConnectLevel)
}

// KeepTunnels returns the operations that let the services of a state below ConnectLevel go on tunnelling
// at that level.
func (v *View) KeepTunnels() (ops []Op) {
	for _, s := range v.Services {
		if v.Level() < ConnectLevel && s.IsBareHTTP() && s.HTTP.Connect == ConnectUnset {
			ops = append(ops, Set{Service: s.Name, Option: OptHTTPConnect, Value: Int(int(ConnectKept))})
		}
	}
	return ops
}
