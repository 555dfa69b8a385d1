package health

import "context"

// tcp is a connect and nothing more.
type tcp struct{}

func (tcp) talk(context.Context, *conn, *Server) error { return nil }
