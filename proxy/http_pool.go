package proxy

import (
	"slices"
	"time"

	"pen/proxy/internal/backend"
	"pen/state"
)

// serverIdleTime is how long a connection stays in a pool. It is below the common keep-alive
// timeout of five seconds, since a request that crosses the server's close cannot always be repeated.
const serverIdleTime = 4 * time.Second

// poolKey names idle server connections that can stand in for each other.
//
// Those without an owner are shared by all clients of the service. They do not count against their
// server, which is selected for each request. Those of an owner, an HTTP/2 client, are like the kept
// connection of an HTTP/1 client: they go on counting, and the next request needs no selection.
type poolKey struct {
	service *frontend
	server  *backend.Server // nil with an owner
	owner   *http2Client
	grpc    bool // they speak HTTP/2
}

// idleConn is a connection in a pool.
type idleConn[C comparable] struct {
	conn      C
	server    *backend.Server
	selection backend.Selection // that chose the server
	since     time.Time
}

// serverPool holds an engine's idle server connections, of type C. Each takes a descriptor of the
// budget, and a service has at most conn_max. The engine guards the pool if it needs to.
type serverPool[C comparable] struct {
	files *fileBudget
	close func(C)
	idle  map[poolKey][]idleConn[C] // oldest first
}

// put adds the connection of a request that has ended, or closes it. It takes over the request's
// reservation of the server.
func (p *serverPool[C]) put(key poolKey, c idleConn[C], now state.Time) {
	f := key.service
	if key.owner == nil {
		f.backend.Release(c.server)
	}
	full := f.idleServerConns.Add(1) > int64(f.settings.Load().ConnMax)
	p.files.forceFiles(1)
	if full || p.files.filesLeft() < FilesPerConn || key.unwanted(c.server, now) {
		p.drop(key, c)
		return
	}
	if p.idle == nil {
		p.idle = map[poolKey][]idleConn[C]{}
	}
	p.idle[key] = append(p.idle[key], c)
}

// unwanted reports whether no request will ask for a connection to v under this key.
func (key poolKey) unwanted(v *backend.Server, now state.Time) bool {
	if key.owner != nil {
		return key.service.backend.MustLeave(v, key.owner.from.addr, now)
	}
	return key.service.backend.IsLeaving(v, now) || !key.service.sharesServers()
}

// take removes the connection for x's request that was used last, so that surplus ones expire.
// usable may be nil. With an owner, the caller takes over the reservation of the server.
func (p *serverPool[C]) take(key poolKey, x *httpExchange, now state.Time, usable func(C) bool) (idleConn[C], bool) {
	for i, c := range slices.Backward(p.idle[key]) {
		if key.owner != nil && !x.suits(key.service, c.server, now) {
			continue
		}
		p.idle[key] = slices.Delete(p.idle[key], i, i+1)
		if key.owner != nil && key.unwanted(c.server, now) || usable != nil && !usable(c.conn) {
			p.drop(key, c)
			continue
		}
		p.uncount(key)
		key.service.reusedServerConns.Add(1)
		return c, true
	}
	return idleConn[C]{}, false
}

// hasOwn reports whether the client of stream x has an idle connection that x may use at f.
func (p *serverPool[C]) hasOwn(f *frontend, x *httpExchange, now state.Time) bool {
	return slices.ContainsFunc(p.idle[x.stream.ownKey(f)], func(c idleConn[C]) bool { return x.suits(f, c.server, now) })
}

// remove closes one connection, if it is in the pool.
func (p *serverPool[C]) remove(key poolKey, conn C) {
	p.dropIf(key, func(c *idleConn[C]) bool { return c.conn == conn })
}

// removeOwn closes the connections of an HTTP/2 client that has gone.
func (p *serverPool[C]) removeOwn(owner *http2Client) {
	for f := range owner.services {
		for _, grpc := range [...]bool{false, true} {
			p.dropIf(poolKey{service: f, owner: owner, grpc: grpc}, func(*idleConn[C]) bool { return true })
		}
	}
}

// removeAll closes all connections.
func (p *serverPool[C]) removeAll() {
	for key := range p.idle {
		p.dropIf(key, func(*idleConn[C]) bool { return true })
	}
}

// poolSweepEvery is how often sweep is called, unless the pool isEmpty.
const poolSweepEvery = 100 * time.Millisecond

// sweep closes the connections that have expired, or whose server is down or leaving.
func (p *serverPool[C]) sweep(at time.Time, now state.Time) {
	for key := range p.idle {
		p.dropIf(key, func(c *idleConn[C]) bool { return at.Sub(c.since) >= serverIdleTime || key.unwanted(c.server, now) })
	}
}

func (p *serverPool[C]) isEmpty() bool { return len(p.idle) == 0 }

func (p *serverPool[C]) dropIf(key poolKey, unwanted func(*idleConn[C]) bool) {
	all, ok := p.idle[key]
	if !ok {
		return
	}
	kept := all[:0]
	for i := range all {
		if unwanted(&all[i]) {
			p.drop(key, all[i])
		} else {
			kept = append(kept, all[i])
		}
	}
	clear(all[len(kept):])
	if p.idle[key] = kept; len(kept) == 0 {
		delete(p.idle, key)
	}
}

func (p *serverPool[C]) drop(key poolKey, c idleConn[C]) {
	if key.owner != nil {
		key.service.backend.Release(c.server)
	}
	p.close(c.conn)
	p.uncount(key)
}

func (p *serverPool[C]) uncount(key poolKey) {
	key.service.idleServerConns.Add(-1)
	p.files.releaseFiles(1)
}
