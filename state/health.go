package state

// updateFailedAt changes the mark of a server to what next makes of it, if the slot is
// still about the server of that address. News that come late are no error.
func (d *viewDraft) updateFailedAt(service string, i int, was Address, port uint16, next func(Time) Time) error {
	server := d.serverAt(service, i, was, port)
	if server == nil || next(server.FailedAt) == server.FailedAt {
		return nil
	}
	slot, err := d.writableServer(service, i)
	if err == nil {
		slot.FailedAt = next(slot.FailedAt)
	}
	return err
}

// updateHealth notes what checks or clients have found. News that come late are no error.
func (d *viewDraft) updateHealth(u UpdateHealth) error {
	if err := u.To.check(); err != nil {
		return err
	}
	server := d.serverAt(u.Service, u.Index, u.Was, u.Port)
	if server == nil || server.verdict(u.Silent).Since != u.From || *server.verdict(u.Silent) == u.To {
		return nil
	}
	slot, err := d.writableServer(u.Service, u.Index)
	if err == nil {
		*slot.verdict(u.Silent) = u.To
	}
	return err
}

// verdict is what checks have found, or clients.
func (s *Server) verdict(silent bool) *Down {
	if silent {
		return &s.Silent
	}
	return &s.Down
}

// serverAt returns a server if it is still the one of that address, or nil.
func (d *viewDraft) serverAt(service string, i int, was Address, port uint16) *Server {
	s := d.view.Service(service)
	if s == nil {
		return nil
	}
	was.IP = was.IP.Unmap()
	if server := s.Server(i); server != nil && server.Address == was && server.Port == port {
		return server
	}
	return nil
}

func (d *viewDraft) writableServer(service string, i int) (*Server, error) {
	s, err := d.writableService(service)
	if err != nil {
		return nil, err
	}
	return s.makeSlot(i)
}
