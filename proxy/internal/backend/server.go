package backend

import (
	"log/slog"
	"net/netip"
	"sync/atomic"
	"time"

	"pen/internal/health"
	"pen/proxy/internal/balance"
	"pen/proxy/internal/localports"
	"pen/proxy/internal/tally"
	"pen/state"
)

// serverKey tells servers of a service apart: a slot, and the address in it.
type serverKey struct {
	index int            // the server's slot, or state.Emergency or state.Abuse
	addr  netip.AddrPort // the zero value for a Unix socket
	path  string         // the path of a Unix socket; empty for any other server
}

func serverKeyOf(index int, srv *state.Server) serverKey {
	if srv.Path() {
		return serverKey{index: index, path: srv.Host}
	}
	return serverKey{index: index, addr: netip.AddrPortFrom(srv.IP, srv.Port)}
}

// Server is the runtime state of one slot in a service's server list, for as long as the slot holds
// the same address. Connections point to it, so it outlives changes of the settings and even the
// slot itself.
type Server struct {
	serverKey
	label  atomic.Pointer[string] // the configured name; nil: none
	number atomic.Int32           // the number that operators see, see state.Numbers

	// Connections write the following fields often. The padding keeps them off the cache lines that
	// all loops read.
	_                        cacheLine
	conns                    atomic.Int64 // connections and pending connects, which the server's limits bound
	connects                 atomic.Int64 // the part of conns that is still connecting
	lastAccept               atomic.Int64 // state.Time of the server's last accept, or of when the field connects rose from 0
	attempts, sent, received atomic.Uint64
	portRotation             localports.Rotation // local ports to connect from
	idle                     idleConns
	_                        cacheLine

	foreign       atomic.Int64 // the part of conns that other nodes have, see Service.AddForeign
	unanswered    atomic.Int64 // the part of conns that is idle and has had no response, see Service.AddUnanswered
	failedTries   atomic.Int32 // connects by checks and the retrier that have failed in a row
	hasReturned   atomic.Bool  // a check or probe has connected after failures, see AwaitReturns
	reachedAt     atomic.Int64 // state.Time of the last successful connect by a check or a probe
	hangingSeenAt atomic.Int64 // state.Time at which the server was last found to hang, see findHanging
	silence
	failures         atomic.Uint64
	failedAt         atomic.Int64  // the mark: state.Time of the failure that last blacklisted the server; 0: none
	firstMark        atomic.Int64  // state.Time of the first failure mark since the server last had none
	externalFailedAt atomic.Int64  // the last failure mark set by an operator, another node or an earlier process
	outUntil         atomic.Int64  // state.Time until which an operator has taken the server out
	wanted           atomic.Uint32 // the state.ServerState that an operator has set
	clearableMark    atomic.Int64  // a value of failedAt that a success may clear before it expires
	confirmedFailure atomic.Int64  // a failure mark that this node has confirmed while serving, see isUnconfirmed
	trialFlowAt      atomic.Int64  // state.Time of the last trial flow, see isOnTrial

	down     atomic.Pointer[state.Down] // since when the server fails its health checks; nil: it does not
	missedAt atomic.Pointer[time.Time]  // when this node learned of a failure that it had missed, see adoptRoleVerdict
	watched  atomic.Bool                // this node checks the server, and the results count
	answer   atomic.Int32               // result of this node's last check: notAsked, answered or noAnswer

	firstCheck atomic.Pointer[firstCheck] // the first check that the server awaits; nil: none
	role       roleEvidence

	certificate atomic.Pointer[health.Validity] // from the last TLS handshake of a check; nil or zero: none

	lastFailure atomic.Pointer[serverFailure] // the latest failure of a client or the retrier here; nil: none
	failureLog  failureLog
	transitions transitions
	presence
	checks atomic.Uint64 // counts health checks and retrier probes

	notTransparent atomic.Bool // a connect could not use the client's address

	// Responses counts the server's responses. The event loops update it.
	Responses tally.Responses

	sync failureSync
}

// cacheLine is padding that keeps fields which different processors use on separate cache lines.
type cacheLine [64]byte

func newServer(id serverKey, srv *state.Server, marked viewContext) *Server {
	v := &Server{serverKey: id}
	v.setName(srv.Name)
	v.number.Store(int32(id.index))
	v.sync.stateFailedAt = srv.FailedAt
	v.sync.addr = srv.Address
	v.sync.port = srv.Port
	v.setOperatorState(srv)
	v.updateDown(srv.Down, marked)
	v.updateSilence(srv.Silent)
	v.setFailedAt(srv.FailedAt)
	return v
}

// key returns the server's hash key, which is the same on all nodes.
func (id serverKey) key() uint64 {
	if id.path != "" {
		return balance.PathKey(id.path)
	}
	return balance.AddrKey(id.addr)
}

// reserve counts one more connection if there are fewer than limit, and reports whether it did.
// Concurrent callers never exceed the limit.
func (v *Server) reserve(limit int64) bool {
	for {
		n := v.conns.Load()
		if n >= limit {
			return false
		}
		if v.conns.CompareAndSwap(n, n+1) {
			return true
		}
	}
}

// release undoes reserve.
func (v *Server) release() { v.conns.Add(-1) }

func (v *Server) stats() ServerStats {
	st := ServerStats{
		Conns:    int(v.conns.Load()),
		Pending:  int(v.connects.Load()),
		Foreign:  int(v.foreign.Load()),
		Sent:     v.sent.Load(),
		Received: v.received.Load(),
		Attempts: v.attempts.Load(),
		Failures: v.failures.Load(),
		FailedAt: state.Time(v.failedAt.Load()),
		OutUntil: state.Time(v.outUntil.Load()),
		Down:     v.downNow(),
		Silent:   v.silentNow(),
		Checks:   v.checks.Load(),
	}
	st.Down.Reason = health.PublicReason(st.Down.Reason)
	st.FailedProbes = int(v.failedTries.Load())
	st.FirstByte = v.firstByteTime.mean()
	st.CameUp, st.WentDown = v.transitionCounts()
	if f := v.lastFailure.Load(); f != nil {
		st.LastFailure = f.at
		st.Reason = f.reason
	}
	return st
}

// Index returns the server's slot, or state.Emergency or state.Abuse.
func (v *Server) Index() int { return v.index }

// Number returns the number by which operators know the server. It differs from Index after a
// renumbering.
func (v *Server) Number() int { return int(v.number.Load()) }

// Addr returns the server's address, or the zero value for a Unix socket.
func (v *Server) Addr() netip.AddrPort { return v.addr }

// Path returns the path of the server's Unix socket, or "".
func (v *Server) Path() string { return v.path }

// CountTraffic adds to the bytes sent to the server and received from it.
func (v *Server) CountTraffic(sent, received uint64) {
	v.sent.Add(sent)
	v.received.Add(received)
}

// FromLocalPort calls connect with the local ports to try for a connection to v, as
// localports.Rotation.Connect does.
func (v *Server) FromLocalPort(ports *localports.Range, now time.Time, connect func(port uint16) (inUse bool)) {
	v.portRotation.Connect(ports, now, v.conns.Load(), connect)
}

// NoteNotTransparent records that a connect to v could not use the client's address, and reports
// whether it was the first.
func (v *Server) NoteNotTransparent() (first bool) {
	return v.notTransparent.CompareAndSwap(false, true)
}

// Name returns the server's configured name, or "".
func (v *Server) Name() string {
	if name := v.label.Load(); name != nil {
		return *name
	}
	return ""
}

// setName gives the server the name that it has in the settings.
func (v *Server) setName(name string) {
	if name != v.Name() {
		v.label.Store(&name)
	}
}

// Attrs returns the log attributes that identify the server.
func (v *Server) Attrs() slog.Attr {
	if name := v.Name(); name != "" {
		return slog.Group("", "server", v.Number(), "server_name", name, "backend", v)
	}
	return slog.Group("", "server", v.Number(), "backend", v)
}

// String is how logs name the server.
func (v *Server) String() string {
	if v.path != "" {
		return v.path
	}
	return v.addr.String()
}

// HostName returns v's host name or address as the settings have it, or "localhost" for a Unix
// socket.
func (v *Server) HostName() string {
	if v.path != "" {
		return "localhost"
	}
	v.sync.mu.Lock()
	defer v.sync.mu.Unlock()
	return v.sync.addr.Host
}
