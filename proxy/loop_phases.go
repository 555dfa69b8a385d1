package proxy

import (
	"time"

	"pen/proxy/internal/sock"
)

// phase is what a connection is doing or waiting for. Its row in the table phases says how such a
// connection behaves; the order of the constants means nothing. DESIGN.md draws the usual sequences.
type phase uint8

const (
	phaseFree            phase = iota // the conn is unused, and on the free list
	phaseProxyHeader                  // waits for the PROXY header
	phaseHandshake                    // in the TLS handshake with the client
	phaseClientHello                  // waits for the TLS server name
	phaseDummyPage                    // waits for client data, see dummyPage
	phaseRequest                      // waits for the head of a request, without a server
	phaseChallenge                    // waits for an ACME challenge lookup
	phaseAuth                         // waits for a verdict of auth, see authWait
	phaseMultiplexed                  // an HTTP/2 client, see loopSession
	phaseNoSlot                       // an HTTP/2 stream that waits for a connection slot
	phaseQueued                       // waits in the queue for a free server
	phasePaused                       // waits for a server that has just failed
	phaseNoFiles                      // waits for a descriptor to connect with, or for another loop, see makeRoom
	phaseBacklogFull                  // waits for room in the backlog of a server on a Unix socket
	phaseConnecting                   // waits for a connect; also while a server is being selected
	phaseServerHandshake              // in the TLS handshake with the server
	phaseOpen                         // data is relayed between client and server
	phaseClosing                      // a side has failed, or pen ends the connection; buffered data is still delivered
	phaseLastAnswer                   // pen sends its own HTTP response, or lingers after the last one
	phaseFlow                         // UDP: has only a socket to the server, see flow
	phasePromoted                     // has no sockets: the kernel relays it, see promotedConn
	phaseCount
)

// phaseRules say what happens to a connection in one phase. No field has a default.
type phaseRules struct {
	onEvent  eventHandler              // handles an event; handleEvent has already set the flags for reading
	deadline func(*loop, *conn) tick   // when onTimer is due; 0: never
	onTimer  connAction                // handles the timer; may be called early, and then sets it again
	end      func(*loop, *conn, Cause) // ends the connection on pen's initiative, see flushAndClose
	settle   connAction                // runs in close, before the access record is written
	release  connAction                // runs in close, after the access record: frees what the phase holds
	cause    func(*conn) Cause         // why the connection ended, for the access log, unless setCause has said so

	pastConnect property // the server, if any, counts the connection as open, and its traffic is counted
	holdsStream property // relayed data may wait in the connection's sockets, see measureBuffers
}

type (
	eventHandler = func(l *loop, c *conn, side int, events sock.Events)
	connAction   = func(*loop, *conn)
)

// property is a boolean whose zero value is neither yes nor no, so that a row of phases cannot leave
// it out unnoticed.
type property uint8

const (
	no property = iota + 1
	yes
)

// phases has the rules for each phase. It is filled by init, because the functions in it refer to it.
var phases [phaseCount]phaseRules

func init() {
	phases = [phaseCount]phaseRules{
		phaseFree: {
			onEvent:     ignoreEvent,
			deadline:    never,
			onTimer:     noAction,
			end:         by(noAction),
			settle:      noAction,
			release:     noAction,
			cause:       always(causeUnset),
			pastConnect: no,
			holdsStream: no,
		},
		phaseProxyHeader: {
			onEvent:     (*loop).onProxyHeaderEvent,
			deadline:    after(proxyHeaderTimeout),
			onTimer:     ifLate((*loop).rejectLateHeader),
			end:         by((*loop).abort),
			settle:      noAction,
			release:     (*loop).forgetProxyHeader,
			cause:       always(ClientLeft),
			pastConnect: no,
			holdsStream: no,
		},
		phaseHandshake: {
			onEvent:     (*loop).onHandshakeEvent,
			deadline:    (*loop).handshakeDeadline,
			onTimer:     (*loop).onHandshakeTimer,
			end:         by((*loop).abort),
			settle:      noAction,
			release:     (*loop).abandonHandshake,
			cause:       always(ClientLeft),
			pastConnect: no,
			holdsStream: no,
		},
		phaseClientHello: {
			onEvent:     onAny((*loop).readClientHello),
			deadline:    after(handshakeGrace),
			onTimer:     ifLate((*loop).onClientHelloTimer),
			end:         by((*loop).abort),
			settle:      noAction,
			release:     (*loop).forgetClientHello,
			cause:       always(ClientLeft),
			pastConnect: no,
			holdsStream: no,
		},
		phaseDummyPage: {
			onEvent:     onAny((*loop).continueDummyPage),
			deadline:    (*loop).quietDeadline,
			onTimer:     ifLate((*loop).endIdle),
			end:         by((*loop).close),
			settle:      noAction,
			release:     noAction,
			cause:       always(ClientLeft),
			pastConnect: no,
			holdsStream: no,
		},
		phaseRequest: {
			onEvent:     onAny((*loop).readFirstRequest),
			deadline:    (*loop).requestDeadline,
			onTimer:     (*loop).onRequestTimer,
			end:         by((*loop).endServerless),
			settle:      noAction,
			release:     noAction,
			cause:       always(ClientLeft),
			pastConnect: no,
			holdsStream: yes,
		},
		phaseChallenge: {
			onEvent:     (*loop).onWaitingEvent,
			deadline:    after(2 * challengeTimeout),
			onTimer:     ifLate((*loop).close),
			end:         by((*loop).abort),
			settle:      noAction,
			release:     noAction,
			cause:       always(ACMEChallenge),
			pastConnect: no,
			holdsStream: no,
		},
		phaseAuth: {
			onEvent:     (*loop).onAuthEvent,
			deadline:    (*loop).authDeadline,
			onTimer:     (*loop).onAuthTimer,
			end:         by((*loop).abort),
			settle:      noAction,
			release:     (*loop).stopAuth,
			cause:       always(ClientLeft),
			pastConnect: no,
			holdsStream: no,
		},
		phaseMultiplexed: {
			onEvent:     (*loop).onSessionEvent,
			deadline:    (*loop).sessionDeadline,
			onTimer:     (*loop).onSessionTimer,
			end:         (*loop).endSession,
			settle:      noAction,
			release:     (*loop).closeSession,
			cause:       (*conn).sessionCause,
			pastConnect: no,
			holdsStream: yes,
		},
		phaseNoSlot: {
			onEvent:     ignoreEvent,
			deadline:    nextTick,
			onTimer:     (*loop).retryAdmission,
			end:         by((*loop).abort),
			settle:      noAction,
			release:     (*loop).stopAwaitingSlot,
			cause:       always(ClientLeft),
			pastConnect: no,
			holdsStream: no,
		},
		phaseQueued: {
			onEvent:     (*loop).onQueuedEvent,
			deadline:    never,
			onTimer:     noAction,
			end:         by((*loop).abort),
			settle:      noAction,
			release:     (*loop).leaveQueue,
			cause:       always(ClientLeft),
			pastConnect: no,
			holdsStream: no,
		},
		phasePaused: {
			onEvent:     (*loop).onPausedEvent,
			deadline:    (*loop).pauseDeadline,
			onTimer:     ifLate((*loop).endPause),
			end:         by((*loop).abort),
			settle:      noAction,
			release:     noAction,
			cause:       always(ClientLeft),
			pastConnect: no,
			holdsStream: no,
		},
		phaseNoFiles: {
			onEvent:     (*loop).onWaitingEvent,
			deadline:    nextTick,
			onTimer:     (*loop).onNoFilesTimer,
			end:         by((*loop).abort),
			settle:      noAction,
			release:     (*loop).cancelConnect,
			cause:       (*conn).connectCause,
			pastConnect: no,
			holdsStream: no,
		},
		phaseBacklogFull: {
			onEvent:     (*loop).onWaitingEvent,
			deadline:    nextTick,
			onTimer:     (*loop).onBacklogTimer,
			end:         by((*loop).abort),
			settle:      noAction,
			release:     (*loop).cancelConnect,
			cause:       (*conn).connectCause,
			pastConnect: no,
			holdsStream: no,
		},
		phaseConnecting: {
			onEvent:     (*loop).onConnectEvent,
			deadline:    (*loop).connectDeadline,
			onTimer:     ifLate((*loop).onConnectTimeout),
			end:         by((*loop).abort),
			settle:      noAction,
			release:     (*loop).cancelConnect,
			cause:       (*conn).connectCause,
			pastConnect: no,
			holdsStream: no,
		},
		phaseServerHandshake: {
			onEvent:     (*loop).onHandshakeEvent,
			deadline:    (*loop).handshakeDeadline,
			onTimer:     (*loop).onHandshakeTimer,
			end:         by((*loop).abort),
			settle:      noAction,
			release:     (*loop).abandonServerHandshake,
			cause:       (*conn).connectCause,
			pastConnect: no,
			holdsStream: no,
		},
		phaseOpen: {
			onEvent:     (*loop).onRelayEvent,
			deadline:    (*loop).openDeadline,
			onTimer:     (*loop).onOpenTimer,
			end:         by((*loop).endRelay),
			settle:      noAction,
			release:     (*loop).uncountServer,
			cause:       (*conn).relayCause,
			pastConnect: yes,
			holdsStream: yes,
		},
		phaseClosing: {
			onEvent:     (*loop).onRelayEvent,
			deadline:    after(lingerTimeout),
			onTimer:     (*loop).relay,
			end:         by((*loop).abandonFlush),
			settle:      noAction,
			release:     (*loop).uncountServer,
			cause:       (*conn).relayCause,
			pastConnect: yes,
			holdsStream: yes,
		},
		phaseLastAnswer: {
			onEvent:     onAny((*loop).continueLastAnswer),
			deadline:    after(lastResponseTimeout),
			onTimer:     ifLate((*loop).close),
			end:         by((*loop).close),
			settle:      noAction,
			release:     (*loop).uncountServer,
			cause:       (*conn).relayCause,
			pastConnect: yes,
			holdsStream: yes,
		},
		phaseFlow: {
			onEvent:     onAny((*loop).relayReplies),
			deadline:    (*loop).flowDeadline,
			onTimer:     (*loop).onFlowTimer,
			end:         by((*loop).abort),
			settle:      (*loop).closePublishedFlow,
			release:     (*loop).releaseFlow,
			cause:       (*conn).relayCause,
			pastConnect: yes,
			holdsStream: no,
		},
		phasePromoted: {
			onEvent:     ignoreEvent,
			deadline:    (*loop).promotedDeadline,
			onTimer:     (*loop).onPromotedTimer,
			end:         by((*loop).abort),
			settle:      (*loop).closePromoted,
			release:     (*loop).uncountServer,
			cause:       (*conn).relayCause,
			pastConnect: yes,
			holdsStream: no,
		},
	}
}

func (c *conn) isPastConnect() bool { return phases[c.phase].pastConnect == yes }
func (c *conn) holdsStream() bool   { return phases[c.phase].holdsStream == yes }

func ignoreEvent(*loop, *conn, int, sock.Events) {}
func noAction(*loop, *conn)                      {}
func never(*loop, *conn) tick                    { return 0 }

// nextTick is the deadline of a phase that polls, because no event would end its wait.
func nextTick(l *loop, _ *conn) tick { return l.tick + 1 }

// onAny returns an event handler that calls do for every event.
func onAny(do connAction) eventHandler {
	return func(l *loop, c *conn, _ int, _ sock.Events) { do(l, c) }
}

// after returns a deadline function that is due d after the connection's lastActive.
func after(d time.Duration) func(*loop, *conn) tick {
	wait := ticks(d)
	return func(_ *loop, c *conn) tick { return c.lastActive + wait }
}

// ifLate returns a timer handler that calls do only if the deadline has passed.
func ifLate(do connAction) connAction {
	return func(l *loop, c *conn) {
		if l.isLate(c) {
			do(l, c)
		}
	}
}

// by returns a function for phaseRules.end that ends a connection with do, whatever the cause.
func by(do connAction) func(*loop, *conn, Cause) {
	return func(l *loop, c *conn, _ Cause) { do(l, c) }
}

// always returns a function for phaseRules.cause that gives why for every connection.
func always(why Cause) func(*conn) Cause {
	return func(*conn) Cause { return why }
}
