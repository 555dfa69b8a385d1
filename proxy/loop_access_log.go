package proxy

import (
	"pen/internal/base/inet"
	"pen/proxy/internal/backend"
)

// accessInfos holds the access log data of a loop's connections, indexed like the slab. Nothing is
// allocated unless an OnClose hook is set, or `survive` needs the data.
type accessInfos struct {
	parts []*[chunkSize]accessInfo
}

// at returns the access info of the connection at index, or nil if it has none.
func (a *accessInfos) at(index int32) *accessInfo {
	if int(index/chunkSize) >= len(a.parts) {
		return nil
	}
	part := a.parts[index/chunkSize]
	if part == nil || part[index%chunkSize].start.IsZero() {
		return nil
	}
	return &part[index%chunkSize]
}

// openAccessInfo starts the access info of a connection, if an OnClose hook is set.
func (l *loop) openAccessInfo(c *conn, port uint16) {
	if l.onClose != nil {
		*l.accessInfos.slot(c.index) = accessInfo{start: l.now, port: port, protocol: c.frontend.settings.Load().Protocol}
	}
}

// slot returns the storage for the access info of the connection at index, whether it is in use or
// not.
func (a *accessInfos) slot(index int32) *accessInfo {
	for int(index/chunkSize) >= len(a.parts) {
		a.parts = append(a.parts, nil)
	}
	part := &a.parts[index/chunkSize]
	if *part == nil {
		*part = new([chunkSize]accessInfo)
	}
	return &(*part)[index%chunkSize]
}

// noteFirstByte records for the access log when the server's first byte arrived.
func (l *loop) noteFirstByte(c *conn) {
	if a := l.accessInfos.at(c.index); a != nil && a.firstByte == 0 {
		a.firstByte = a.elapsed(l.now)
	}
}

// reportClosed passes the access record of c to the OnClose hook, when c closes or, with HTTP,
// leaves its server. The caller has already counted the traffic.
func (l *loop) reportClosed(c *conn, a *accessInfo) {
	if a.cause == causeUnset {
		a.cause = c.cause()
	}
	if !c.isPastConnect() || c.server == nil {
		a.received += c.half[clientSide].read
	}
	if l.onClose != nil {
		a.fillRecord(&l.recordBuf, c.frontend, c.client, c.server, &c.selection, l.now)
		if secure := l.clientTLS(c); secure != nil {
			l.recordBuf.TLS = tlsInfoOf(secure.conn.ConnectionState())
		}
		l.meter.flush() // the connection's requests are reported before its close
		l.onClose(&l.recordBuf)
	}
	*a = accessInfo{}
}

// endTraces counts and logs the open requests of a closing HTTP connection, with the cause of the
// close.
func (l *loop) endTraces(c *conn) {
	why := c.cause()
	if a := l.accessInfos.at(c.index); a != nil && a.cause != causeUnset {
		why = a.cause
	}
	l.http.at(c.index).endTraces(why)
}

func (c *conn) servedBy() (*frontend, *backend.Server) { return c.frontend, c.server }

// cause derives from the state of c why it ends.
func (c *conn) cause() Cause { return phases[c.phase].cause(c) }

// sessionCause returns why the connection of an HTTP/2 client ends.
func (c *conn) sessionCause() Cause {
	if c.half[clientSide].is(readFailed | writeFailed) {
		return ClientReset
	}
	return ClientClosed
}

// connectCause returns why a connection ends that has not reached a server: no server was left, or the
// client has gone.
func (c *conn) connectCause() Cause {
	if c.server == nil {
		return causeOfSelection(&c.selection)
	}
	return ClientLeft
}

// relayCause returns why a connection ends that is past its connect, judging by which side has failed,
// or else by which closed first.
func (c *conn) relayCause() Cause {
	clientHalf, serverHalf := &c.half[clientSide], &c.half[serverSide]
	switch {
	case c.server == nil:
		return causeOfSelection(&c.selection)
	case serverHalf.flags&(readFailed|writeFailed) != 0:
		return ServerReset
	case clientHalf.flags&(readFailed|writeFailed) != 0:
		return ClientReset
	case serverHalf.is(endForwarded), serverHalf.is(readEnded) && !clientHalf.is(readEnded):
		return ServerClosed
	}
	return ClientClosed
}

// reportRequest passes data from the client to the OnRequest hook.
func (l *loop) reportRequest(c *conn, data []byte) {
	l.requestBuf = Request{
		At:     l.now,
		Client: inet.Canonical(c.client),
		Server: c.server.Addr().Addr(),
		Path:   c.server.Path(),
		Data:   data[:min(len(data), MaxRequestData)],
	}
	l.onRequest(&l.requestBuf)
}
